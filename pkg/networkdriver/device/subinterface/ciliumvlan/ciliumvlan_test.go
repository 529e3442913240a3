// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ciliumvlan

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const (
	passes, drops  = "", problem.ReasonVLANFiltered
	guess, refuses = problem.ReasonVLANMaybeFiltered, problem.ReasonVLANLimit

	configDir, hostNetwork = "/tmp/cilium/config-map", "net:[1]"
)

// host models a node whose NIC eth0 has Cilium's program, and whose NIC eth1 has none.
type host struct {
	*Detector
	t          *testing.T
	log        testenv.LogBuffer
	eth0, eth1 netlink.Link
	// runs counts the starts of Cilium.
	runs int

	lock     sync.Mutex
	links    []netlink.Link
	programs []netlink.Link
}

func newHost(t *testing.T) *host {
	h := &host{t: t}
	h.Detector = New(slog.New(slog.NewTextHandler(&h.log, nil)), false)
	h.proc = t.TempDir()
	h.join("thread-self", hostNetwork)
	// The driver's own agent has the same name and flag.
	h.process("1", hostNetwork, "root"+configDir+"/vlan-bpf-bypass", "0")
	h.eth0, h.eth1 = h.add(&netlink.Device{}, "eth0"), h.add(&netlink.Device{}, "eth1")
	h.programs = []netlink.Link{h.eth0}
	return h
}

func (h *host) List() ([]netlink.Link, error) {
	h.lock.Lock()
	defer h.lock.Unlock()
	return slices.Clone(h.links), nil
}

func (h *host) HasProgram(index int) (bool, error) {
	return slices.ContainsFunc(h.programs, func(l netlink.Link) bool { return l.Attrs().Index == index }), nil
}

func (h *host) add(l netlink.Link, name string) netlink.Link {
	h.lock.Lock()
	defer h.lock.Unlock()
	l.Attrs().Name = name
	l.Attrs().Index = len(h.links) + 1
	l.Attrs().NetNsID = -1
	h.links = append(h.links, l)
	return l
}

func nameOn(parent netlink.Link) func(int) string {
	return func(vlan int) string { return fmt.Sprint(parent.Attrs().Name, ".", vlan) }
}

func (h *host) addVLANs(parent netlink.Link, ids ...int) (added []netlink.Link) {
	for _, id := range ids {
		vlan := &netlink.Vlan{VlanId: id, LinkAttrs: netlink.LinkAttrs{ParentIndex: parent.Attrs().Index}}
		added = append(added, h.add(vlan, nameOn(parent)(id)))
	}
	return added
}

func (h *host) write(process, name, content string) {
	path := filepath.Join(h.proc, process, name)
	require.NoError(h.t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)))
}

func (h *host) join(process, network string) {
	dir := filepath.Join(h.proc, process, "ns")
	require.NoError(h.t, errors.Join(os.MkdirAll(dir, 0o700), os.Symlink(network, dir+"/net")))
}

// process adds a process named like Cilium's agent. files are pairs of a name and a content.
func (h *host) process(pid, network string, files ...string) {
	h.join(pid, network)
	defaults := []string{"comm", "cilium-agent\n", "cmdline", "cilium-agent\x00--config-dir=" + configDir + "\x00"}
	for pair := range slices.Chunk(append(defaults, files...), 2) {
		h.write(pid, pair[0], pair[1])
	}
}

func (h *host) pid() string { return fmt.Sprint(100 + h.runs) }

func (h *host) stop() { require.NoError(h.t, os.RemoveAll(filepath.Join(h.proc, h.pid()))) }

// start starts or restarts Cilium with the values of bpf.vlanBypass and devices. Only its container has its files, and
// none of them has its list of VLANs.
func (h *host) start(bypass, devices string, files ...string) {
	h.stop()
	h.runs++
	h.process(h.pid(), hostNetwork, slices.Concat([]string{
		"root" + configDir + "/vlan-bpf-bypass", bypass, "root" + configDir + "/devices", devices, "root/" + runFile, "{}",
	}, files)...)
}

func (h *host) setTime(name string, fromNow time.Duration) {
	at := time.Now().Add(fromNow)
	require.NoError(h.t, os.Chtimes(filepath.Join(h.proc, h.pid(), "root", name), at, at))
}

func (h *host) judge(parent netlink.Link, vlan int) Verdict {
	return h.View(h).Through(parent, nameOn(parent)).Judge(vlan)
}

func (h *host) requireReasons(parent netlink.Link, want map[int]string) {
	h.t.Helper()
	for vlan, reason := range want {
		require.Equal(h.t, reason, h.judge(parent, vlan).Reason, "VLAN %d on %s", vlan, parent.Attrs().Name)
	}
}

