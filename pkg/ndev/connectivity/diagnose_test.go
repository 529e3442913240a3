// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/ndev/connectivity/probe"
)

// jack is the switch port that a NIC or a gateway is cabled to.
type jack struct {
	// segment identifies the jacks that can reach each other.
	segment, mtu           int
	noIPv6, noEcho, noExec bool
	blocks                 *jack
	// carrierAfter and forwardsAfter count from the fabric's first probe.
	carrierAfter, forwardsAfter time.Duration
}

// fabric models a dual-stack network with MTU 9000. In each rail, jack 0 is the gateway and jack N is node N.
type fabric struct {
	ports  []*port
	rails  [][]*jack
	jacks  map[netip.Addr]*jack
	probes atomic.Int64
	// began and took describe the last call of test, in virtual time.
	began time.Time
	took  time.Duration
}

func newFabric(nodes, rails int) *fabric {
	f := &fabric{jacks: map[netip.Addr]*jack{}, rails: make([][]*jack, rails)}
	for rail := range rails {
		segment := &v2alpha1.CiliumNetworkDriverNetworkSpec{Vlan: int32(1001 + rail)}
		v4 := netip.MustParsePrefix(fmt.Sprintf("10.%d.0.1/16", rail))
		v6 := netip.MustParsePrefix(fmt.Sprintf("fd00:%d::1/64", rail))
		segment.Subnets = []v2alpha1.NetworkSubnet{{CIDR: v4.Masked().String(), Gateway: v4.Addr().String()}}
		hops := []netip.Addr{v6.Addr()}
		for node := range nodes + 1 {
			j := &jack{segment: rail, mtu: 9216}
			f.rails[rail] = append(f.rails[rail], j)
			f.jacks[v4.Addr()] = j
			f.jacks[v6.Addr()] = j
			if own := []netip.Prefix{v4, v6}; node > 0 {
				f.ports = append(f.ports, &port{
					Port:    Port{PortID: PortID{fmt.Sprint("node", node), fmt.Sprint("rail", rail), fmt.Sprint("eth", rail)}},
					segment: segment, class: &deviceClass{},
					link: probe.Link{MTU: 9000, Addresses: own, Destinations: own, NextHops: hops},
				})
			}
			v4, v6 = netip.PrefixFrom(v4.Addr().Next(), 16), netip.PrefixFrom(v6.Addr().Next(), 64)
		}
	}
	return f
}

func (f *fabric) probe(_ context.Context, p *port, request probe.Request) (probe.Response, error) {
	response := probe.Response{Link: p.link}
	from := f.jacks[p.link.Address(false)]
	now := time.Since(f.began)
	response.Link.NoCarrier = now < from.carrierAfter
	for _, t := range request.Targets {
		f.probes.Add(1)
		to := f.jacks[t.Address]
		if to == nil || from.noExec {
			return response, errors.New("refused")
		}
		r := probe.Result{Resolved: from.segment == to.segment && from.blocks != to && to.blocks != from &&
			!(t.Address.Is6() && (from.noIPv6 || to.noIPv6)) &&
			now >= max(from.carrierAfter, from.forwardsAfter, to.carrierAfter, to.forwardsAfter)}
		if r.Resolved && !to.noEcho {
			r.Largest = min(from.mtu, to.mtu, t.MTU)
		}
		response.Results = append(response.Results, r)
	}
	if slices.Contains(response.Results, probe.Result{}) {
		time.Sleep(request.Wait)
	}
	return response, nil
}

func (f *fabric) test(t *testing.T) (report *Report) {
	synctest.Test(t, func(t *testing.T) {
		f.began = time.Now()
		groups, err := measure(t.Context(), f, f.ports, io.Discard)
		require.NoError(t, err)
		f.took = time.Since(f.began)
		report = diagnose("fabric", f.ports, groups)
	})
	return report
}

