// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"context"
	"os"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func (s *site) network(t *testing.T, name string) v2alpha1.CiliumNetworkDriverNetworkSpec {
	var network v2alpha1.CiliumNetworkDriverNetwork
	require.NoError(t, s.Get(t.Context(), client.ObjectKey{Name: name}, &network))
	return network.Spec
}

// add creates an object with its status. It lasts until the test ends.
func (s *site) add(t *testing.T, document string) {
	object := &unstructured.Unstructured{}
	require.NoError(t, yaml.Unmarshal([]byte(document), &object.Object))
	status := object.Object["status"]
	require.NoError(t, s.Create(t.Context(), object))
	object.Object["status"] = status
	if status != nil {
		require.NoError(t, s.Status().Update(t.Context(), object))
	}
	t.Cleanup(func() { require.NoError(t, client.IgnoreNotFound(s.Delete(context.Background(), object))) })
}

func (s *site) testSet(t *testing.T) {
	const create = "create lan --subnet 10.1.0.0/24 --subnet 2001:db8::/64 --range 2001:db8::10-2001:db8::20 --wait=false"
	s.must(t, create+" --range 10.1.0.10-10.1.0.19 --allow-mac")
	s.must(t, "create b --subnet 10.1.0.0/24 --range 10.1.0.100-10.1.0.109 -A --wait=false")
	require.False(t, s.network(t, "b").AllowChosenMAC)
	s.add(t, `{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {namespace: default, name: a,
  ownerReferences: [{apiVersion: v1, kind: Pod, name: app, uid: a, controller: true}]},
  spec: {devices: {requests: [{name: a, exactly: {deviceClassName: lan.networkdriver.cilium.io}}]}}}`)
	s.add(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverAddress,
  metadata: {name: lan.10.1.0.10, labels: {networkdriver.cilium.io/network: lan}},
  spec: {network: lan, address: 10.1.0.10, node: node1, namespace: default, request: a, device: a,
    pool: macvlan-default, claim: {name: a, uid: a}, pod: {name: app, uid: a}}}`)
	for flags, want := range map[string]string{
		"lan":                              "name what to change",
		"missing -A":                       "there is no network missing",
		"lan --namespaces red,zzz":         `namespaces "zzz" not found`,
		"lan --namespaces=":                "at least one namespace",
		"lan --range 10.2.0.1-10.2.0.9":    "is in no --subnet",
		"lan --range 10.1.0.10-10.1.0.100": "network b",
		"lan --gateway 10.1.0.10":          "pod default/app has the address",
	} {
		s.refuses(t, "set "+flags, want)
	}
	before := s.snapshot(t)
	want := s.network(t, "lan")
	require.True(t, want.AllowChosenMAC)
	require.Contains(t, s.must(t, "set lan --namespaces red --dry-run"), "cannot start again: pod default/app")
	require.Equal(t, before, s.snapshot(t))

	const ranges = " --range 10.1.0.20-10.1.0.29 --static-range 10.1.0.53"
	out := s.must(t, "set lan"+ranges)
	require.Contains(t, out, "running pods (1) keep")
	require.Contains(t, out, "10.1.0.10 (pod default/app)")
	require.NotContains(t, out, "MAC")
	want.Subnets[0].Ranges = []v2alpha1.AddressRange{{From: "10.1.0.20", To: "10.1.0.29"}}
	want.Subnets[0].StaticRanges = []v2alpha1.AddressRange{{From: "10.1.0.53", To: "10.1.0.53"}}
	require.Equal(t, want, s.network(t, "lan"))
	require.Contains(t, s.must(t, "set lan"+ranges), "has these settings already")

	s.must(t, "set lan --namespaces red --gateway 10.1.0.1")
	require.Len(t, s.network(t, "lan").Routes, 1)
	require.NotRegexp(t, "Created|Updated", s.must(t, create+ranges+" --namespaces red --gateway 10.1.0.1"))
	s.refuses(t, create+ranges, "kubectl ndev set lan")
	s.must(t, "set lan --gateway= --allow-mac=false")
	require.Empty(t, s.network(t, "lan").Routes)
	require.Nil(t, s.network(t, "lan").PolicyRouting)
	s.refuses(t, create+ranges+" --namespaces red --allow-mac", "--allow-mac=false")

	s.apply(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork,
  metadata: {name: b, annotations: {meta.helm.sh/release-name: a}}}`)
	s.refuses(t, "set b --namespaces red", "Helm manages Network b")

	s.apply(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork,
  metadata: {name: c, labels: {networkdriver.cilium.io/live-nad: "true"}}, spec: {namespaceSelector: {}}}`)
	s.refuses(t, "set c --namespaces red --allow-mac", "NetworkAttachmentDefinition manages Network c")
	s.must(t, "set c --allow-mac")
	require.True(t, s.network(t, "c").AllowChosenMAC)
	s.apply(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork,
  metadata: {name: nad-0123456789abcdef, labels: {networkdriver.cilium.io/live-nad: "true"}}, spec: {namespaceSelector: {}}}`)
	s.refuses(t, "set nad-0123456789abcdef --allow-mac", "NetworkAttachmentDefinition manages")
}