func (h *host) admit(parent netlink.Link, vlan int) error {
	return h.CreateIfSafe(h, parent, vlan, nameOn(parent)(vlan), func() error {
		h.addVLANs(parent, vlan)
		return nil
	})
}

func TestVerdictFollowsTheRunningCilium(t *testing.T) {
	h := newHost(t)
	h.makesNoGuess = true
	h.start("", "")
	h.requireReasons(h.eth0, map[int]string{0: passes, 30: drops})
	h.requireReasons(h.eth1, map[int]string{30: passes})
	require.Equal(t, "Cilium drops VLAN 30 on eth0; to fix it: "+passAll, h.judge(h.eth0, 30).Message(30))
	h.stop()
	h.requireReasons(h.eth0, map[int]string{30: drops})
}

func TestRemedyClearsEachVerdict(t *testing.T) {
	h := newHost(t)
	h.addVLANs(h.eth0, 10, 11, 12, 13, 14, 15)
	h.start("", "eth0 eth0.1+")
	h.requireReasons(h.eth0, map[int]string{10: guess, 16: refuses, 30: drops})
	require.Contains(t, h.View(h).TooManyWarning(), "select 6 VLAN interfaces")
	h.start("0", "eth0 eth0.1+")
	h.requireReasons(h.eth0, map[int]string{10: passes, 16: passes, 30: passes})
	require.Empty(t, h.View(h).TooManyWarning())
	require.NoError(t, h.admit(h.eth0, 16))
}

// Under Argo CD, the chart cannot look up Cilium's value, so the remedy must include the driver's own.
func TestRemedyOfAnAgentThatCannotSeeCilium(t *testing.T) {
	h := newHost(t)
	h.requireReasons(h.eth0, map[int]string{0: passes, 30: guess})
	require.Regexp(t, "this is a guess.*agent.ciliumVLANBypass=true.*bpf.vlanBypass", h.judge(h.eth0, 30).Message(30))
	h.makesNoGuess = true
	h.requireReasons(h.eth0, map[int]string{30: passes})
}

// Cilium 1.18 skips an interface without an address, and later versions take it.
func TestOnlyAProgramShowsThatAPatternHasMatched(t *testing.T) {
	h := newHost(t)
	h.start("", "!eth0.4+ eth0.31,eth0.4+ eth0.5+")
	h.requireReasons(h.eth0, map[int]string{31: guess, 310: drops, 40: drops, 5: guess, 500: guess})
	added := h.addVLANs(h.eth0, 31)
	require.Equal(t, guess, h.judge(h.eth0, 31).Reason)
	require.Regexp(t, "may drop VLAN 31 on eth0; this is a guess", h.judge(h.eth0, 31).Message(31))
	h.programs = append(h.programs, added...)
	h.requireReasons(h.eth0, map[int]string{31: passes})
}

func TestBypassedVLANPassesIfItsInterfaceIsOlderThanCilium(t *testing.T) {
	h := newHost(t)
	h.addVLANs(h.eth0, 20, 30)
	h.add(&netlink.Veth{}, hostInterface)
	h.addVLANs(h.eth0, 21)
	h.start("20 21 22", "")
	h.requireReasons(h.eth0, map[int]string{20: passes, 21: guess, 22: drops, 30: drops})
	h.start("20 21 22", "")
	h.setTime(runFile, time.Minute) // The times of files are coarse.
	h.requireReasons(h.eth0, map[int]string{21: passes, 22: drops, 30: drops})
}

func TestSourcesOfSettings(t *testing.T) {
	h := newHost(t)
	h.start("0", "eth0.3+", "environ", "CILIUM_DEVICES=eth0.4+\x00CILIUM_VLAN_BPF_BYPASS=7\x00", "cmdline",
		"cilium-agent\x00--devices\x00eth0.1+\x00--devices=eth1,eth0.2+\x00--config-dir\x00"+configDir+"\x00")
	h.requireReasons(h.eth0, map[int]string{10: guess, 20: guess, 30: drops, 40: drops})

	h.start("0", "")
	h.setTime(configDir, time.Minute)
	require.Equal(t, drops, h.judge(h.eth0, 30).Reason, "Cilium has not started with these settings")
	h.setTime(runFile, 2*time.Minute)
	h.requireReasons(h.eth0, map[int]string{30: passes})
}

