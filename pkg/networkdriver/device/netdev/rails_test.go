// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// newRailHost returns a host with three rails that share multipath routes and nexthop groups.
func newRailHost(t *testing.T) *realHost {
	h := newRealHost(t)
	h.isHardware = func(l netlink.Link) bool { return strings.HasPrefix(l.Attrs().Name, "rail") }
	h.ip("link delete rail0")
	four := "route add 10.9.0.0/16 proto static mtu 1400"
	six := "route add fd09::/48 table 7"
	for i := range 3 {
		numbered := strings.NewReplacer("#", fmt.Sprint(i)).Replace
		h.ip(numbered("link add rail# type veth peer name spine#\nlink set spine# up\nlink set rail# up"))
		h.awaitCarrier(numbered("rail#"))
		h.ip(numbered("address add 10.0.#.1/31 dev rail#\nnexthop add id 1# via 10.0.#.0 dev rail#\n" +
			"nexthop add id 2# via fe80::1 dev rail#\nroute add 10.8.#.0/24 nhid 1#"))
		four += numbered(" nexthop via 10.0.#.0 dev rail# weight 1#")
		six += numbered(" nexthop via fe80::1 dev rail# weight 1#")
	}
	h.ip(four, six, "nexthop add id 100 group 12,3/10/11,2", "route add 10.7.0.0/16 nhid 100",
		"nexthop add id 200 group 20/21/22 type resilient buckets 8 idle_timer 0", "route add fd07::/48 nhid 200")
	return h
}

func (h *realHost) paths() []string {
	dump := strings.ReplaceAll(h.ip("route show table all", "nexthop show"), "\n\tnh_info", "")
	return slices.DeleteFunc(lines(regexp.MustCompile(`unbalanced_time \S+`).ReplaceAllString(dump, "")),
		func(line string) bool { return strings.Contains(line, "proto kernel") })
}

// take gives a rail to a pod, and returns the function that releases it with only the journal's record.
func (h *realHost) take(name, pod string) (release func()) {
	t := h.t
	cfg := types.DeviceConfig{KeepAddresses: true}
	link, err := netlink.LinkByName(name)
	require.NoError(t, err)
	c, err := h.sysfs.card("0000:03:00.0")
	require.NoError(t, err)
	found := h.device(c)
	h.describe(found, link)
	found.id = nic.Identity{Kind: "veth", Index: link.Attrs().Index, MAC: found.MAC}
	stored := h.prepareAndStore(found, cfg, nil)
	_, err = h.mover.Attach(t.Context(), pod, stored, 0, cfg, nil)
	require.NoError(t, err)
	return func() { h.release(stored, pod, cfg) }
}

// Each digit moves that rail into the pod or back. The host always has exactly the paths of its remaining rails.
func TestRailsReturnInAnyOrder(t *testing.T) {
	for _, order := range []string{"1010", "012012", "012120", "012201", "0102101202"} {
		t.Run(order, func(t *testing.T) {
			h := newRailHost(t)
			pod := testenv.NetNS(t)
			before := h.paths()
			taken := map[string]func(){}
			requireRails := func(inPod bool) {
				paths := strings.Join(h.paths(), "\n")
				for _, to := range []string{"10.9.0.0/16", "fd09::/48", "10.7.0.0/16", "fd07::/48"} {
					for _, rail := range []string{"rail0", "rail1", "rail2"} {
						require.Equal(t, inPod == (taken[rail] != nil), regexp.MustCompile(to+".*"+rail).MatchString(paths),
							"%s through %s, in pod: %t\n%s", to, rail, inPod, paths)
					}
				}
			}
			toggle := func(rail string) {
				if release := taken[rail]; release != nil {
					release()
					delete(taken, rail)
				} else {
					taken[rail] = h.take(rail, pod)
				}
				requireRails(false)
				h.enter(pod)
				requireRails(true)
				h.enter(h.path)
			}
			for _, digit := range order {
				toggle("rail" + string(digit))
			}
			for rail := range taken {
				toggle(rail)
			}
			require.Equal(t, before, h.paths())
			files, _ := filepath.Glob(filepath.Join(string(h.owners.Dir), "*"))
			require.Empty(t, files)
		})
	}
}

func TestOthersKeepTheirRoutes(t *testing.T) {
	h := newRailHost(t)
	h.ip("route add 10.6.0.0/16 proto bgp nexthop via 10.0.0.0 nexthop via 10.0.1.0")
	release := h.take("rail0", testenv.NetNS(t))
	h.ip("route add 10.6.0.0/16 proto bgp via 10.0.1.0",
		"route replace 10.9.0.0/16 mtu 1300 nexthop via 10.0.2.0 weight 5 nexthop dev other0")
	release()
	require.NotContains(t, h.ip("route show 10.6.0.0/16"), "rail0", "only the daemon may add its hop again")
	require.Regexp(t, `mtu 1300 [^r]*rail0 weight 10 [^r]*rail2 weight 5 .*other0`, h.ip("route show 10.9.0.0/16"))
}

var railQdiscs = flag.Bool("rail-qdiscs", false, "the kernel has the qdiscs fq, fq_codel and mqprio")

func TestQdiscsReturn(t *testing.T) {
	cases := [][]string{
		{"root pfifo limit 77"},
		{"root handle 1: mq", "parent 1:1 bfifo limit 9000", "parent 1:3 handle 30: pfifo_fast"},
	}
	if *railQdiscs {
		cases = append(cases, [][]string{
			{"root fq maxrate 1gbit flow_limit 50 nopacing"},
			{"root fq_codel target 3ms interval 50ms ce_threshold 1ms flows 64 noecn"},
			{"root handle 1: mq", "parent 1:1 fq", "parent 1:2 fq_codel"},
			{"root handle 1: mqprio num_tc 2 map 0 0 0 1 queues 3@0 1@3 hw 0", "parent 1:4 fq"},
		}...)
	}
	for _, qdiscs := range cases {
		t.Run(strings.Join(qdiscs, ","), func(t *testing.T) {
			h := newRealHost(t)
			h.ip("link delete rail0", "link add rail0 numtxqueues 4 type veth peer name leaf0 numrxqueues 4",
				"link set leaf0 up", "link set rail0 up")
			for _, q := range qdiscs {
				h.tc("qdisc add dev rail0 " + q)
			}
			// Only the JSON form has exact times.
			dump := func() []string {
				out, err := exec.Command("tc", "-json", "qdisc", "show", "dev", "rail0").Output()
				require.NoError(t, err)
				return strings.Split(strings.TrimSuffix(strings.TrimPrefix(string(out), "[{"), "}]\n"), "},{")
			}
			before := dump()
			h.lend(types.DeviceConfig{}, nil, func() { require.Contains(t, h.tc("qdisc show dev rail0"), "noqueue") })
			require.ElementsMatch(t, before, dump())
		})
	}
}