func (s *site) testTeams(t *testing.T) {
	const other = "create b --macvlan eth0 --namespaces red --wait=false --vlan "
	s.must(t, "create a --macvlan eth0 --vlan 7 --subnet 10.1.0.0/24 --range 10.1.0.10-10.1.0.19 --wait=false")
	s.refuses(t, other+"7 --subnet 10.2.0.0/24", "the network a has VLAN 7 on the same NIC")
	for _, flags := range []string{"8 --subnet 10.2.0.0/24", "7 --dhcp", "7 --subnet 10.1.0.0/24 --range 10.1.0.20-10.1.0.29"} {
		s.must(t, other+flags+" --dry-run=server")
	}

	s.must(t, other+"8 --subnet 203.0.113.7/32 --gateway 198.51.100.1 --allow-infrastructure")
	require.Equal(t, "198.51.100.1", s.network(t, "b").Subnets[0].Gateway)
	require.True(t, s.network(t, "b").AllowInfrastructure)
	s.must(t, "set b --gateway 198.51.100.2 --allow-infrastructure=false")
	require.Equal(t, "198.51.100.2", s.network(t, "b").Subnets[0].Gateway)
	require.False(t, s.network(t, "b").AllowInfrastructure)

	s.must(t, "set b --multicast --bandwidth 100M --reachable-from-node")
	s.must(t, "set b --slaac")
	require.Contains(t, s.network(t, "b").Routes, v2alpha1.NetworkRoute{To: "ff00::/8"})
	require.Regexp(t, `(?s)Addresses: +SLAAC, 203.*Bandwidth: +egress=100M,ingress=100M\nFrom the node: `, s.must(t, "describe b"))
	s.refuses(t, "set b --bandwidth 100Mbit", "not a rate in bits per second such as 100M")
	s.refuses(t, "set b --bandwidth 100m", "must be 1k to 1P")
	s.refuses(t, "set b --bandwidth 1G,egress=1M", "second limit")
	s.must(t, "set b --slaac=false --reachable-from-node=false --bandwidth ingress=1G")
	require.Equal(t, "ingress=1G", s.network(t, "b").Bandwidth.String())
	s.must(t, "set b --bandwidth=")
	require.NotRegexp(t, "SLAAC|Bandwidth|From the node", s.must(t, "describe b"))
}