func TestPodCannotPoseAsCilium(t *testing.T) {
	for network, want := range map[string]string{"net:[2]": guess, hostNetwork: passes} {
		h := newHost(t)
		h.process("2", network, "root"+configDir+"/vlan-bpf-bypass", "0", "root/"+runFile, "{}")
		h.requireReasons(h.eth0, map[int]string{30: want})
	}
}

func TestProgramsBelowTheParent(t *testing.T) {
	h := newHost(t)
	h.start("", "")
	tagged := h.addVLANs(h.eth0, 40)[0]
	require.Equal(t, Verdict{Reason: drops, NIC: "eth0", Tag: 40}, h.judge(tagged, 0))
	require.Contains(t, h.judge(tagged, 7).Message(7), "VLAN 40 on eth0", "Cilium sees the outer tag")

	bond := h.add(&netlink.Bond{}, "bond0")
	h.eth1.Attrs().MasterIndex = bond.Attrs().Index
	h.requireReasons(bond, map[int]string{30: passes})
	h.programs = append(h.programs, h.eth1)
	require.Equal(t, Verdict{Reason: drops, NIC: "eth1"}, h.judge(bond, 30))
}

func TestSixthVLANIsRefused(t *testing.T) {
	h := newHost(t)
	h.start("20 21", "eth0.3+")
	h.addVLANs(h.eth0, 20, 40)     // Cilium counts the first.
	h.addVLANs(h.eth1, 20, 21, 30) // It counts none, because eth1 is not its device.
	errs := make([]error, 8)
	var burst sync.WaitGroup
	for i := range errs {
		burst.Go(func() { errs[i] = h.admit(h.eth0, 300+i) })
	}
	burst.Wait()
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	require.Len(t, errs, 4)
	require.ErrorContains(t, errs[0], "would stop Cilium, which supports only 5 VLAN interfaces on a node; to fix it: "+passAll)
	h.requireReasons(h.eth0, map[int]string{21: refuses, 31: refuses, 41: drops})
	require.Error(t, h.admit(h.eth0, 21))
	require.NoError(t, errors.Join(h.admit(h.eth0, 41), h.admit(h.eth1, 31)))
	require.Empty(t, h.View(h).TooManyWarning())

	h.stop()
	require.ErrorContains(t, h.admit(h.eth0, 31), "would stop Cilium", "the settings outlast a restart")
}

func TestGuessOnlyWarnsOfTheSixthVLAN(t *testing.T) {
	h := newHost(t)
	h.programs = append(h.programs, h.addVLANs(h.eth0, 1, 2, 3, 4)...)
	require.NoError(t, h.admit(h.eth0, 5))
	require.Empty(t, h.log.String())
	h.programs = append(h.programs, h.links[len(h.links)-1])
	require.NoError(t, h.admit(h.eth0, 6))
	require.Equal(t, 1, h.log.Count("may stop Cilium", "this is a guess"))
}

func TestSixthVLANWaitsForCiliumAfterAReboot(t *testing.T) {
	labeled := metav1.ObjectMeta{Labels: map[string]string{"k8s-app": "cilium"}}
	for name, test := range map[string]struct {
		prepare func(*host)
		waits   bool
	}{
		"not started":        {func(*host) {}, true},
		"started":            {func(h *host) { h.start("", "") }, false},
		"passes all":         {func(h *host) { h.start("0 6", "") }, false},
		"running, but apart": {func(h *host) { h.add(&netlink.Veth{}, hostInterface) }, false},
		"long ago":           {func(h *host) { h.expectedSince = time.Now().Add(-startTime) }, false},
		"flag":               {func(h *host) { h.makesNoGuess = true }, false},
		"not attached yet":   {func(h *host) { h.start("6", "") }, true},
		"attached":           {func(h *host) { h.start("6", ""); h.programs = h.links[:1] }, false},
		"only a tenant's pod": {func(h *host) {
			h.expectedSince = time.Time{}
			h.NotePods([]*corev1.Pod{{ObjectMeta: labeled}, {Spec: corev1.PodSpec{HostNetwork: true}}})
		}, false},
	} {
		h := newHost(t)
		h.programs = nil
		h.NotePods([]*corev1.Pod{{ObjectMeta: labeled, Spec: corev1.PodSpec{HostNetwork: true}}})
		test.prepare(h)
		for vlan := range maxVLANs {
			require.NoError(t, h.admit(h.eth0, 1+vlan), name)
		}
		err := h.admit(h.eth0, 6)
		require.Equal(t, test.waits, strings.Contains(fmt.Sprint(err), "Cilium may still be starting"), "%s: %v", name, err)
		require.Equal(t, test.waits, err != nil, name)
	}
}
