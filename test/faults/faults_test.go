// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/test/lab"
)

// TestEveryPointIsTried checks that every crash point has a fault, and that every fault has a unique name.
func TestEveryPointIsTried(t *testing.T) {
	tried := map[crashpoint.Point]bool{}
	for _, p := range places {
		tried[p.point] = true
	}
	for _, p := range crashpoint.Points() {
		require.True(t, tried[p], "%s", p)
	}
	names := map[string]bool{}
	titles := map[string]bool{}
	for _, g := range groups {
		titles[g.name] = true
	}
	for _, j := range allJobs(defaultChurnPods) {
		require.False(t, names[j.name()], "two faults are named %s", j.name())
		names[j.name()] = true
		require.True(t, titles[j.group], "%s is in no group of the report", j.name())
		require.Positive(t, j.rounds, j.name())
	}
}

func TestChosen(t *testing.T) {
	only := regexp.MustCompile("^agent/after-the-move-into")
	require.Len(t, chosen(options{only: only}), 4)
	for _, j := range chosen(options{only: only, short: true}) {
		require.Equal(t, 1, j.rounds)
	}
	for _, j := range chosen(options{only: only, rounds: 7}) {
		require.Equal(t, 7, j.rounds)
	}
	for _, j := range chosen(options{only: only, kubernetes: "1.34.4"}) {
		require.Equal(t, versions, j.group)
		require.Equal(t, "Kubernetes 1.34.4, after the move into the pod", j.description)
	}
	require.Less(t, len(chosen(options{only: regexp.MustCompile(""), short: true})), 20)
}

func TestContainers(t *testing.T) {
	c := containers{}
	require.NoError(t, c.read("p1-vf-once.init:eth0 lo net0\np1-net-vf-once.app:eth0 lo net0\np2-vf-unlisted.app:eth0 lo\nmoves-1-a.app:net0\n"))
	require.Equal(t, containers{"once init": {1, 0}, "once app": {1, 0}, "unlisted app": {1, 1}, "plain app": {1, 0}},
		c)
	err := c.read("p1-vf-once.init:eth0 lo net0\np1-vf-once.app:eth0 lo\n")
	require.ErrorContains(t, err, "p1-vf-once.app STARTED WITHOUT ITS DEVICE")
	require.Equal(t, starts{2, 1}, c["once app"])
	kinds := map[string]bool{}
	for _, p := range guarantees {
		kinds[p.kind] = true
	}
	for kind := range c {
		require.True(t, kinds[kind], "the report has no row for %s", kind)
	}
}

// TestAddressWatch checks that an address may move from one pod to the next, but may never be in two pods at once,
// however briefly.
func TestAddressWatch(t *testing.T) {
	addr := netip.MustParseAddr("198.51.100.10")
	one := holder{"node1", "cni-1"}
	two := holder{"node2", "cni-2"}
	start := time.Now()
	at := func(s int) time.Time { return start.Add(time.Duration(s) * time.Second) }
	w := newAddressWatch()
	w.note(one, []netip.Addr{addr}, at(0), at(1))
	w.note(one, []netip.Addr{addr}, at(2), at(3))
	w.note(two, []netip.Addr{addr}, at(2), at(3))
	w.note(two, []netip.Addr{addr}, at(4), at(5))
	require.NoError(t, w.verdict())

	w.note(one, []netip.Addr{addr}, at(6), at(7))
	require.ErrorContains(t, w.verdict(), "address 198.51.100.10 was in TWO PODS at one time")
	w = newAddressWatch()
	w.note(one, []netip.Addr{addr}, at(0), at(1))
	w.note(two, []netip.Addr{addr}, at(2), at(3))
	w.note(one, []netip.Addr{addr}, at(4), at(5))
	require.ErrorContains(t, w.verdict(), "TWO PODS")

	for _, tc := range []struct {
		name          string
		before, after string
		description   string
	}{
		{"allocated to this node", "node1", "node1", ""},
		{"allocated during the sample", "", "node1", ""},
		{"released during the sample", "node1", "", ""},
		{"not allocated", "", "", "address 198.51.100.10 was in a pod on node1 WITHOUT BEING ALLOCATED"},
		{"allocated to another node", "node2", "node2", "WITHOUT BEING ALLOCATED"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newAddressWatch()
			w.compare(map[holder][]netip.Addr{one: {addr}}, map[netip.Addr]string{addr: tc.before},
				map[netip.Addr]string{addr: tc.after})
			if tc.description == "" {
				require.NoError(t, w.verdict())
			} else {
				require.ErrorContains(t, w.verdict(), tc.description)
			}
		})
	}
}

func TestParseAddresses(t *testing.T) {
	found, err := parseAddresses(`cni-1
[{"ifname":"net0","addr_info":[{"family":"inet","local":"198.51.100.10","prefixlen":24},{"family":"inet6","local":"2001:db8:51::10"},{"local":"fe80::1"}]}]
cni-2
[{"ifname":"net0","addr_info":[]}]
`)
	require.NoError(t, err)
	require.Equal(t, map[string][]netip.Addr{"cni-1": {netip.MustParseAddr("198.51.100.10"),
		netip.MustParseAddr("2001:db8:51::10")}}, found)
}

