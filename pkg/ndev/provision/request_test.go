// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

func lanRequest() Request {
	return Request{
		Name: "lan", Manager: devicekind.Macvlan, NIC: "eth1", Subnets: []string{"10.1.0.0/24"},
		Settings: Settings{Namespaces: []string{"red"}},
	}
}

func TestRequestBecomesNetwork(t *testing.T) {
	r := lanRequest()
	r.VLAN = 7
	r.Subnets = []string{"10.1.0.9/24"}
	r.Gateways = []string{"10.1.0.1"}
	r.Selector = "rack=a"
	r.Ranges = []string{"10.1.0.100-10.1.0.199"}
	r.Bandwidth = []string{"egress=100M"}
	n, err := r.network()
	require.NoError(t, err)
	require.Equal(t, "--macvlan eth1 --vlan 7 --subnet 10.1.0.0/24 --gateway 10.1.0.1 --range 10.1.0.100-10.1.0.199 "+
		"--bandwidth egress=100M --selector 'rack in (a)' --namespaces red", describeSettings(fixedFlagsOf(n), &n.Spec))
}

// Each case changes one thing in a valid request. The error names what the user has typed, and no field of the API.
func TestInvalidRequests(t *testing.T) {
	_, err := lanRequest().network()
	require.NoError(t, err)
	for refusal, change := range map[string]func(*Request){
		"is not the name of a network":    func(r *Request) { r.Name = "LAN" },
		"is not the name of a namespace":  func(r *Request) { r.Namespaces = []string{"Red"} },
		"is not the name of an interface": func(r *Request) { r.NIC = "--dhcp" },
		"--macvlan takes one interface":   func(r *Request) { r.NIC = "eth1,eth2" },
		"--vfs applies only to --sriov":   func(r *Request) { r.VFs = 4 },
		"use --dpdk":                      func(r *Request) { r.Driver = v2alpha1.DriverVFIO },
		"invalid: --interface":            func(r *Request) { r.Interface = "longer-than-the-kernel-allows" },
		"cannot compare numbers":          func(r *Request) { r.Selector = "rack>1" },
		"is not a subnet":                 func(r *Request) { r.Subnets = []string{"10.1.0.0"} },
		"is in no --subnet":               func(r *Request) { r.Ranges = []string{"10.2.0.1-10.2.0.9"} },
		"has the gateway 10.1.0.1":        func(r *Request) { r.Gateways = []string{"10.1.0.1", "10.1.0.2"} },
		"is not a rate":                   func(r *Request) { r.Bandwidth = []string{"up=1G"} },
		"must be 1k to 1P":                func(r *Request) { r.Bandwidth = []string{"1e999999999"} },
		`"egress=1e-999999999" must be`:   func(r *Request) { r.Bandwidth = []string{"egress=1e-999999999"} },
		"has more than 64 characters":     func(r *Request) { r.Bandwidth = []string{strings.Repeat("x", 1e5)} },
		"is a second limit":               func(r *Request) { r.Bandwidth = []string{"1G", "egress=2G"} },
	} {
		r := lanRequest()
		change(&r)
		_, err := r.network()
		require.ErrorContains(t, err, refusal)
		require.Less(t, len(err.Error()), 500, refusal)
	}
}

func TestNewSubnetsLoseNoSetting(t *testing.T) {
	const ranges, gateway = "ranges: [{from: 10.1.0.8, to: 10.1.0.9}]", "gateway: 10.1.0.1"
	for name, test := range map[string]struct {
		has, subnet    string
		with           Settings
		keeps, refusal string
	}{
		"a wider subnet":  {has: ranges + ", " + gateway, subnet: "10.1.0.0/16", keeps: ranges + ", " + gateway},
		"nothing to lose": {subnet: "10.2.0.0/24"},
		"ranges":          {has: ranges, subnet: "10.2.0.0/24", refusal: "the ranges of"},
		"removed ranges":  {has: ranges, subnet: "10.2.0.0/24", with: Settings{Ranges: []string{}}},
		"gateway":         {has: gateway, subnet: "10.2.0.0/24", refusal: "would lose its gateway"},
		"removed gateway": {has: gateway, subnet: "10.2.0.0/24", with: Settings{Gateways: []string{}}},
		"exclusions":      {has: "exclude: [10.1.0.5]", subnet: "10.2.0.0/24", refusal: "the exclusions of"},
		"a rail's subnet": {has: "pool: rail0", subnet: "10.2.0.0/24", refusal: "only for some nodes or rails"},
	} {
		t.Run(name, func(t *testing.T) {
			spec := specOf(t, "{subnets: [{cidr: 10.1.0.0/24, "+test.has+"}]}")
			err := Change{Subnets: []string{test.subnet}, Settings: test.with}.applyTo(spec)
			if test.refusal != "" {
				require.ErrorContains(t, err, test.refusal)
				return
			}
			require.NoError(t, err)
			require.Equal(t, specOf(t, "{subnets: [{cidr: "+test.subnet+", "+test.keeps+"}]}"), spec)
		})
	}
}