func TestDiagnosis(t *testing.T) {
	const both = " [IPv4 IPv6] "
	for name, test := range map[string]struct {
		nodes  int
		damage func(f *fabric, rail []*jack)
		want   []string
	}{
		"healthy":              {5, func(*fabric, []*jack) {}, nil},
		"one node":             {1, func(*fabric, []*jack) {}, nil},
		"gateway without echo": {3, func(_ *fabric, r []*jack) { r[0].noEcho = true }, nil},
		"subnets without routes": {3, func(f *fabric, r []*jack) {
			f.ports[0].link.Destinations = nil
			r[1].blocks = r[2]
		}, nil},
		"one of 1,000": {1000, func(_ *fabric, r []*jack) { r[617].segment = -1 },
			[]string{"Isolated" + both + "node617 eth0: VLAN 1001 reaches no other node; check the switch port"}},
		"a good node between bad ones": {9, func(_ *fabric, r []*jack) {
			r[1].segment, r[2].segment, r[4].segment, r[5].segment = -1, -2, -4, -5
		}, []string{"node1 eth0: VLAN", "node2 eth0: VLAN", "node4 eth0: VLAN", "node5 eth0: VLAN"}},
		"two nodes and no gateway": {2, func(_ *fabric, r []*jack) { r[0].segment, r[1].segment = -1, -2 },
			[]string{"Unreachable" + both + "node1 eth0, node2 eth0: VLAN 1001 does not pass between them"}},
		"one family": {3, func(_ *fabric, r []*jack) { r[2].noIPv6 = true }, []string{"Isolated [IPv6] node2 eth0:"}},
		"a routed port without its gateway": {3, func(f *fabric, r []*jack) {
			gateway := netip.MustParseAddr("fd00::99")
			f.ports[1].link.NextHops = []netip.Addr{gateway}
			f.jacks[gateway] = r[0]
			r[2].noIPv6 = true
		}, []string{"node2 eth0: VLAN 1001 reaches no other node; check the switch port, and that it has the gateway address fd00::99"}},
		"one pair": {4, func(_ *fabric, r []*jack) { r[1].blocks = r[3] },
			[]string{"Unreachable" + both + "node1 eth0, node3 eth0:"}},
		"one rack": {7, func(_ *fabric, r []*jack) { r[1].segment, r[2].segment = -1, -1 },
			[]string{"node1 eth0, node2 eth0: VLAN 1001 does not reach node3 eth0, node4 eth0, node5 eth0, node6 eth0 and 1 more"}},
		"swapped rails": {4, func(f *fabric, r []*jack) {
			r[3].segment = 1
			f.rails[1][3].segment = 0
		},
			[]string{"SwappedRails" + both + "node3 eth0, node3 eth1:"}},
		"no gateway": {2, func(_ *fabric, r []*jack) { r[0].segment = -1 },
			[]string{"NoGateway [IPv4] node1 eth0, node2 eth0: gateway 10.0.0.1", "gateway fd00::1 does not answer"}},
		"small port": {2, func(_ *fabric, r []*jack) { r[1].mtu = 1500 },
			[]string{"SmallMTU" + both + "node1 eth0: packets of 1500 bytes pass, but those of 9000 do not"}},
		"small gateway": {3, func(_ *fabric, r []*jack) { r[0].mtu = 1500 },
			[]string{"MTU of gateway 10.0.0.1", "MTU of gateway fd00::1"}},
		"small device": {3, func(f *fabric, _ []*jack) { f.ports[1].link.MTU = 1500 },
			[]string{"node2 eth0: pods get a smaller MTU than the 9000"}},
		"two causes": {6, func(_ *fabric, r []*jack) {
			r[2].segment = -1
			r[3].mtu = 1500
		},
			[]string{"Isolated" + both + "node2 eth0:", "SmallMTU" + both + "node3 eth0:"}},
		"pod is gone": {3, func(_ *fabric, r []*jack) {
			r[2].noExec = true
			r[2].segment = -1
		},
			[]string{"NotProbed [] node2 eth0: cannot run the probe"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFabric(test.nodes, 2)
			test.damage(f, f.rails[0])
			report := f.test(t)
			require.Len(t, report.Findings, len(test.want))
			for i, got := range report.Findings {
				require.Contains(t, fmt.Sprintf("%s %s %s", got.Cause, got.Families, got.Message), test.want[i])
			}
			require.Equal(t, test.want == nil, report.Err() == nil)
			require.Zero(t, report.Count(Skipped))
		})
	}
}

func TestCiliumIsNamed(t *testing.T) {
	f := newFabric(4, 1)
	f.ports[0].cilium = serving.Verdict{State: serving.Failed, Detail: "Cilium drops it"}
	f.ports[1].cilium.Warning = "Cilium probably drops it"
	f.rails[0][2].segment = -1
	f.ports[2].cilium.Warning = "the probes disprove this guess"
	require.NotContains(t, usable(f.ports), f.ports[0], "that port needs no pod")
	report := f.test(t)
	var named []string
	for _, finding := range filter(report.Findings, func(f Finding) bool { return f.Cause == VLANFiltered }) {
		named = append(named, finding.Message)
	}
	require.Equal(t, []string{"node1 eth0: Cilium drops it", "node2 eth0: Cilium probably drops it"}, named)
	require.ErrorContains(t, report.Err(), "2 of 4 ports failed")
}

func TestProbesGrowLinearly(t *testing.T) {
	for _, nodes := range []int{10, 1000} {
		healthy, broken := newFabric(nodes, 1), newFabric(nodes, 1)
		require.Equal(t, nodes, healthy.test(t).Count(Passed))
		require.EqualValues(t, 2*3*nodes, healthy.probes.Load())
		for i, j := range broken.rails[0][3:] {
			j.segment = -1 - i
		}
		require.Equal(t, 2, broken.test(t).Count(Passed))
		repeats := int(forwardingWait/replyWait) + 1
		require.LessOrEqual(t, int(broken.probes.Load()), 2*(7+3*repeats)*nodes)
		require.Less(t, broken.took, 7*time.Minute, "the default timeout must leave time to start the pods")
	}
}

func TestPrint(t *testing.T) {
	f := newFabric(4, 1)
	f.rails[0][2].segment = -1
	f.ports[3].skip("no free device")
	var out strings.Builder
	require.NoError(t, f.test(t).Print(&out))
	require.Equal(t, `NODE    POOL    INTERFACE   GATEWAY   PEERS    FULL-MTU   RESULT
node1   rail0   eth0        Passed    Passed   Passed     Passed
node2   rail0   eth0        Failed    Failed   -          Failed
node3   rail0   eth0        Passed    Passed   Passed     Passed
node4   rail0   eth0        -         -        -          Skipped: no free device

node2 eth0: VLAN 1001 reaches no other node; check the switch port (IPv4, IPv6)
2 passed, 1 failed, 1 skipped
`, out.String())
}

func TestNothingToProbeIsNoSuccess(t *testing.T) {
	f := newFabric(1, 1)
	f.ports[0].segment.Subnets = nil
	f.ports[0].link.NextHops = nil
	require.ErrorContains(t, f.test(t).Err(), "nothing was tested")
}
