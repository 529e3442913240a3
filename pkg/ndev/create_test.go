// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ndev

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/dynamic-resource-allocation/cel"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

const (
	createLAN     = "create lan --macvlan eth0 --dhcp"
	createStorage = "create storage --sriov ens1f0 --vfs 4 --vlan 100 --subnet 10.1.0.0/24"
	// ownSpec is a user's config, with a macvlan parent of its own.
	ownSpec = `{deviceManagerConfigs: {macvlan: {enabled: true, parents: [{ifName: eth1}]}},
  pools: [{name: own, filter: {deviceManagers: [macvlan], parentIfNames: [eth1]}}]}`
)

func nodeConfigOf(node, spec string) string {
	return fmt.Sprintf(`{apiVersion: cilium.io/v2alpha1, kind: %s, metadata: {name: %s}, spec: %s}`,
		v2alpha1.NodeConfigKind, node, spec)
}

func clusterConfigOf(metadata, nodeLabels, spec string) string {
	return fmt.Sprintf(`{apiVersion: cilium.io/v2alpha1, kind: %s, metadata: {%s},
  spec: {nodeSelector: {matchLabels: {%s}}, spec: %s}}`, v2alpha1.ClusterConfigKind, metadata, nodeLabels, spec)
}

func TestCreateWithoutCluster(t *testing.T) {
	for name, line := range map[string]string{
		"create-lan.yaml": createLAN,
		"create-storage.yaml": createStorage + " --subnet 2001:db8::1/64 --range 10.1.0.10-10.1.0.99 --gateway 10.1.0.1" +
			" --gateway fe80::1 --mtu 9000 -l rack=7 --namespaces red,blue",
	} {
		out, err := runNdev(t.Context(), os.DevNull, line+" --dry-run=client -o yaml")
		require.NoError(t, err)
		requireGolden(t, name, out)
	}
}

func TestCreateRefusesBadInput(t *testing.T) {
	for line, want := range map[string]string{
		"--macvlan eth0":                                   "needs one name",
		"lan --macvlan --dhcp":                             "is not the name of an interface",
		"lan --multicast":                                  "add --dhcp or --subnet",
		"lan --dhcp --keep-on-eth0 10.0.0.9-10.0.0.1":      "write 10.0.0.1-10.0.0.9",
		"lan --publish-pfs":                                "applies only to --sriov",
		"lan --sriov eth0 --driver vfio-pci":               "use --dpdk",
		"lan --sriov ens1f0,ens2f0":                        "takes one interface",
		"lan --policy-routed":                              "--policy-routed applies only to --sriov and --nic",
		"lan --dpdk":                                       "--dpdk applies only to --sriov",
		"lan --rdma":                                       "--rdma applies only to --sriov and --nic",
		"lan --sriov eth0 --dpdk --dhcp":                   "without a kernel interface",
		"lan --bridge default":                             "only macvlan and ipvlan",
		"lan --dhcp --static-range 10.0.0.1-10.0.0.9":      "reserve any fixed address on that server",
		"lan --macvlan eth0 --sriov eth0":                  "name the nodes' interface with one of",
		"LAN --macvlan eth0":                               "is not the name of a network",
		"default --macvlan eth0":                           "choose one with --interface",
		"lan --macvlan eth0 --interface eth0":              "--interface",
		"lan --macvlan=":                                   "must be an interface name",
		"lan --macvlan a/b":                                "must be an interface name",
		"lan --sriov eth0#1":                               "is not the name of an interface",
		"lan --macvlan eth0 --vfs 2":                       "--vfs applies only to --sriov",
		"lan --sriov eth0 --vfs -2":                        "vfCount",
		"lan --nic eth1 --vlan 7":                          "set it on the switch port",
		"lan --macvlan eth0 --vlan 5000":                   "must be 0 to 4094",
		"lan --macvlan eth0 --mtu 10":                      "must be 68 to",
		"lan --macvlan eth0 --subnet 10.0.0.0":             "--subnet",
		"lan --macvlan eth0 --subnet 10.0.0.0/24 --dhcp":   "dhcp",
		"lan --macvlan eth0 --dhcp --gateway 10.0.0.1":     "is in no --subnet",
		"lan --macvlan eth0 --subnet 10.0.0.0/8 --range 1": "--range",
		"lan --macvlan eth0 -l rack>1":                     "cannot compare numbers",
		"lan --macvlan eth0 -l (":                          "--selector",
		"lan --macvlan eth0 --namespaces A":                "is not the name of a namespace",
		"lan --macvlan eth0 --pool A":                      "must be a DNS subdomain",
		"lan --macvlan eth0 -o nothing":                    "--output",
	} {
		out, err := runNdev(t.Context(), os.DevNull, "create --dry-run "+line)
		assert.ErrorContains(t, err, want, line)
		assert.Empty(t, out, line)
	}
}

