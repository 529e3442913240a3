// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ciliumvlan

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/internal/objects/problem"
	"github.com/cilium/networkdriver/internal/testsupport/testenv"
)

const (
	passes, drops  = "", problem.ReasonVLANFiltered
	guess, refuses = problem.ReasonVLANMaybeFiltered, problem.ReasonVLANLimit

	// These macros are as Cilium 1.20.5 writes them.
	noVLANs, allVLANs = "return false", "return true"
	twoVLANs          = "switch (ifindex) { \\\ncase 1: \\\nswitch (vlan_id) { \\\ncase 20: \\\nreturn true; \\\n} \\\n" +
		"break; \\\ncase 2: \\\nswitch (vlan_id) { \\\ncase 30: \\\nreturn true; \\\n} \\\nbreak; \\\n} \\\nreturn false;"
)

// host models a node whose NIC eth0 has Cilium's program, and whose NIC eth1 has none.
type host struct {
	*Node
	t          *testing.T
	log        testenv.LogBuffer
	root       string
	eth0, eth1 netlink.Link
	requests   atomic.Int32
	// status is that of the answers of Cilium's API, unless it is 0.
	status int

	lock     sync.Mutex
	links    []netlink.Link
	programs []netlink.Link
}

func newHost(t *testing.T) *host {
	root, err := os.MkdirTemp("", "cilium") // The path of a socket must be short.
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(root)) })
	h := &host{t: t, root: root}
	h.Node = New(slog.New(slog.NewTextHandler(&h.log, nil)), false)
	h.roots, h.proc = []string{filepath.Join(root, "other"), root}, root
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
	l.Attrs().Name, l.Attrs().Index, l.Attrs().NetNsID = name, len(h.links)+1, -1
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

func (h *host) write(name, content string) {
	path := filepath.Join(h.root, name)
	require.NoError(h.t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)))
}

func (h *host) writeFiles(bypass, macro string) {
	h.write(filepath.Join(runDir, configFile), `{"Other": 1, "VLANBPFBypass": [`+bypass+`]}`)
	h.write(filepath.Join(runDir, headerFile), "#define A 1\n#define VLAN_FILTER(ifindex, vlan_id) "+macro+"\n#define B 2\n")
}

// start starts Cilium with the values of bpf.vlanBypass and devices.
func (h *host) start(bypass, devices, macro string) (stop func()) {
	h.writeFiles(bypass, macro)
	listener, err := net.Listen("unix", filepath.Join(h.root, runDir, socketFile))
	require.NoError(h.t, err)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		h.requests.Add(1)
		w.WriteHeader(cmp.Or(h.status, http.StatusOK))
		fmt.Fprintf(w, `{"endpoint-list": [{"a": 1}], "environment-variables": ["x:1", "devices:%s"], "policy": `, devices)
	})}
	go func() { _ = server.Serve(listener) }()
	stop = func() { _ = server.Close() }
	h.t.Cleanup(stop)
	return stop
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
	return h.Admit(h, parent, vlan, nameOn(parent)(vlan), func() error {
		h.addVLANs(parent, vlan)
		return nil
	})
}

func TestVerdictFollowsTheRunningCilium(t *testing.T) {
	h := newHost(t)
	h.requireReasons(h.eth0, map[int]string{0: passes, 30: guess})
	require.Contains(t, h.judge(h.eth0, 30).Message(30), "this is a guess")
	h.makesNoGuess = true
	h.requireReasons(h.eth0, map[int]string{30: passes})

	stop := h.start("", "", noVLANs)
	h.requireReasons(h.eth0, map[int]string{0: passes, 30: drops})
	h.requireReasons(h.eth1, map[int]string{30: passes})
	require.Equal(t, "Cilium drops VLAN 30 on eth0; to fix it: "+passAll, h.judge(h.eth0, 30).Message(30))
	require.EqualValues(t, 1, h.requests.Load(), "one request serves a whole run of Cilium")

	// Cilium lists only those bypassed VLANs whose interfaces existed when it compiled its programs.
	stop()
	h.addVLANs(h.eth0, 20, 21)
	stop = h.start("20, 21, 22", "", twoVLANs)
	h.requireReasons(h.eth0, map[int]string{20: passes, 21: drops, 22: drops, 30: drops})

	stop()
	stop = h.start("", "!eth0.4+ eth0.31,eth0.4+ eth0.5+", noVLANs)
	h.requireReasons(h.eth0, map[int]string{31: passes, 310: drops, 40: drops, 5: passes, 500: passes})

	stop()
	h.start("0", "", allVLANs)
	h.requireReasons(h.eth0, map[int]string{30: passes})
}