func (s *site) testSetSplits(t *testing.T) {
	s.must(t, "create lan --subnet 10.1.0.0/28 --range 10.1.0.10-10.1.0.12 --gateway 10.1.0.1 --wait=false")
	require.NoError(t, s.Patch(t.Context(), &v2alpha1.CiliumNetworkDriverNetwork{ObjectMeta: metav1.ObjectMeta{Name: "lan"}},
		client.RawPatch(kubetypes.MergePatchType, []byte(`{"spec": {"addressReuse": {"mode": "PodName"}}}`))))
	require.Regexp(t, `Address reuse: +by pod name`, s.must(t, "describe lan"))
	s.must(t, "create other --subnet 10.1.0.0/28 --vlan 9 --wait=false")
	require.NotContains(t, s.must(t, "set lan --vlan 7 --mtu 1400 --dry-run"), "pod", "no pod runs yet")
	s.add(t, `{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {namespace: default, name: a,
  ownerReferences: [{apiVersion: v1, kind: Pod, name: app, uid: a, controller: true}]},
  spec: {devices: {requests: [{name: a, exactly: {deviceClassName: lan.networkdriver.cilium.io}}]}}}`)
	for host, state := range map[string]string{"11": "", "12": `state: Released, releasedAt: "2030-01-01T00:00:00Z",
  reservation: {claim: a, request: a, ordinal: 0},`} {
		s.add(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverAddress,
  metadata: {name: lan.10.1.0.`+host+`, labels: {networkdriver.cilium.io/network: lan}},
  spec: {`+state+` network: lan, address: 10.1.0.`+host+`, node: node1, namespace: default, request: a, device: a,
    pool: macvlan-default, claim: {name: a, uid: a}, pod: {name: app, uid: a}}}`)
	}
	s.refuses(t, "set lan --vlan 9", "network other has addresses")
	s.refuses(t, "set lan --subnet 10.2.0.0/24", "ranges of 10.1.0.0/28 would be lost")
	s.refuses(t, "set lan --subnet 10.2.0.0/24 --range=", "would lose its gateway")
	s.add(t, `{apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {name: lan}, spec: {nodeName: node1,
  driver: networkdriver.cilium.io, pool: {name: node1/lan, generation: 1, resourceSliceCount: 1}, devices: [{name: a,
  attributes: {deviceManager: {string: macvlan}, mtu: {int: 1500}, `+new(s.network(t, "lan")).Wish().Attribute+`: {string: "true"}}}]}}`)
	s.refuses(t, "set lan --mtu 9000", "has the MTU 1500")
	require.Regexp(t, `outside the new subnets.*10.1.0.11 \(pod default/app\)`,
		s.must(t, "set lan --subnet 10.2.0.0/24 --range= --gateway 10.2.0.1 --dry-run"))
	want := s.network(t, "lan")
	out := s.must(t, "set lan --subnet 10.1.0.0/24 --vlan 7 --mtu 1400")
	for _, warning := range []string{"smaller subnet.*10.1.0.11", "former VLAN.*pod default/app", "former MTU.*pod default/app"} {
		require.Regexp(t, warning, out)
	}
	require.NotContains(t, out, "10.1.0.12")
	require.Equal(t, 1, strings.Count(out, "former VLAN and the former MTU"))
	require.NotContains(t, out, "Its running pods")
	limited := s.must(t, "set lan --bandwidth 10M --dry-run")
	require.Contains(t, limited, "need no restart for the new bandwidth limit")
	require.NotContains(t, limited, "recreate")
	want.Subnets[0].CIDR = "10.1.0.0/24"
	want.Vlan = 7
	want.MTU = 1400
	require.Equal(t, want, s.network(t, "lan"))
	require.Regexp(t, `MTU: +1400`, s.must(t, "describe lan"))

	require.NoError(t, s.DeleteAllOf(t.Context(), &resourceapi.ResourceClaim{}, client.InNamespace("default")))
	require.NotContains(t, s.must(t, "delete lan"), "Address")
	out = s.must(t, "delete lan --free-addresses")
	require.Contains(t, out, "Deleted Address lan.10.1.0.12")
	require.NotContains(t, out, "10.1.0.11", "only its node's agent releases an address in use")
	require.NoError(t, s.DeleteAllOf(t.Context(), &v2alpha1.CiliumNetworkDriverAddress{}))
}

func (s *site) testSetBesideConflict(t *testing.T) {
	s.must(t, "create lan --subnet 10.1.0.0/24 --range 10.1.0.10-10.1.0.19 --gateway 10.1.0.1 --wait=false")
	s.apply(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: newer},
  spec: {namespaceSelector: {}, pools: [macvlan-default], subnets: [{cidr: 10.1.0.0/24}]}}`)
	s.must(t, "set lan --keep-on-eth0=")
	s.must(t, "set lan --range 10.1.0.10-10.1.0.15 --gateway 10.1.0.1")
	s.refuses(t, "set lan --range 10.1.0.10-10.1.0.29", "network newer has addresses")
	s.refuses(t, "set lan --gateway 10.1.0.150", "network newer has addresses")
	s.must(t, "set lan --gateway=")
}