// warningsOf returns the output and the warnings of a command that needs no cluster.
func warningsOf(t *testing.T, line string) (objects, warnings string) {
	streams, _, out, errOut := genericiooptions.NewTestIOStreams()
	cmd := Command(streams)
	cmd.SetArgs(strings.Fields(line + " --dry-run --kubeconfig " + os.DevNull))
	require.NoError(t, cmd.ExecuteContext(t.Context()), line)
	return out.String(), errOut.String()
}

func TestCreateRefusesRepeatedFlags(t *testing.T) {
	for first, last := range map[string]string{
		"--macvlan eth0": "--macvlan eth1", "-l a=1": "-l b=1", "-n home": "-n media", "--timeout 1m": "--timeout 5m",
	} {
		want, _ := warningsOf(t, "create lan "+last)
		got, _ := warningsOf(t, "create lan "+last+" "+last)
		require.Equal(t, want, got)
		cmd := Command(genericiooptions.NewTestIOStreamsDiscard())
		cmd.SetArgs(strings.Fields("create lan " + first + " " + last + " --dry-run --kubeconfig " + os.DevNull))
		require.ErrorContains(t, cmd.ExecuteContext(t.Context()), "give it only once")
	}
}

func TestCreateAllowsChosenMACOnlyIfAsked(t *testing.T) {
	for flags, allows := range map[string]bool{"-n red": false, "-n red --allow-mac": true} {
		out, warnings := warningsOf(t, "create lan "+flags)
		assert.Equal(t, allows, strings.Contains(out, "allowChosenMAC"), flags)
		assert.NotContains(t, warnings, "Warning", flags)
	}
}

func TestCreateAdmitsTheCurrentNamespace(t *testing.T) {
	for _, line := range []string{"-n home create lan", "create lan --namespace home -n home"} {
		out, err := runNdev(t.Context(), os.DevNull, line+" --dry-run -o yaml")
		require.NoError(t, err)
		require.Contains(t, out, "namespace: home")
	}
}

func TestHelpListsConnectionFlagsSeparately(t *testing.T) {
	for _, line := range []string{"--help", "create --help"} {
		out, err := runNdev(t.Context(), os.DevNull, line)
		require.NoError(t, err)
		require.Contains(t, out, "--namespace ")
		require.Contains(t, out, "kubectl ndev options")
		require.NotContains(t, out, "--certificate-authority")
	}
	out, err := runNdev(t.Context(), os.DevNull, "options")
	require.NoError(t, err)
	require.Contains(t, out, "--certificate-authority")
}