func TestOtherHostsAreProtected(t *testing.T) {
	hosts := map[netip.Addr]string{netip.MustParseAddr("10.1.0.5"): "node a"}
	for name, test := range map[string]struct {
		subnet  string
		ranges  []string
		vlan    int32
		warning string
		mode    v2alpha1.DuplicateAddressDetection
	}{
		"a range beside the node": {subnet: "10.1.0.0/24", ranges: []string{"10.1.0.100-10.1.0.199"}},
		"a range with the node": {
			subnet: "10.1.0.0/24", ranges: []string{"10.1.0.2-10.1.0.9"},
			warning: "10.1.0.5 of node a", mode: v2alpha1.DetectionPrevent,
		},
		"a subnet with the node": {subnet: "10.1.0.0/24", warning: "10.1.0.5 of node a"},
		"a subnet on the LAN":    {subnet: "10.2.0.0/24", warning: "Other hosts"},
		"a subnet in a VLAN":     {subnet: "10.2.0.0/24", vlan: 7},
	} {
		t.Run(name, func(t *testing.T) {
			r := lanRequest()
			r.Subnets = []string{test.subnet}
			r.Ranges = test.ranges
			r.VLAN = test.vlan
			n, err := r.network()
			require.NoError(t, err)
			if warnings := protectHosts(n, hosts); test.warning == "" {
				require.Empty(t, warnings)
			} else {
				require.Len(t, warnings, 1)
				require.Contains(t, warnings[0], test.warning)
			}
			require.Equal(t, test.mode, n.Spec.DuplicateAddressDetection)
		})
	}
}

func TestMistypedVLAN(t *testing.T) {
	networkOf := func(namespace, subnet string, vlan int32) *network {
		r := lanRequest()
		r.Name = namespace
		r.Namespaces = []string{namespace}
		r.Subnets = []string{subnet}
		r.VLAN = vlan
		n, err := r.network()
		require.NoError(t, err)
		return n
	}
	present := []network{*networkOf("red", "10.1.0.0/24", 7)}
	check := func(n *network) error { return checkSharedVLAN(n, present, segmentsOf(nil).Between) }
	require.ErrorContains(t, check(networkOf("blue", "10.2.0.0/24", 7)), "has VLAN 7 on the same NIC")
	require.NoError(t, check(networkOf("blue", "10.2.0.0/24", 8)), "another VLAN")
	require.NoError(t, check(networkOf("blue", "10.1.0.0/24", 7)), "the same subnet")
	require.NoError(t, check(networkOf("red", "10.2.0.0/24", 7)), "the same namespace")
}

func TestStoredNetworkWithoutRangeStaysEditable(t *testing.T) {
	nodes := map[netip.Addr]string{netip.MustParseAddr("10.1.0.5"): "a"}
	s := &state{addresses: func() map[netip.Addr]string { return nodes }}
	before := &network{Spec: *specOf(t, "{subnets: [{cidr: 10.1.0.0/24}]}")}
	after := &network{Spec: *specOf(t, "{subnets: [{cidr: 10.1.0.0/24}, {cidr: 'fd00::/64'}]}")}
	require.NoError(t, s.checkRanges(before, after))
	require.ErrorContains(t, s.checkRanges(nil, after), "add a --range")
}
