// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicefit

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func parse[T any](t *testing.T, text string) (value T) {
	require.NoError(t, yaml.UnmarshalStrict([]byte("{"+text+"}"), &value), text)
	return value
}

func join(t *testing.T, parameters, network string) (config, *networkSpec) {
	spec := new(parse[networkSpec](t, network))
	c := parse[config](t, parameters)
	c.Network = "lan"
	c.Joined = Settings(spec, spec)
	return c, spec
}

func TestCheck(t *testing.T) {
	for _, c := range []struct {
		manager, parameters, network string
		topic                        Topic
		want                         string
	}{
		{"macvlan", "mtu: 1500", "mtu: 1400", Parameters, "more than the 1400 of network lan"},
		{"macvlan", "", "mtu: 9000", Link, "the MTU of the macvlan parent eth0"},
		{"ipvlan", "", "slaac: {}, device: {ipvlan: {ifName: eth0, mode: L3}}", Link, "hear no router"},
		{"sr-iov", "driver: vfio-pci", "dhcp: {}", Link, "DHCP, but the device has no interface"},
		{"dummy", "", "dhcp: {}", Addressing, "network lan uses DHCP, but a dummy interface reaches no server"},
		{"ipoib", "", "dhcp: {}", Addressing, "only on Ethernet"},
		{"netdev", "keepAddresses: true", "dhcp: {}", Addressing, "keepAddresses"},
		{"macvlan", "", "reachableFromNode: true, device: {macvlan: {ifName: eth0, mode: vepa}}",
			NodePath, "mode vepa"},
		{"sr-iov", "rdma: true", "bandwidth: {egress: 1M}", Bandwidth, "RDMA bypasses"},
		{"sr-iov", "userspace: true", "bandwidth: {ingress: 1M}", Bandwidth, "no kernel interface"},
		{"sr-iov", "rdma: true", "policy: {mode: Strict}", Policy, "remove the parameter rdma"},
	} {
		nic := v2alpha1.NICStatus{Manager: c.manager, Name: "eth0", MaxMTU: 1500}
		config, spec := join(t, c.parameters, c.network)
		refusals := Check(config, OnNIC(spec, nic)).About(c.topic)
		require.ErrorContains(t, refusals.Err(), c.want, c)
		require.NotEmpty(t, refusals[0].Cause, c)
		require.NotEmpty(t, refusals[0].Fix, c)

		config, spec = join(t, c.parameters, "")
		require.Empty(t, Check(config, OnNIC(spec, nic)), "the control of %v", c)
	}
}

func TestDoubtsAreNoRefusals(t *testing.T) {
	const routed = "subnets: [{cidr: 10.0.0.0/24, gateway: 10.0.0.1}], routes: [{to: 0.0.0.0/0%s}]"
	plain := fmt.Sprintf(routed, "")
	for _, c := range []struct{ parameters, network, want string }{
		{"", plain, "the route to 0.0.0.0/0"},
		{"", "subnets: [{cidr: 'fd00::/64', gateway: 'fd00::1'}], routes: [{to: '::/0'}]", "the route to ::/0"},
		{"", "interface: {features: {nonsense: true}}", "lacks nonsense"},
		{"", "interface: {gsoMaxSize: 99999}", "GSO"},
		{"driver: vfio-pci", "vf: {minTxRate: 100}", "vf.minTxRate"},
		{"driver: vfio-pci", "vf: {linkState: Enable}", "vf.linkState"},
		{"driver: vfio-pci", "vlan: 7, vlanProtocol: 802.1ad", "802.1ad"},
		{"clock: Read", "", "PTP hardware clock"},
		{"", "vlan: 7, vlanProtocol: 802.1Q, vf: {minTxRate: 0}", ""},
		{"", fmt.Sprintf(routed, ", preferred: true"), ""},
		{"", fmt.Sprintf(routed, ", metric: 2000"), ""},
		{"", plain + ", policyRouting: {}", ""},
		{"", plain + ", interface: {vrf: {name: blue}}", ""},
		{"cni: {plugin: macvlan}", plain, ""},
		{"driver: vfio-pci", plain, ""},
	} {
		joined, _ := join(t, c.parameters, c.network)
		require.Empty(t, Check(joined, Facts{}), c)
		require.Empty(t, NewDoubts(joined, joined), c)
		doubts := NewDoubts(config{}, joined)
		require.Equal(t, c.want == "", len(doubts) == 0, "%v: %v", c, doubts)
		require.Contains(t, fmt.Sprint(doubts), c.want)
	}
}

func TestCheckPod(t *testing.T) {
	ordinary := new(parse[corev1.Pod](t, "spec: {containers: [{name: app}]}"))
	modest := new(parse[corev1.Pod](t,
		"spec: {containers: [{name: app, securityContext: {capabilities: {drop: [ALL]}}}]}"))
	strict, _ := join(t, "", "policy: {mode: Strict}")
	require.Empty(t, CheckPod(config{}, NetRaw, ordinary))
	require.Len(t, CheckPod(config{}, NoCapability, ordinary).About(Capabilities), 1)
	require.Len(t, CheckPod(strict, NetRaw, ordinary).About(Policy), 1)
	require.Empty(t, CheckPod(strict, NoCapability, modest))
}