// TestAPICreate uses the real operator, and a model of the agents.
func TestAPICreate(t *testing.T) {
	t.Parallel()
	s := startSite(t, "")
	s.startOperator(t)
	s.startAgents(t)
	for name, test := range map[string]struct{ configs, want []string }{
		"NoConfig":   {nil, []string{"ClusterConfig/all-nodes"}},
		"NodeConfig": {[]string{nodeConfigOf("node1", ownSpec)}, []string{"NodeConfig/node1", "NodeConfig/node2"}},
		"ClusterConfig": {
			[]string{clusterConfigOf("name: own, annotations: {a: b}", "", ownSpec)}, []string{"ClusterConfig/own"},
		},
		"EmptyConfigs": {
			[]string{clusterConfigOf("name: own", `rack: "1"`, "{}"), nodeConfigOf("node2", "{}")},
			[]string{"ClusterConfig/own", "NodeConfig/node2"},
		},
	} {
		s.scenario(t, name, func(t *testing.T) {
			s.apply(t, test.configs...)
			s.testTwoNetworks(t, test.want)
		})
	}
	s.scenario(t, "QuickStart", s.testQuickStart)
	s.scenario(t, "SharedPool", s.testSharedPool)
	s.scenario(t, "UsersPool", s.testUsersPool)
	s.scenario(t, "UsersAdditions", s.testUsersAdditions)
	s.scenario(t, "LANRoutes", s.testLANRoutes)
	s.scenario(t, "Selectors", s.testSelectors)
	s.scenario(t, "NodeGroups", s.testNodeGroups)
	s.scenario(t, "GroupsOfOthers", s.testGroupsOfOthers)
	s.scenario(t, "SelectorFirst", s.testSelectorFirst)
	s.scenario(t, "Set", s.testSet)
	s.scenario(t, "SetBesideConflict", s.testSetBesideConflict)
	s.scenario(t, "PoolsInGroups", s.testPoolsInGroups)
	s.scenario(t, "ManagerInFilterOfGroup",
		s.testManagerOfGroup(`{pools: [{name: own, filter: {deviceManagers: [sr-iov], pfNames: [ens2f0]}}]}`))
	s.scenario(t, "ManagerInSectionOfGroup",
		s.testManagerOfGroup(`{deviceManagerConfigs: {sriov: {ifaces: [{ifName: ens2f0, vfCount: 2}]}}}`))
	s.scenario(t, "VFsOfKeptPool", s.testVFsOfKeptPool)
	s.scenario(t, "MACWarnings", s.testMACWarnings)
	s.scenario(t, "OpenPool", s.testOpenPool)
	s.scenario(t, "PoolOfOthers", s.testPoolOfOthers)
	s.scenario(t, "OtherHosts", s.testOtherHosts)
	s.scenario(t, "Resets", s.testResets)
	s.scenario(t, "GitOps", s.testGitOps)
	s.scenario(t, "NetworksInFiles", s.testNetworksInFiles)
	s.scenario(t, "InterruptedDelete", s.testInterruptedDelete)
	s.scenario(t, "Finalizer", s.testFinalizer)
	s.scenario(t, "Refusals", s.testRefusals)
	s.scenario(t, "IPvlan", s.testIPvlan)
	s.scenario(t, "GPUNodes", s.testGPUNodes)
	s.scenario(t, "WrongNIC", s.testWrongNIC)
	s.scenario(t, "VLANsBesideCilium", s.testVLANsBesideCilium)
	s.scenario(t, "InUse", s.testInUse)
	s.scenario(t, "RefusedPod", s.testRefusedPod)
	s.scenario(t, "Concurrent", s.testConcurrent)
}

func (s *site) configs(t *testing.T) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.snapshot(t))), func(key string) bool {
		return !strings.Contains(key, "Config/")
	})
}

func (s *site) testTwoNetworks(t *testing.T, configs []string) {
	before := s.snapshot(t)
	out := s.must(t, createLAN)
	require.Contains(t, out, "node2: ready: eth0 is in the pool macvlan-eth0\n")
	require.Contains(t, out, "ready on 2 of 2 nodes")
	require.NotContains(t, out, "waiting")
	require.Contains(t, out, "networkdriver.cilium.io/lan: 1\n")
	require.Contains(t, s.must(t, createStorage), "node2: ready: ens1f0 has 4 VFs, which all its networks share\n")
	require.Equal(t, configs, s.configs(t))

	both := s.snapshot(t)
	require.NotRegexp(t, "Created|Updated", s.must(t, createLAN)+s.must(t, createStorage))
	require.Equal(t, both, s.snapshot(t), "a second run changes nothing")
	require.Contains(t, s.must(t, "delete lan --dry-run"), "Would delete DeviceClass")
	require.Equal(t, both, s.snapshot(t), "a dry run changes nothing")

	s.must(t, "delete lan")
	s.refuses(t, "delete lan", "there is no network lan")
	require.Empty(t, s.must(t, "delete lan --ignore-not-found"))
	s.must(t, "delete storage --dry-run=client")
	require.NotRegexp(t, "Created|Updated", s.must(t, createStorage), "the other network has all its parts")
	out = s.must(t, "delete storage")
	require.Contains(t, out, "VFs of ens1f0 stay")
	after := s.snapshot(t)
	require.ElementsMatch(t, slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after)))
	for key, config := range after {
		if !strings.Contains(before[key], "name: own") {
			require.Equal(t, before[key], config)
			continue
		}
		require.Contains(t, out, "It still has the device manager sr-iov, the entry for ens1f0, the vfCount of ens1f0,")
		require.Contains(t, config, "name: own")
		require.NotRegexp(t, "macvlan-eth0|sriov-ens1f0|ndev", config)
	}
}

