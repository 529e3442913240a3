// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

// workloads is the Node's cordon, and the pod of each device.
type workloads struct {
	cordoned concurrency.Watchable[bool]
	byDevice sync.Map
}

func (w *workloads) params(entry v2alpha1.SRIOVDeviceConfig) Params {
	pods := func(name string) []string {
		if pod, found := w.byDevice.Load(name); found {
			return []string{pod.(string)}
		}
		return nil
	}
	inUse := func(name string) bool { return pods(name) != nil }
	entry.IfName = pfName
	return Params{
		Config: sriovConfig(entry), NodeIPs: knownNodeIPs, Prepared: inUse, Shared: inUse,
		cordoned: w.cordoned.Get, pods: pods,
	}
}

// The node has the pods of a DaemonSet and of a Deployment. It serves until its drain, and changes after it.
func TestResizeFollowsDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, cardmodel.I40E(), 4)
		cfg := types.DeviceConfig{}
		w := &workloads{}
		params := w.params(v2alpha1.SRIOVDeviceConfig{VfCount: 6, Resize: v2alpha1.ResizeWhenFree, WaitForDrain: true})
		params.Owners = m.manager.owners
		m.start(params)
		start := func(vf int, pod string) (stop func()) {
			held := m.claim(t, vf, cfg)
			w.byDevice.Store(held.Info().Name, pod)
			return func() {
				require.NoError(t, m.release(t.Context(), held, cfg))
				w.byDevice.Delete(held.Info().Name)
			}
		}
		stopDaemon, stopApp := start(0, "a/daemon"), start(1, "b/app")
		r := run(t, m.manager)
		expect := func(wait time.Duration, devices int, message string) {
			t.Helper()
			after(wait)
			s := r.last()
			require.Empty(t, s.Problems)
			require.Equal(t, v2alpha1.PFWaiting, s.PFs[0].State)
			require.Contains(t, s.PFs[0].Message, message)
			require.Len(t, s.Devices, devices)
		}
		expect(hangLimit, 4, "waits for a drain of the node, because the PF is in use "+
			"(VF 0: pod a/daemon, VF 1: pod b/app)")
		for _, s := range r.published() {
			require.Len(t, s.Devices, 4, "no VF is unpublished even for a moment")
		}
		start(2, "b/evicted-elsewhere")()

		w.cordoned.Set(true)
		expect(time.Second, 2, "waits for 2 in use (VF 0: pod a/daemon, VF 1: pod b/app)")
		w.cordoned.Set(false)
		expect(time.Second, 4, "waits for a drain")

		w.cordoned.Set(true)
		stopApp()
		expect(hangLimit, 1, "waits for 1 in use (VF 0: pod a/daemon)")
		stopDaemon()
		after(hangLimit)
		require.Equal(t, v2alpha1.PFConfigured, r.last().PFs[0].State)
		require.Len(t, r.last().Devices, 6)
	})
}

// Each change of the VFs follows waitForDrain, and a change of the MTU always waits.
func TestResetsFollowWaitForDrain(t *testing.T) {
	const vf, parent = "0000-03-10-0", "macvlan-" + pfName
	type entry = v2alpha1.SRIOVDeviceConfig
	resize := entry{VfCount: 6, Resize: v2alpha1.ResizeWhenFree}
	mtu := entry{MTU: 9000}
	// The stages begin with the change, the cordon, and the end of the pod.
	const atOnce, whenFree = 0, 2
	for name, test := range map[string]struct {
		entry         entry
		noVFs         bool
		used          string
		with, without int
	}{
		"resize of an idle PF":          {entry: resize, with: atOnce, without: atOnce},
		"resize with a VF in use":       {entry: resize, used: vf, with: whenFree, without: whenFree},
		"resize with a macvlan pod":     {entry: resize, used: parent, with: whenFree, without: atOnce},
		"MTU of an idle PF":             {entry: mtu, with: atOnce, without: atOnce},
		"MTU with a VF in use":          {entry: mtu, used: vf, with: whenFree, without: whenFree},
		"MTU with a pod on a VLAN":      {entry: mtu, used: parent + "-v100", with: whenFree, without: whenFree},
		"MTU with a macvlan pod":        {entry: mtu, used: parent, with: whenFree, without: whenFree},
		"first VFs":                     {entry: entry{VfCount: 6}, noVFs: true, with: atOnce, without: atOnce},
		"first VFs, with a macvlan pod": {entry: entry{VfCount: 6}, noVFs: true, used: parent, with: whenFree},
		"resize with a pod on a VLAN":   {entry: resize, used: parent + "-v100", with: whenFree, without: atOnce},
	} {
		for waitForDrain, want := range map[bool]int{true: test.with, false: test.without} {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					node := newNode(t)
					w := &workloads{}
					numVFs := filepath.Join(bus, pfAddr, "sriov_numvfs")
					node.write(numVFs, map[bool]string{true: "0", false: "2"}[test.noVFs])
					node.mkdir(filepath.Join("class/net", pfName, "upper_"+pfName+".100"))
					w.byDevice.Store(test.used, "a/app")
					test.entry.WaitForDrain = waitForDrain
					m := node.manager(w.params(test.entry))
					r := run(t, m)
					for stage, begin := range []func(){func() {}, func() { w.cordoned.Set(true) }, w.byDevice.Clear} {
						begin()
						after(3 * rescan.PollInterval)
						l, err := m.kernel.Link(node.indexOf(pfAddr))
						require.NoError(t, err)
						changed := l.MTU == 9000 || strings.TrimSpace(node.read(numVFs)) == "6"
						require.Equal(t, stage >= want, changed, "waitForDrain %t, stage %d", waitForDrain, stage)
						s := r.last()
						require.Empty(t, s.Problems)
						if !changed {
							require.Contains(t, s.PFs[0].Message, "pod a/app")
						}
						if changed || (waitForDrain || test.entry.MTU != 0) && stage == atOnce {
							require.Len(t, s.Devices, 2)
						}
					}
				})
			})
		}
	}
}

func TestImpossibleMTUAsksForNoDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newNode(t)
		w := &workloads{}
		node.write(filepath.Join(bus, pfAddr, "sriov_numvfs"), "2")
		r := run(t, node.manager(w.params(v2alpha1.SRIOVDeviceConfig{MTU: 9700})))
		after(2 * rescan.PollInterval)
		w.byDevice.Store("0000-03-10-0", "a/app")
		after(3 * retryInterval)
		require.Equal(t, v2alpha1.PFFailed, r.last().PFs[0].State, r.last().PFs[0].Message)
		require.Len(t, r.last().Devices, 2)
	})
}

// The parent of a DaemonSet's pod stays published, so that pod returns at once.
func TestReplacedSubinterfaceDoesNotHoldUpAReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newNode(t)
		w := &workloads{}
		node.write(filepath.Join(bus, pfAddr, "sriov_numvfs"), "0")
		w.cordoned.Set(true)
		w.byDevice.Store("macvlan-"+pfName, "a/daemon-1")
		r := run(t, node.manager(w.params(v2alpha1.SRIOVDeviceConfig{VfCount: 6, WaitForDrain: true})))
		after(3 * rescan.PollInterval)
		require.Contains(t, r.last().PFs[0].Message, "waits until these pods have stopped (macvlan-ens1f0: pod a/daemon-1)")
		w.byDevice.Store("macvlan-"+pfName, "a/daemon-2")
		after(3 * rescan.PollInterval)
		require.Equal(t, v2alpha1.PFConfigured, r.last().PFs[0].State)
	})
}

func TestLostVFsReturnWithoutADrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newNode(t)
		w := &workloads{}
		count := filepath.Join(bus, pfAddr, "sriov_numvfs")
		node.write(count, "0")
		w.byDevice.Store("macvlan-"+pfName, "a/app")
		entry := v2alpha1.SRIOVDeviceConfig{VfCount: 2, Resize: v2alpha1.ResizeWhenFree, WaitForDrain: true}
		r := run(t, node.manager(w.params(entry)))
		requireState := func(want v2alpha1.PFState, when string) {
			after(3 * rescan.PollInterval)
			require.Equal(t, want, r.last().PFs[0].State, "%s: %s", when, r.last().PFs[0].Message)
		}
		requireState(v2alpha1.PFWaiting, "with a new entry")

		reloaded := link{index: 999, parent: pfAddr}
		reloaded.Name = pfName
		node.kernel.set(reloaded)
		node.write(filepath.Join(bus, pfAddr, "net", pfName, "ifindex"), "999")
		requireState(v2alpha1.PFConfigured, "after a reload of the driver")
		node.write(count, "0")
		requireState(v2alpha1.PFConfigured, "after the removal of the VFs")
	})
}

func TestBootCreatesVFsBesideASubinterface(t *testing.T) {
	for boot, want := range map[time.Duration]v2alpha1.PFState{time.Minute: v2alpha1.PFConfigured, time.Hour: v2alpha1.PFWaiting} {
		synctest.Test(t, func(t *testing.T) {
			node := newNode(t)
			w := &workloads{}
			node.write(filepath.Join(bus, pfAddr, "sriov_numvfs"), "0")
			w.byDevice.Store("macvlan-"+pfName, "a/app")
			params := w.params(v2alpha1.SRIOVDeviceConfig{VfCount: 6, WaitForDrain: true})
			params.Work = newPFWorkAfter(boot)
			r := run(t, node.manager(params))
			after(3 * rescan.PollInterval)
			require.Equal(t, want, r.last().PFs[0].State)
		})
	}
}

// A drain does not end this wait, because a DaemonSet replaces its pod. The message must say what does.
func TestMTUWaitForASubinterfaceHasAFix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &workloads{}
		w.cordoned.Set(true)
		w.byDevice.Store("macvlan-"+pfName, "a/daemon-1")
		r := run(t, newNode(t).manager(w.params(v2alpha1.SRIOVDeviceConfig{MTU: 9000, WaitForDrain: true})))
		after(3 * rescan.PollInterval)
		cause, fix := problem.Split(r.last().PFs[0].Message)
		require.Contains(t, cause, "pod a/daemon-1")
		require.Contains(t, fix, "DaemonSet")
	})
}

func TestListUsers(t *testing.T) {
	require.Equal(t, "a, b, c, d, e, f, g, h, and 2 more", listUsers(strings.Split("abcdefghij", "")))
}
