// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ndev

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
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
	if object.Object["status"] = status; status != nil {
		require.NoError(t, s.Status().Update(t.Context(), object))
	}
	t.Cleanup(func() { require.NoError(t, s.Delete(context.Background(), object)) })
}

// joins adds a node, and returns its spec once that has the pools.
func (s *site) joins(t *testing.T, node, labels string, pools ...string) v2alpha1.CiliumNetworkDriverNodeConfigSpec {
	s.add(t, fmt.Sprintf(`{apiVersion: cilium.io/v2, kind: CiliumNode, metadata: {name: %s, labels: {%s}}}`, node, labels))
	var config v2alpha1.CiliumNetworkDriverNodeConfig
	eventually(t, func(c *assert.CollectT) {
		require.NoError(c, s.Get(t.Context(), client.ObjectKey{Name: node}, &config))
	})
	var names []string
	for _, pool := range config.Spec.Pools {
		names = append(names, pool.PoolName)
	}
	require.ElementsMatch(t, pools, names)
	return config.Spec
}

func (s *site) testNodeGroups(t *testing.T) {
	s.must(t, "create lan --dhcp --dhcp")
	before := s.snapshot(t)
	require.Contains(t, s.must(t, createStorage+" -l rack=1"), "ready on 1 of 1 nodes")
	require.NotRegexp(t, "Created|Updated", s.must(t, createStorage+" -l rack=1"))
	var other v2alpha1.CiliumNetworkDriverNodeConfig
	require.NoError(t, s.Get(t.Context(), client.ObjectKey{Name: "node2"}, &other))
	require.EqualValues(t, 1, other.Generation, "a node outside the group is not written")
	s.refuses(t, "create b --sriov ens1f0 --vfs 2 -l !gpu", "omit --vfs to share them")
	s.refuses(t, "create b --sriov ens1f0 --pool other", "would clash")

	// This selector matches every present node.
	s.must(t, "create iot --vlan 30 --dhcp -l rack")
	s.must(t, "create b --sriov ens1f0 --vlan 200 -l rack==1")
	s.must(t, "delete storage")
	plain := s.joins(t, "plain", "", "macvlan-default")
	require.Nil(t, plain.DeviceManagerConfigs.SRIOV)
	require.Empty(t, plain.Pools[0].Attributes)
	labelled := s.joins(t, "labelled", `rack: "1"`, "macvlan-default", "sriov-ens1f0")
	require.EqualValues(t, 4, labelled.DeviceManagerConfigs.SRIOV.Ifaces[0].VfCount, "b has inherited the VFs")
	require.Contains(t, labelled.Pools[0].Attributes, "network_iot")
	require.Equal(t, v2alpha1.ClaimsNetworkOnly, labelled.Pools[0].Claims)
	s.must(t, "delete b")
	s.must(t, "delete iot")
	require.Equal(t, before, s.snapshot(t))

	s.must(t, "create iot --vlan 30 --dhcp -l rack --wait=false")
	s.must(t, "delete lan")
	require.NotRegexp(t, "Created|Updated", s.must(t, "create iot --vlan 30 --dhcp -l rack"))
	s.must(t, "delete iot")
	require.Empty(t, s.snapshot(t))

	s.must(t, "create plain --nic ens2f0 --wait=false")
	s.refuses(t, "create fast --nic ens2f0 --dpdk", "set allowVFIO: true")
	s.must(t, "delete plain")
	require.Contains(t, s.must(t, "create fast --nic ens2f0 --pool p --dpdk --wait=false -o yaml"), "allowVFIO: true")
	require.True(t, s.selects(t, "fast", "pool", "p", "deviceManager", "netdev", "allowVFIO", "true"))
	require.True(t, s.selects(t, "fast", "pool", "p", "deviceManager", "sr-iov"))
	require.False(t, s.selects(t, "fast", "pool", "p", "deviceManager", "netdev"))
	s.must(t, "delete fast")
	require.Empty(t, s.snapshot(t))
}

