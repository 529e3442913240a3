// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

const vf0 = "0000-03-10-0"

func withVLAN(id int) types.DeviceConfig { return types.DeviceConfig{Vlan: &id} }

// discovered returns the node's manager, the first VF as discovery sees it, and the index of its PF.
func discovered(t *testing.T, node *tree, p Params) (*Manager, *VFDevice, int) {
	t.Helper()
	m := node.manager(p)
	devices, skipped := node.scan(m)
	require.Contains(t, devices, vf0, "skipped: %v", skipped)
	for index, l := range node.kernel.links {
		if l.parent == pfAddr {
			return m, devices[vf0], index
		}
	}
	t.Fatal("the node has no PF")
	return nil, nil, 0
}

func TestPrepareAndRelease(t *testing.T) {
	qinq := VFSettings{VLAN: 7, QoS: 3, VLANProto: unix.ETH_P_8021AD}
	for name, tc := range map[string]struct {
		found VFSettings
		cfg   types.DeviceConfig
		// inUse is the VLAN while the claim has the VF.
		inUse   VFSettings
		changes []string
	}{
		"vlan": {VFSettings{}, withVLAN(1001), VFSettings{VLAN: 1001},
			[]string{"vf 0 vlan 1001 qos 0 proto 0", "vf 0 vlan 0 qos 0 proto 0"}},
		"nothing to do": {VFSettings{}, types.DeviceConfig{}, VFSettings{}, nil},
		"no vlan asked for and one left over": {qinq, types.DeviceConfig{}, VFSettings{},
			[]string{"vf 0 vlan 0 qos 0 proto 0", fmt.Sprintf("vf 0 vlan 7 qos 3 proto %d", unix.ETH_P_8021AD)}},
		"vlan 0": {VFSettings{VLAN: 9}, withVLAN(0), VFSettings{},
			[]string{"vf 0 vlan 0 qos 0 proto 0", "vf 0 vlan 9 qos 0 proto 0"}},
		"vlan is there already": {VFSettings{VLAN: 9}, withVLAN(9), VFSettings{VLAN: 9}, nil},
		"only the priority differs": {VFSettings{VLAN: 9, QoS: 5}, withVLAN(9), VFSettings{VLAN: 9},
			[]string{"vf 0 vlan 9 qos 0 proto 0", "vf 0 vlan 9 qos 5 proto 0"}},
	} {
		t.Run(name, func(t *testing.T) {
			node := newNode(t)
			var log bytes.Buffer
			_, d, pf := discovered(t, node, Params{Logger: slog.New(slog.NewTextHandler(&log, nil))})
			node.kernel.vfs[pf][0] = tc.found
			node.kernel.vfs[pf][1] = VFSettings{VLAN: 77}

			dev, err := devicetest.From(d.Setup(t.Context(), tc.cfg))
			require.NoError(t, err)
			require.Equal(t, tc.inUse, node.kernel.vfs[pf][0])
			require.Nil(t, d.Original, "a device is immutable")
			require.Equal(t, nic.State{Name: "ens1f0v0", AltNames: []string{"altens1f0v0"}, MTU: 1500, MAC: "02:00:00:00:00:03"}, dev.HostState())

			again, err := devicetest.From(dev.Setup(t.Context(), tc.cfg))
			require.NoError(t, err)
			require.Equal(t, dev, again, "the second Prepare remembers the same")
			require.Equal(t, tc.found.VLAN != 0, strings.Contains(log.String(), "A VF was in a VLAN before it was prepared"), log.String())
			require.NoError(t, release(t.Context(), dev, tc.cfg))
			require.NoError(t, release(t.Context(), dev, tc.cfg), "Release can be repeated")
			require.Equal(t, tc.found, node.kernel.vfs[pf][0])
			require.Equal(t, tc.changes, node.kernel.changes)
			require.Equal(t, VFSettings{VLAN: 77}, node.kernel.vfs[pf][1], "another VF is not touched")
		})
	}
}