func (s *site) testSharedPool(t *testing.T) {
	s.must(t, createStorage+" --wait=false")
	s.refuses(t, "create b --sriov ens1f0 --vfs 2", "omit --vfs to share them")
	s.refuses(t, "create b --sriov ens1f0 --vlan 100 --subnet 10.1.0.0/25", "the older network storage has addresses")
	s.must(t, "create b --sriov ens1f0 --vlan 200 --subnet 10.1.0.0/24 --mtu 9000 --wait=false")
	s.must(t, "delete storage")
	var config v2alpha1.CiliumNetworkDriverClusterConfig
	require.NoError(t, s.Get(t.Context(), client.ObjectKey{Name: "all-nodes"}, &config))
	require.Len(t, config.Spec.Spec.Pools, 1)
	require.Equal(t, v2alpha1.ClaimsNetworkOnly, config.Spec.Spec.Pools[0].Claims)
	require.Equal(t, []v2alpha1.SRIOVDeviceConfig{{IfName: "ens1f0", VfCount: 4, MTU: 9000}},
		config.Spec.Spec.DeviceManagerConfigs.SRIOV.Ifaces)
	s.must(t, "delete b")
	require.Empty(t, s.snapshot(t))
}

// selects evaluates a network's class for a device with these attributes, given as names and values.
func (s *site) selects(t *testing.T, network string, attributes ...string) bool {
	var class resourceapi.DeviceClass
	require.NoError(t, s.Get(t.Context(), client.ObjectKey{Name: network + ".networkdriver.cilium.io"}, &class))
	device := cel.Device{
		Driver: v2alpha1.DefaultDriverName, Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{},
	}
	for pair := range slices.Chunk(attributes, 2) {
		value := resourceapi.DeviceAttribute{StringValue: &pair[1]}
		if pair[0] == "allowVFIO" {
			value = resourceapi.DeviceAttribute{BoolValue: new(pair[1] == "true")}
		}
		device.Attributes[resourceapi.QualifiedName(pair[0])] = value
	}
	program := cel.GetCompiler(cel.Features{}).CompileCELExpression(class.Spec.Selectors[0].CEL.Expression, cel.Options{})
	require.Nil(t, program.Error)
	matches, _, err := program.DeviceMatches(t.Context(), device)
	require.NoError(t, err)
	return matches
}

func (s *site) testSelectors(t *testing.T) {
	s.refuses(t, createLAN+" -l rack=9", "no node has the labels rack=9")
	require.Contains(t, s.must(t, createLAN+" -l rack=1"), "ready on 1 of 1 nodes")
	s.must(t, "create b --macvlan eth0 -l rack=2")
	require.Len(t, s.configs(t), 2)
	require.NotContains(t, s.configs(t), "NodeConfig/node2", "disjoint selectors get ClusterConfigs")
	var second v2alpha1.CiliumNetworkDriverNodeConfig
	require.NoError(t, s.Get(t.Context(), client.ObjectKey{Name: "node2"}, &second))
	require.Equal(t, map[string]v2alpha1.PoolAttribute{"network_b": "true"}, second.Spec.Pools[0].Attributes)
	require.True(t, s.selects(t, "b", "pool", "macvlan-eth0", "network_b", "true"))
	require.False(t, s.selects(t, "lan", "pool", "macvlan-eth0", "network_b", "true"), "node2 is not selected")
	s.must(t, "delete b")

	s.must(t, "create b --macvlan eth0 -l rack!=3,rack!=1,!gpu --wait=false")
	require.NotContains(t, s.configs(t), "NodeConfig/node2")
	s.must(t, "delete b")
	// A ClusterConfig with this selector would also select node1.
	require.Contains(t, s.must(t, "create b --macvlan eth0 -l !gpu --wait=false"), "Created ClusterConfig")
	s.must(t, "delete b")
	s.must(t, "delete lan")
	require.Empty(t, s.snapshot(t))

	s.apply(t, clusterConfigOf("name: own", "", ownSpec))
	s.apply(t, clusterConfigOf("name: second", `rack: "2"`, ownSpec))
	s.refuses(t, createLAN, "both select node2")
}