// testGroupsOfOthers deletes networks on which a wider network and a user's group depend.
func (s *site) testGroupsOfOthers(t *testing.T) {
	s.must(t, "create lan --dhcp --wait=false")
	require.Contains(t, s.must(t, "create red --dhcp -n red --allow-mac --wait=false"), "--allow-mac=false on both networks")
	s.must(t, createStorage+" -l rack=1 --wait=false")
	require.Contains(t, s.must(t, "create b --sriov ens1f0 --vlan 200 --dry-run=server -o yaml"), "unmanaged: true")
	s.must(t, "create b --sriov ens1f0 --vlan 200 --wait=false")
	s.apply(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverClusterConfig, metadata: {name: all-nodes},
  spec: {spec: {pools: [{name: sriov-ens1f0, claims: None}]}, nodeGroups: [{name: own, nodeSelector: {},
  patch: {deviceManagerConfigs: {macvlan: {parents: [{ifName: eth1}]}}}}]}}`)
	for _, network := range []string{"storage", "lan", "red"} {
		s.must(t, "delete "+network)
	}
	eventually(t, func(c *assert.CollectT) {
		var config v2alpha1.CiliumNetworkDriverNodeConfig
		require.NoError(c, s.Get(t.Context(), client.ObjectKey{Name: "node1"}, &config))
		require.Len(c, config.Spec.Pools, 1)
		require.Equal(c, v2alpha1.ClaimsNone, config.Spec.Pools[0].Claims)
		require.EqualValues(c, 4, config.Spec.DeviceManagerConfigs.SRIOV.Ifaces[0].VfCount)
		require.True(c, config.Spec.DeviceManagerConfigs.Macvlan.Enabled)
	})
	s.must(t, "delete b")
	require.NotContains(t, s.snapshot(t)["ClusterConfig/all-nodes"], "name: sriov-ens1f0")
}

func (s *site) testSelectorFirst(t *testing.T) {
	s.must(t, createStorage+" -l rack")
	s.must(t, "create lan --dhcp")
	s.joins(t, "plain", "", "macvlan-default")
	s.joins(t, "labelled", `rack: "3"`, "macvlan-default", "sriov-ens1f0")
	s.must(t, "delete storage")
	s.must(t, "delete lan")
	require.Empty(t, s.snapshot(t))
}

func (s *site) testSet(t *testing.T) {
	const create = "create lan --subnet 10.1.0.0/24 --subnet 2001:db8::/64 --range 2001:db8::10-2001:db8::20 --wait=false"
	s.must(t, create+" --range 10.1.0.10-10.1.0.19 --allow-mac")
	s.must(t, "create b --subnet 10.1.0.0/24 --range 10.1.0.100-10.1.0.109 -A --wait=false")
	require.False(t, s.network(t, "b").AllowChosenMAC)
	s.add(t, `{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {namespace: default, name: a,
  ownerReferences: [{apiVersion: v1, kind: Pod, name: app, uid: a, controller: true}]},
  spec: {devices: {requests: [{name: a, exactly: {deviceClassName: lan.networkdriver.cilium.io}}]}}}`)
	s.add(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverAddress, metadata: {name: lan.10.1.0.10},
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
	before, want := s.snapshot(t), s.network(t, "lan")
	require.True(t, want.AllowChosenMAC)
	require.Contains(t, s.must(t, "set lan --namespaces red --dry-run"), "cannot start again: pod default/app")
	require.Contains(t, s.must(t, "set lan --namespaces red --dry-run"), "Would delete ResourceClaimTemplate default/lan")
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
	require.NotContains(t, s.snapshot(t), "ResourceClaimTemplate/default/lan")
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

// testPoolsInGroups checks that create and delete leave the pools of node groups their devices.
func (s *site) testPoolsInGroups(t *testing.T) {
	s.must(t, createStorage+" --wait=false")
	s.must(t, "create raw --nic eth1 -l rack=1 --wait=false")
	s.refuses(t, "create b --macvlan eth1 --wait=false", "gives eth1 to pods as a physical NIC")
	s.must(t, "create b --macvlan eth1 -l rack=2 --dry-run=server")
	s.must(t, "delete raw")

	s.apply(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverClusterConfig, metadata: {name: all-nodes},
  spec: {nodeGroups: [{name: own, nodeSelector: {matchLabels: {rack: "2"}},
  patch: {pools: [{name: own, filter: {pfNames: [ens2f0]}}, {name: by-driver, filter: {drivers: [iavf]}}]}}]}}`)
	before := s.snapshot(t)
	s.must(t, "create elsewhere --sriov ens2f0 --vfs 2 -l rack=1 --wait=false")
	s.must(t, "delete elsewhere")
	require.Equal(t, before, s.snapshot(t), "the user's group is for other nodes")
	s.must(t, createLAN+" -l rack=2 --wait=false")
	require.Contains(t, s.must(t, "delete storage"), "It still has the device manager sr-iov")
	left := s.snapshot(t)["ClusterConfig/all-nodes"]
	require.Contains(t, left, "vfCount: 4", "the pool by-driver can have those VFs")
	require.NotContains(t, left, "sriov-ens1f0")
}