// The VF's original state can be read before it is changed, and is enough to undo an interrupted Setup.
func TestSnapshotBeforePrepare(t *testing.T) {
	node := newNode(t)
	m, dev, pf := discovered(t, node, Params{})
	node.kernel.vfs[pf][0] = VFSettings{VLAN: 7}
	found, err := devicetest.From(dev.Remember(t.Context(), withVLAN(1001)))
	require.NoError(t, err)
	require.Empty(t, node.kernel.changes, "nothing is changed")
	data, err := found.Encode(device.ClaimStatus)
	require.NoError(t, err)

	_, err = dev.Setup(t.Context(), withVLAN(1001))
	require.NoError(t, err)
	left, err := devicetest.From(m.Decode(data, device.ClaimStatus))
	require.NoError(t, err)
	again, err := devicetest.From(left.Setup(t.Context(), withVLAN(1001)))
	require.NoError(t, err)
	require.Equal(t, 7, again.(*VFDevice).Original.VF.VLAN, "not the claim's")
	require.NoError(t, release(t.Context(), left, withVLAN(1001)))
	require.Equal(t, 7, node.kernel.vfs[pf][0].VLAN)
	same, err := devicetest.From(left.Remember(t.Context(), withVLAN(1)))
	require.NoError(t, err)
	require.Same(t, left, same)
}