func TestStrayFrames(t *testing.T) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	arp := make([]byte, 28)
	copy(arp[24:], []byte{192, 0, 2, 2}) // the target address that pods in VLAN 1002 use
	vfs := map[string]string{mac.String(): "ens1f0v0"}
	for _, tc := range []struct {
		name        string
		frame       lab.Frame
		description string
	}{
		{"in its VLAN", lab.Frame{Src: mac, EtherType: unix.ETH_P_ARP, Payload: arp, VLAN: 1002}, ""},
		{"in another VLAN", lab.Frame{Src: mac, EtherType: unix.ETH_P_ARP, Payload: arp, VLAN: 1001},
			"VLAN 1002 LEFT IN VLAN 1001"},
		{"untagged", lab.Frame{Src: mac, EtherType: unix.ETH_P_ARP, Payload: arp}, "VLAN 1002 LEFT IN VLAN 0"},
		{"from an unused VF", lab.Frame{Src: mac, EtherType: unix.ETH_P_IPV6}, "VF ens1f0v0 LEFT WITHOUT A VLAN"},
		{"from the PF", lab.Frame{Src: net.HardwareAddr{2, 0, 0, 0, 0, 9}, EtherType: unix.ETH_P_IPV6}, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			tc.frame.Node = "node1"
			tc.frame.FromNode = true
			err := strayFrames([]lab.Frame{tc.frame}, "node1", vfs)
			if tc.description == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, tc.description)
			}
			tc.frame.FromNode = false
			require.NoError(t, strayFrames([]lab.Frame{tc.frame}, "node1", vfs), "incoming frames are ignored")
		})
	}
}

func TestReport(t *testing.T) {
	o := options{out: t.TempDir(), resume: true}
	good, bad := places[0], places[1]
	jobs := []job{
		{group: "agent", fault: kill, description: good.description, rounds: 3},
		{group: "agent", fault: kill, description: bad.description, rounds: 1},
	}
	r, err := openReport(o, jobs)
	require.NoError(t, err)
	require.NoError(t, r.add(jobs[0], round{Seconds: 4, Containers: containers{"plain app": {2, 0}}}))
	require.NoError(t, r.add(jobs[0], round{Seconds: 2, Containers: containers{"plain app": {3, 1}}}))
	require.NoError(t, r.verdict(jobs))
	require.NoError(t, r.add(jobs[1], round{Seconds: 9,
		Failure: "a VLAN | of a VF\n \tthe same\n-\u00a0\tVLAN: 0\n+ \tVLAN: 7"}))
	require.ErrorContains(t, r.verdict(jobs), jobs[1].name())

	// A resumed run continues the report.
	r, err = openReport(o, jobs)
	require.NoError(t, err)
	require.Equal(t, 1, r.missing(jobs[0]))
	require.Zero(t, r.missing(jobs[1]))
	page := r.markdown()
	written, err := os.ReadFile(filepath.Join(o.out, "faults.md"))
	require.NoError(t, err)
	require.Equal(t, page, string(written))
	require.Contains(t, page, "| lists the claim | 5 | 1 |")
	require.Contains(t, page, "have not run\n\n- before the journal entry: KILL: 1 of 3\n\n")
	require.Contains(t, page, "| before the journal entry: KILL | 2 | 2 | 2 / 4 / 4 | none |")
	require.Contains(t, page, "| after the journal entry: KILL | 1 | 0 | - | a VLAN / of a VF - VLAN: 0 + VLAN: 7 |")
}

func TestMissingRounds(t *testing.T) {
	r, err := openReport(options{out: t.TempDir()}, nil)
	require.NoError(t, err)
	jobs := []job{{fault: "a", rounds: 3}, {fault: "b", rounds: 2}}
	require.NoError(t, r.add(jobs[0], round{}))
	var order []string
	for _, next := range missingRounds(jobs, r) {
		order = append(order, fmt.Sprint(next.fault, next.number))
	}
	require.Equal(t, []string{"b0", "a1", "b1", "a2"}, order)
}

func TestChurnPods(t *testing.T) {
	jobs := chosen(options{only: regexp.MustCompile("^load/churn-100-pods"), churnPods: 100, nodes: 2})
	require.Len(t, jobs, 1)
	require.Equal(t, map[string]int{"vf": 84, "dummy": 16}, churnMix(100))
	require.ErrorContains(t, run(t.Context(), options{churnPods: 3}), "--churn-pods")
}

func TestQuantiles(t *testing.T) {
	var metrics string
	for result, counts := range map[string][3]int{"success": {10, 97, 97}, "error": {0, 0, 3}} {
		for i, bound := range []string{"0.001", "0.128", "+Inf"} {
			metrics += fmt.Sprintf("cilium_networkdriver_move_duration_seconds_bucket{operation=\"free\",result=%q,le=%q} %d\n", result, bound, counts[i])
		}
	}
	said, err := quantiles(metrics, "free")
	require.NoError(t, err)
	require.Equal(t, "free p50 within 0.128 s, p99 within +Inf s (100)", said)
	_, err = quantiles(metrics, "attach")
	require.ErrorContains(t, err, "no durations of attach")
}

func TestGrown(t *testing.T) {
	before := resourceUsage{memory: 50 << 20, goroutines: 100, descriptors: 40, netlink: 5}
	require.NoError(t, before.grown(before))
	for _, more := range []resourceUsage{
		{memory: 80 << 20, goroutines: 100, descriptors: 40, netlink: 5},
		{memory: 50 << 20, goroutines: 150, descriptors: 40, netlink: 5},
		{memory: 50 << 20, goroutines: 100, descriptors: 60, netlink: 5},
		{memory: 50 << 20, goroutines: 100, descriptors: 40, netlink: 20},
	} {
		require.ErrorContains(t, more.grown(before), "resource usage grew")
	}
}