func (s *site) testGitOps(t *testing.T) {
	for owner, metadata := range map[string]string{
		"Helm":    "annotations: {meta.helm.sh/release-name: a}",
		"Argo CD": "annotations: {argocd.argoproj.io/tracking-id: a}",
		"Flux":    "labels: {kustomize.toolkit.fluxcd.io/name: a}",
	} {
		s.apply(t, clusterConfigOf("name: own, "+metadata, "", ownSpec))
		out := s.refuses(t, createLAN, "nothing was changed")
		require.Contains(t, out, "# "+owner+" manages ClusterConfig own.")
		_, change, _ := strings.Cut(out, "\n")
		requireGolden(t, "create-change.yaml", change)
	}
	require.Contains(t, s.refuses(t, createStorage+" -l rack=1", "nothing was changed"), "  nodeGroups:\n")

	// The source has the pool of eth1 already.
	before := s.snapshot(t)
	s.must(t, "create lan --macvlan eth1 --dhcp")
	require.Equal(t, before["ClusterConfig/own"], s.snapshot(t)["ClusterConfig/own"])
	s.must(t, "delete lan")
	require.Equal(t, before, s.snapshot(t))
}

func (s *site) testRefusals(t *testing.T) {
	s.refuses(t, "delete lan", "there is no network lan")
	s.refuses(t, createLAN+" --namespaces default,missing", `namespaces "missing" not found`)
	s.refuses(t, createLAN+" --as nobody", "forbidden")
	printed := s.must(t, createLAN+" --dry-run=server")
	require.Contains(t, printed, "kind: "+v2alpha1.ClusterConfigKind)
	require.NotRegexp(t, `(?m)^ *(uid|generation|creationTimestamp|managedFields|annotations|status):`, printed)
	require.Empty(t, s.snapshot(t))
	s.must(t, createLAN+" --wait=false")
	s.refuses(t, createLAN+" --vlan 7", "exists with other settings (--macvlan eth0 --dhcp --namespaces default)")
	s.refuses(t, "create b --ipvlan eth0", "cannot be both a macvlan parent and an ipvlan parent")
	s.must(t, "create b --nic eth1 --wait=false")
	s.refuses(t, "create c --macvlan eth1", "gives eth1 to pods as a physical NIC")
	s.must(t, "delete b")
	s.must(t, "delete lan")
	s.apply(t, nodeConfigOf("node2", `{deviceManagerConfigs: {bridge: {enabled: false},
  macvlan: {enabled: true, ifaces: [{parentIfName: eth0}]}, ipvlan: {enabled: true, parents: [{ifName: eth1, mode: L3}]}}}`))
	s.refuses(t, createLAN, "allows no subinterface of eth0")
	s.refuses(t, "create b --ipvlan eth1 --dhcp", "in mode L3")
	s.refuses(t, "create b --bridge br0", "turns the device manager bridge off")
}