func TestWhatTheAgentCannotReadIsAGuess(t *testing.T) {
	h := newHost(t)
	h.addVLANs(h.eth0, 20)
	h.writeFiles("", noVLANs)
	h.requireReasons(h.eth0, map[int]string{20: drops, 30: guess})
	h.writeFiles("", "another(format)")
	h.requireReasons(h.eth0, map[int]string{20: guess})
}

func TestPatternsOnCiliumsCommandLine(t *testing.T) {
	h := newHost(t)
	h.write(fmt.Sprint(os.Getpid(), "/cmdline"), "cilium-agent\x00--devices\x00eth0.1+\x00--devices=eth1,eth0.2+\x00")
	h.start("", "", noVLANs)
	h.requireReasons(h.eth0, map[int]string{10: passes, 20: passes, 30: drops})
}

func TestProgramsBelowTheParent(t *testing.T) {
	h := newHost(t)
	h.start("", "", noVLANs)
	tagged := h.addVLANs(h.eth0, 40)[0]
	require.Equal(t, Verdict{drops, "eth0", 40}, h.judge(tagged, 0))
	require.Contains(t, h.judge(tagged, 7).Message(7), "VLAN 40 on eth0", "Cilium sees the outer tag")

	bond := h.add(&netlink.Bond{}, "bond0")
	h.eth1.Attrs().MasterIndex = bond.Attrs().Index
	h.requireReasons(bond, map[int]string{30: passes})
	h.programs = append(h.programs, h.eth1)
	require.Equal(t, Verdict{drops, "eth1", 0}, h.judge(bond, 30))
}

func TestSixthVLANIsRefused(t *testing.T) {
	h := newHost(t)
	stop := h.start("20, 21", "eth0.3+", noVLANs)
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
	require.Empty(t, h.View(h).LimitWarning())

	stop()
	h.writeFiles("20", noVLANs)
	require.ErrorContains(t, h.admit(h.eth0, 31), "would stop Cilium", "the patterns outlast a restart")
	require.ErrorContains(t, h.admit(h.eth0, 42), "may still be starting", "the restart may have added a pattern")
	h.addVLANs(h.eth0, 32)
	require.Contains(t, h.View(h).LimitWarning(), "Cilium filters by 6 VLAN interfaces")
	h.writeFiles("0", allVLANs)
	require.NoError(t, h.admit(h.eth0, 31))
	require.Empty(t, h.View(h).LimitWarning())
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
	for name, test := range map[string]struct {
		prepare func(*host)
		waits   bool
	}{
		"not started":        {func(*host) {}, true},
		"no answer yet":      {func(h *host) { h.writeFiles("", noVLANs) }, true},
		"started":            {func(h *host) { h.start("", "", noVLANs) }, false},
		"passes all":         {func(h *host) { h.writeFiles("0", noVLANs) }, false},
		"running, but apart": {func(h *host) { h.add(&netlink.Veth{}, hostInterface) }, false},
		"long ago":           {func(h *host) { h.waitingSince = time.Now().Add(-startTime) }, false},
		"slow answer":        {func(h *host) { h.status = http.StatusInternalServerError; h.start("", "", noVLANs) }, true},
		"refusal":            {func(h *host) { h.status = http.StatusForbidden; h.start("", "", noVLANs) }, false},
		"flag":               {func(h *host) { h.makesNoGuess = true }, false},
		"wrong flag":         {func(h *host) { h.makesNoGuess = true; h.writeFiles("", noVLANs) }, true},
		"not attached yet":   {func(h *host) { h.start("6", "", noVLANs) }, true},
		"attached":           {func(h *host) { h.start("6", "", noVLANs); h.programs = h.links[:1] }, false},
		"not installed":      {func(h *host) { require.NoError(t, os.Remove(filepath.Join(h.root, cniConfigFile))) }, false},
	} {
		h := newHost(t)
		h.programs = nil
		h.write(cniConfigFile, "{}")
		test.prepare(h)
		for vlan := range maxVLANs {
			require.NoError(t, h.admit(h.eth0, 1+vlan), name)
		}
		err := h.admit(h.eth0, 6)
		require.Equal(t, test.waits, strings.Contains(fmt.Sprint(err), "Cilium may still be starting"), "%s: %v", name, err)
		require.Equal(t, test.waits, err != nil, name)
	}
}