// testManagerOfGroup checks that delete keeps a device manager that a user's node group names.
func (s *site) testManagerOfGroup(patch string) func(*testing.T) {
	return func(t *testing.T) {
		s.must(t, createStorage+" --wait=false")
		s.apply(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverClusterConfig, metadata: {name: all-nodes},
  spec: {nodeGroups: [{name: own, nodeSelector: {matchLabels: {rack: "2"}}, patch: `+patch+`}]}}`)
		s.must(t, createLAN+" -l rack=2 --wait=false")
		s.must(t, "delete storage")
		require.Regexp(t, `sriov:\s+enabled: true`, s.snapshot(t)["ClusterConfig/all-nodes"])
	}
}

// testVFsOfKeptPool deletes a network whose node group has the VFs of a pool that stays.
func (s *site) testVFsOfKeptPool(t *testing.T) {
	s.must(t, "create a --sriov ens1f0 --wait=false")
	s.must(t, createStorage+" -l rack=1 --wait=false")
	s.must(t, "delete a")
	s.apply(t, `{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, metadata: {name: own},
  spec: {namespaceSelector: {}, pools: [sriov-ens1f0]}}`)
	require.Contains(t, s.must(t, "delete storage"), "Kept the pool sriov-ens1f0")
	require.Contains(t, s.snapshot(t)["ClusterConfig/all-nodes"], "vfCount: 4")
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
	for _, line := range []string{createLAN, "create lan --dhcp", createLAN + " -l rack=1"} {
		s.refuses(t, line, "narrow that pool's filter with deviceManagers and parentIfNames")
	}
	s.must(t, "create a --macvlan eth1 --wait=false")
	require.Contains(t, s.must(t, "create b --pool own --wait=false"), "Warning: The pool own")
	require.True(t, s.selects(t, "b", "pool", "own", "deviceManager", "macvlan", "ifName", "macvlan-default"))
	require.False(t, s.selects(t, "b", "pool", "own", "deviceManager", "macvlan", "ifName", "macvlan-eth1"))
	s.must(t, "delete b")

	s.apply(t, clusterConfigOf("name: own", "",
		strings.Replace(ownSpec, ", parentIfNames: [eth1]}", "}, claims: NetworkOnly", 1)))
	s.refuses(t, createLAN, "to the pods of the network a")
	s.must(t, "delete a")
	s.must(t, createLAN+" --dry-run=server")
	s.apply(t, `{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: tagged},
  spec: {config: [{opaque: {driver: networkdriver.cilium.io, parameters: {vlan: 7}}}]}}`)
	s.refuses(t, createLAN, "such as tagged")
	s.apply(t, clusterConfigOf("name: own", "", ownSpec), `{apiVersion: cilium.io/v2alpha1,
  kind: CiliumNetworkDriverNetwork, metadata: {name: any}, spec: {namespaceSelector: {}}}`)
	require.Contains(t, s.must(t, createLAN+" --wait=false"), "The network any lists no pools")
}

func (s *site) testPoolOfOthers(t *testing.T) {
	class := func(condition string) string {
		return `{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: own},
  spec: {selectors: [{cel: {expression: 'device.attributes["networkdriver.cilium.io"].` + condition + `'}}]}}`
	}
	s.add(t, `{apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: {name: lan}, spec: {nodeName: node1,
  driver: networkdriver.cilium.io, pool: {name: node1/macvlan-eth0, generation: 1, resourceSliceCount: 1},
  devices: [{name: a, attributes: {kernelIfName: {string: eth0}}}]}}`)
	for user, isKept := range map[string]bool{
		class(`pool == "macvlan-eth0"`): true, class(`kernelIfName == "eth0"`): true, class(`kernelIfName == "eth1"`): false,
		`{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {namespace: red, name: a},
  spec: {devices: {requests: [{name: a, exactly: {deviceClassName: own}}]}}, status: {allocation: {devices:
  {results: [{request: a, driver: networkdriver.cilium.io, pool: node1/macvlan-eth0, device: a}]}}}}`: true,
	} {
		s.scenario(t, fmt.Sprint("kept=", isKept), func(t *testing.T) {
			s.must(t, createLAN)
			s.add(t, user)
			s.must(t, "delete lan")
			require.Equal(t, isKept, strings.Contains(s.snapshot(t)["ClusterConfig/all-nodes"], "name: macvlan-eth0"), user)
		})
	}
}

func (s *site) testOtherHosts(t *testing.T) {
	s.add(t, `{apiVersion: v1, kind: Node, metadata: {name: node1},
  status: {addresses: [{type: InternalIP, address: 10.88.0.11}]}}`)
	for flags, isRisky := range map[string]bool{
		"--sriov ens1f0 --subnet 10.88.0.0/24":                true,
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
}

// testOutdatedCRDs replaces the CRDs with some that would drop fields.
func (s *site) testOutdatedCRDs(t *testing.T) {
	for _, plural := range []string{v2alpha1.ClusterConfigResource, v2alpha1.NetworkResource} {
		crd, err := os.ReadFile("../../api/released/v0.5.0/cilium.io_" + plural + ".yaml")
		require.NoError(t, err)
		s.apply(t, string(crd))
	}
	eventually(t, func(c *assert.CollectT) {
		_, err := runNdev(t.Context(), s.kubeconfig, createLAN+" --allow-mac --dry-run=server")
		require.ErrorContains(c, err, "upgrade the driver")
	})
	s.refuses(t, createStorage+" -l rack=1", "upgrade the driver")
}