// A repeated Setup restores lost settings, even when the interface is in the pod.
func TestPrepareOfPreparedDeviceInPod(t *testing.T) {
	node := newNode(t)
	_, d, pf := discovered(t, node, Params{})
	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	node.hideNetdev("0000:03:10.0", "ens1f0v0")
	node.kernel.vfs[pf][0] = VFSettings{}
	again, err := devicetest.From(dev.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	require.Equal(t, dev, again)
	require.Equal(t, VFSettings{VLAN: 5}, node.kernel.vfs[pf][0])
}

func TestPrepareUserspaceDriver(t *testing.T) {
	node := newNode(t)
	node.hideNetdev("0000:03:10.0", "ens1f0v0")
	node.bind("0000:03:10.0", "vfio-pci")
	_, d, pf := discovered(t, node, Params{})
	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	require.Equal(t, VFSettings{VLAN: 5}, node.kernel.vfs[pf][0])
	require.Zero(t, dev.HostState())
	require.True(t, dev.Link().IsZero())
	require.NoError(t, release(t.Context(), dev, withVLAN(5)))
	require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
}

// All of the host's settings of the interface are saved.
func TestPrepareRemembersWholeState(t *testing.T) {
	node := newNode(t)
	m, d, _ := discovered(t, node, Params{})
	alias := "rack 7"
	group := uint32(4)
	txQLen := uint32(0)
	l := node.kernel.links[3]
	l.Alias = &alias
	l.Group = &group
	l.TxQLen = &txQLen
	l.Promisc = true
	l.AllMulti = true
	l.NoARP = true
	l.XDP = 11
	node.kernel.set(l)
	dev, err := devicetest.From(d.Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	require.Equal(t, l.State, dev.HostState())
	record, err := dev.Encode(device.ClaimStatus)
	require.NoError(t, err)
	restored, err := devicetest.From(m.Decode(record, device.ClaimStatus))
	require.NoError(t, err)
	require.Equal(t, l.State, restored.HostState())

	// A state that could not be decoded again must not be stored.
	l.AltNames = []string{"two words"}
	node.kernel.set(l)
	_, err = d.Setup(t.Context(), types.DeviceConfig{})
	require.ErrorContains(t, err, `its interface "ens1f0v0" could not be restored to its current state: altNames[0]: "two words" contains ' '`)
}

// Of a VF with one interface for each port, only the first port's interface is used.
func TestSeveralInterfaces(t *testing.T) {
	const addr, permMAC = "0000:03:10.0", "02:00:00:00:00:99"
	node := newNode(t)
	first := node.netdev(addr, "zzz0")
	port := func(name, port string) { node.write(filepath.Join(bus, addr, "net", name, "dev_port"), port) }
	port("ens1f0v0", "1")
	port("zzz0", "0")
	l := node.kernel.links[first]
	l.permMAC = permMAC
	node.kernel.set(l)
	m, d, _ := discovered(t, node, Params{})
	require.Equal(t, "zzz0", d.Info().KernelIfName)

	dev, err := devicetest.From(d.Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	want := nic.PCI(addr)
	require.Equal(t, want, d.Link())
	want.PermMAC = permMAC
	require.Equal(t, want, dev.Link())
	record, err := dev.Encode(device.ClaimStatus)
	require.NoError(t, err)
	// While the first interface is in a pod, only the second is visible on the host.
	node.remove(filepath.Join(bus, addr, "net", "zzz0"))
	node.remove("class/net/zzz0")
	restored, err := devicetest.From(m.Decode(record, device.ClaimStatus))
	require.NoError(t, err)
	require.Equal(t, want, restored.Link())
	require.Equal(t, "zzz0", restored.HostState().Name)

	node.showNetdev(l)
	port("zzz0", "1")
	devices, skipped := node.scan(m)
	require.NotContains(t, devices, vf0)
	require.Equal(t, "cannot be read: the interfaces ens1f0v0 and zzz0 are ambiguous, because both are for port 1 (dev_port)", skipped[vf0])
}

// Setup detects changes since discovery before it changes anything.
func TestPrepareRefuses(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(node *tree, pf int)
		cfg    types.DeviceConfig
		want   string
	}{
		"device gone": {func(n *tree, _ int) { n.remove("bus/pci/devices/0000:03:10.0") }, types.DeviceConfig{}, "the PCI device is gone"},
		"no VF any more": {func(n *tree, _ int) { n.remove(filepath.Join(bus, "0000:03:10.0", "physfn")) }, types.DeviceConfig{},
			"not an SR-IOV virtual function"},
		"driver gone": {func(n *tree, _ int) { n.remove(filepath.Join(bus, "0000:03:10.0", "driver")) }, types.DeviceConfig{},
			"no driver is bound"},
		"driver changed": {func(n *tree, _ int) { n.hideNetdev("0000:03:10.0", "ens1f0v0"); n.bind("0000:03:10.0", "vfio-pci") },
			types.DeviceConfig{PodIfName: "net1"}, "podIfName: 0000-03-10-0 has no interface"},
		"link elsewhere": {func(n *tree, _ int) { n.hideNetdev("0000:03:10.0", "ens1f0v0") }, types.DeviceConfig{},
			"not in the host's network namespace"},
		"PF gone": {func(n *tree, _ int) { n.hideNetdev(pfAddr, pfName) }, types.DeviceConfig{}, "physical function 0000:03:00.0 has no interface"},
		"node's own network": {func(n *tree, _ int) { n.kernel.routes = []int{3} }, types.DeviceConfig{},
			"its interface ens1f0v0 is part of the node's own network: it carries a default route"},
		"guard blind": {func(n *tree, _ int) { n.kernel.scanErr = errors.New("boom") }, types.DeviceConfig{}, "read the node's own network"},
		"index is another interface's": {func(n *tree, _ int) { n.kernel.set(link{index: 3, parent: "0000:99:00.0"}) }, types.DeviceConfig{},
			`belongs to "0000:99:00.0", not to 0000:03:10.0`},
		"PF's index is another interface's": {func(n *tree, pf int) { n.kernel.set(link{index: pf, parent: "0000:99:00.0"}) }, types.DeviceConfig{},
			`belongs to "0000:99:00.0", not to the PF 0000:03:00.0`},
		"vlan too large": {func(*tree, int) {}, withVLAN(4095), "vlan: 4095 is not in 0..4094"},
	} {
		t.Run(name, func(t *testing.T) {
			node := newNode(t)
			_, d, pf := discovered(t, node, Params{})
			tc.change(node, pf)
			dev, err := devicetest.From(d.Setup(t.Context(), tc.cfg))
			require.ErrorContains(t, err, tc.want)
			require.Nil(t, dev)
			require.Empty(t, node.kernel.changes)
		})
	}
}

func TestPrepareFailureLeavesNothing(t *testing.T) {
	node := newNode(t)
	_, d, pf := discovered(t, node, Params{})
	node.kernel.vfs[pf][0] = VFSettings{VLAN: 9}
	// The driver fails half-way: the VLAN is set and an error returned.
	node.kernel.setVLAN = func(pfIndex, vf int, s VFSettings) error {
		if s.VLAN == 1001 {
			node.kernel.vfs[pfIndex][vf] = s
			return unix.EIO
		}
		return nil
	}
	_, err := d.Setup(t.Context(), withVLAN(1001))
	require.ErrorIs(t, err, unix.EIO)
	require.ErrorContains(t, err, "set up VF 0000:03:10.0: set VLAN 1001 of VF 0 on PF ens1f0")
	require.Equal(t, VFSettings{VLAN: 9}, node.kernel.vfs[pf][0])
}

// Some drivers do not support VF VLANs. That is an error only for a claim that requests one.
func TestPrepareWithoutVFSettings(t *testing.T) {
	node := newNode(t)
	_, d, pf := discovered(t, node, Params{})
	delete(node.kernel.vfs, pf)
	node.kernel.setVLAN = func(int, int, VFSettings) error { return unix.EOPNOTSUPP }
	dev, err := devicetest.From(d.Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	require.NoError(t, release(t.Context(), dev, types.DeviceConfig{}))
	_, err = d.Setup(t.Context(), withVLAN(5))
	require.ErrorIs(t, err, unix.EOPNOTSUPP)
}

func TestBusyIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newNode(t)
		_, d, _ := discovered(t, node, Params{})
		calls := 0
		node.kernel.setVLAN = func(int, int, VFSettings) error {
			calls++
			if calls < 5 {
				return unix.EBUSY
			}
			return nil
		}
		_, err := d.Setup(t.Context(), withVLAN(5))
		require.NoError(t, err)
		require.Equal(t, 5, calls)

		node.kernel.setVLAN = func(int, int, VFSettings) error { return unix.EBUSY }
		start := time.Now()
		_, err = d.Setup(t.Context(), withVLAN(6))
		require.ErrorIs(t, err, unix.EBUSY)
		require.Less(t, time.Since(start), 16*time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err = d.Setup(ctx, withVLAN(6))
		require.ErrorIs(t, err, unix.EBUSY)
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

// Seven claims at once on one PF: calls to the PF do not overlap, and every VF gets its own VLAN. Another PF that does
// not answer delays none of them.
func TestConcurrentPrepare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newTree(t)
		pf := node.pf(pfAddr, pfName, 7)
		for i := range 7 {
			node.kernelVF(pfAddr, i, fmt.Sprintf("0000:03:10.%d", i), fmt.Sprintf("ens1f0v%d", i))
		}
		other := node.pf("0000:04:00.0", "ens2f0", 7)
		node.kernelVF("0000:04:00.0", 0, "0000:04:10.0", "ens2f0v0")
		// The devices come from successive managers, as after a restart and a new configuration.
		pfs := &PFLocks{}
		var devices [2]map[string]*VFDevice
		for i := range devices {
			devices[i], _ = node.scan(node.manager(Params{PFs: pfs}))
			require.Len(t, devices[i], 8)
		}

		var busy atomic.Bool
		slow := make(chan struct{})
		node.kernel.setVLAN = func(pfIndex, vf int, s VFSettings) error {
			if pfIndex == other {
				<-slow
				return nil
			}
			if !busy.CompareAndSwap(false, true) {
				return unix.EIO
			}
			concurrency.Sleep(t.Context(), time.Millisecond)
			busy.Store(false)
			return nil
		}
		var stuck, rest sync.WaitGroup
		stuck.Go(func() {
			_, err := devices[0]["0000-04-10-0"].Setup(t.Context(), withVLAN(5))
			require.NoError(t, err)
		})
		synctest.Wait()
		for i := range 7 {
			rest.Go(func() {
				_, err := devices[i%2][fmt.Sprintf("0000-03-10-%d", i)].Setup(t.Context(), withVLAN(100+i))
				require.NoError(t, err)
			})
		}
		rest.Wait()
		for i := range 7 {
			require.Equal(t, 100+i, node.kernel.vfs[pf][i].VLAN)
		}

		// A caller that waits for the stuck PF can be cancelled.
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := devices[0]["0000-04-10-0"].Setup(ctx, withVLAN(6))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "wait for other work on PF 0000:04:00.0")
		close(slow)
		stuck.Wait()
	})
}

// If udev renames the VF during Setup, the final name is saved.
func TestPrepareRemembersSettledName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newNode(t)
		_, d, _ := discovered(t, node, Params{})
		node.rename(3, "dev3")
		renamed := time.AfterFunc(rescan.QuietPeriod/2, func() { node.rename(3, "fast0") })
		defer renamed.Stop()
		dev, err := devicetest.From(d.Setup(t.Context(), types.DeviceConfig{}))
		require.NoError(t, err)
		require.Equal(t, "fast0", dev.HostState().Name)
		require.Equal(t, "fast0", dev.Info().KernelIfName)
	})
}

func TestPrepareWarnsOfSharedAddress(t *testing.T) {
	node := newNode(t)
	var log bytes.Buffer
	_, d, pf := discovered(t, node, Params{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	node.kernel.vfs[pf][1] = VFSettings{MAC: d.MAC}
	_, err := d.Setup(t.Context(), types.DeviceConfig{})
	require.NoError(t, err)
	require.Contains(t, log.String(), "same hardware address")
	require.Contains(t, log.String(), "otherVF=1")
}