func (s *site) testMACWarnings(t *testing.T) {
	const ofNeighbor = "on both networks"
	s.apply(t, nodeConfigOf("node1", ownSpec))
	s.must(t, createLAN+" --allow-mac")
	for flags, warns := range map[string]bool{"": true, "--sriov eth0": true, "--vlan 7": false, "--macvlan eth1": false} {
		out := s.must(t, "create red -n red --wait=false "+flags)
		require.Equal(t, warns, strings.Contains(out, ofNeighbor), flags)
		s.must(t, "delete red")
	}
}

func (s *site) testOpenPool(t *testing.T) {
	s.apply(t, clusterConfigOf("name: own", "", strings.Replace(ownSpec, ", parentIfNames: [eth1]", "", 1)))
	s.awaitConfigs(t)
	for _, line := range []string{createLAN, "create lan --dhcp", createLAN + " -l rack=1"} {
		require.Contains(t, s.refuses(t, line, "undone"), "narrow that pool's filter")
	}
	require.Contains(t, s.must(t, "create b --pool own --wait=false"), "Warning: The pool own")
	s.apply(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: any},
  spec: {namespaceSelector: {}}}`)
	require.Contains(t, s.must(t, createStorage+" --wait=false"), "The network any lists no pools")
}

// awaitConfigs waits until the operator has applied a ClusterConfig to both nodes.
func (s *site) awaitConfigs(t *testing.T) {
	eventually(t, func(c *assert.CollectT) {
		var configs v2alpha1.CiliumNetworkDriverNodeConfigList
		require.NoError(c, s.List(t.Context(), &configs))
		require.Len(c, configs.Items, 2)
	})
}

func (s *site) testOtherHosts(t *testing.T) {
	s.add(t, `{apiVersion: v1, kind: Node, metadata: {name: node1},
  status: {addresses: [{type: InternalIP, address: 10.88.0.11}]}}`)
	for flags, isRisky := range map[string]bool{
		"--sriov ens1f0 --subnet 10.89.0.0/24":                false,
		"--subnet 10.88.0.0/30":                               true,
		"--subnet 10.88.0.0/24 --range 10.88.0.10-10.88.0.19": true,
		"--subnet 10.88.0.0/24 --range 10.88.0.20-10.88.0.29": false,
	} {
		out := s.must(t, "create lan --wait=false "+flags)
		require.Equal(t, isRisky, strings.Contains(out, "Warning: "), flags)
		require.Equal(t, isRisky && strings.Contains(flags, "--range"),
			s.network(t, "lan").DuplicateAddressDetection == v2alpha1.DetectionPrevent, flags)
		s.must(t, "delete lan")
	}

	const refusal = "10.88.0.0/24 contains 10.88.0.11 of node1, so pods could take the addresses of that LAN's hosts; " +
		"add a --range"
	s.refuses(t, "create lan --wait=false --subnet 10.88.0.0/24", refusal)
	s.refuses(t, "create lan --wait=false --sriov ens1f0 --subnet 10.88.0.0/24", refusal)
	s.must(t, "create lan --wait=false --subnet 10.88.0.0/30")
	s.refuses(t, "set lan --subnet 10.88.0.0/24", refusal)
	s.must(t, "set lan --subnet 10.88.0.0/24 --range 10.88.0.20-10.88.0.29")
	s.must(t, "delete lan")
}

// testOutdatedCRDs replaces the CRDs with those of release 0.10.0.
func (s *site) testOutdatedCRDs(t *testing.T) {
	crd, err := os.ReadFile("../../api/released/v0.10.0/cilium.io_" + v2alpha1.NetworkResource + ".yaml")
	require.NoError(t, err)
	s.apply(t, string(crd))
	eventually(t, func(c *assert.CollectT) {
		_, err := runNdev(t.Context(), s.kubeconfig, createLAN+" --dry-run=server")
		require.ErrorContains(c, err, "upgrade the driver")
	})
	s.refuses(t, createStorage+" -l rack=1", "upgrade the driver")
}