func (s *site) testWrongNIC(t *testing.T) {
	for _, config := range [][]string{nil, {nodeConfigOf("node1", ownSpec)}} {
		s.apply(t, config...)
		out := s.refuses(t, "create lan --macvlan eth9 --dhcp",
			"no node can provide the network lan: see each node's cause above; the changes were undone")
		require.Regexp(t, `node1(, node2)?: failed: eth9 is not an interface of the node \(candidates: eth0, eth1\)\n`, out)
	}
	require.Contains(t, s.refuses(t, "create lan --sriov ens1f0", "undone"), "has no VFs; create some with --vfs")
	s.refuses(t, "create lan --bridge br9 --timeout 1ms", "undone")
	s.apply(t, `{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: early},
  spec: {selectors: [{cel: {expression: 'device.attributes["networkdriver.cilium.io"].pool == "planned"'}}]}}`)
	s.refuses(t, "create lan --macvlan eth9 --pool planned", "undone")
	s.must(t, "create old --macvlan eth8 --pool planned --wait=false")
	require.NoError(t, s.Delete(t.Context(), &v2alpha1.CiliumNetworkDriverNetwork{ObjectMeta: metav1.ObjectMeta{Name: "old"}}))
	config := s.snapshot(t)["ClusterConfig/all-nodes"] + s.snapshot(t)["NodeConfig/node1"]
	_, err := runNdev(t.Context(), s.kubeconfig, "create old --macvlan eth8 --pool planned")
	require.ErrorContains(t, err, "undone")
	require.Contains(t, config, "planned")
	require.Equal(t, config, s.snapshot(t)["ClusterConfig/all-nodes"]+s.snapshot(t)["NodeConfig/node1"],
		"the pool is older than that run")

	out := s.must(t, "create lan --macvlan eth2 --dhcp")
	require.Contains(t, out, "ready on 1 of 2 nodes")
	require.Contains(t, out, "do not run on node2")
}

func (s *site) testVLANsBesideCilium(t *testing.T) {
	requireServing := func(name string, status metav1.ConditionStatus, message string) {
		eventually(t, func(c *assert.CollectT) {
			var network v2alpha1.CiliumNetworkDriverNetwork
			require.NoError(c, s.Get(t.Context(), client.ObjectKey{Name: name}, &network))
			require.True(c, meta.IsStatusConditionTrue(network.Status.Conditions, v2alpha1.ConditionReady))
			serving := meta.FindStatusCondition(network.Status.Conditions, v2alpha1.ConditionServing)
			require.Equal(c, []string{string(status), message}, []string{string(serving.Status), serving.Message})
		})
	}
	out := s.must(t, "create dropped --macvlan eth1 --vlan 3009")
	require.Contains(t, out, "node1, node2: blocked: the agent says VLANFiltered\n")
	require.NotContains(t, out, "ready")
	requireServing("dropped", "False", "0 of 2 nodes serve it; node1: the agent says VLANFiltered")

	out = s.must(t, "create guessed --macvlan eth1 --vlan 3010")
	require.Contains(t, out, ", but the agent says VLANMaybeFiltered\nThe network guessed is ready on 2 of 2 nodes.")
	requireServing("guessed", "True", "2 of 2 nodes serve it; node1: the agent says VLANMaybeFiltered")

	require.NotContains(t, s.must(t, "create passed --macvlan eth1 --vlan 2999"), "the agent says")
	requireServing("passed", "True", "2 of 2 nodes serve it")
}

func (s *site) testConcurrent(t *testing.T) {
	for _, lines := range [][]string{{createLAN, createStorage}, {"delete lan", "delete storage"}} {
		var running sync.WaitGroup
		for _, line := range lines {
			running.Go(func() {
				out, err := runNdev(t.Context(), s.kubeconfig, line)
				assert.NoError(t, err, out)
			})
		}
		running.Wait()
	}
	require.Empty(t, s.snapshot(t))
}

func TestAPICreateWithoutExtendedResources(t *testing.T) {
	t.Parallel()
	s := startSite(t, "1.34")
	out := s.must(t, createLAN+" --wait=false")
	_, lines, _ := strings.Cut(out, "\n\n")
	requireShown(t, quickStart, lines)
	require.NotRegexp(t, "Created|Updated", s.must(t, createLAN+" --wait=false"))
	s.must(t, "delete lan")
	require.Empty(t, s.snapshot(t))

	t.Run("OutdatedCRDs", s.testOutdatedCRDs)
}

func TestCreatePublishesPFs(t *testing.T) {
	for _, flag := range []string{"", " --publish-pfs"} {
		out, err := runNdev(t.Context(), os.DevNull, createStorage+flag+" --dry-run -o yaml")
		require.NoError(t, err)
		require.Equal(t, flag != "", strings.Contains(out, "publish: PFs"))
	}
}
