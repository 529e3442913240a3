// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericiooptions"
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
		"lan --multicast":                                  "add --dhcp, --slaac or --subnet",
		"lan --dhcp --keep-on-eth0 10.0.0.9-10.0.0.1":      "write 10.0.0.1-10.0.0.9",
		"lan --publish-pfs":                                "--publish-pfs: Invalid value: applies only to sriov",
		"lan --sriov eth0 --driver vfio-pci":               "use --dpdk",
		"lan --sriov ens1f0,ens2f0":                        "takes one interface",
		"lan --policy-routed":                              "--policy-routed: Invalid value: applies only to sriov and nic",
		"lan --dpdk":                                       "--dpdk: Invalid value: applies only to sriov",
		"lan --bridge br0 --rdma":                          "--rdma: Invalid value: needs sriov",
		"lan --sriov eth0 --dpdk --dhcp":                   "cannot get a lease",
		"lan --bridge default":                             "only macvlan and ipvlan",
		"lan --dhcp --static-range 10.0.0.1-10.0.0.9":      "reserve any fixed address on that server",
		"lan --macvlan eth0 --sriov eth0":                  "name the nodes' interface with one of",
		"LAN --macvlan eth0":                               "is not the name of a network",
		"default --macvlan eth0":                           "set --interface",
		"lan --macvlan eth0 --interface eth0":              "--interface",
		"lan --macvlan=":                                   "must be an interface name",
		"lan --macvlan a/b":                                "must be an interface name",
		"lan --sriov eth0#1":                               "without a list of VFs",
		"lan --macvlan eth0 --vfs 2":                       "--vfs applies only to --sriov",
		"lan --sriov eth0 --resize":                        "--resize needs --sriov, and the number of VFs in --vfs",
		"lan --sriov eth0 --vfs -2":                        "vfCount",
		"lan --nic eth1 --vlan 7":                          "set it on the switch port",
		"lan --macvlan eth0 --vlan 5000":                   "less than or equal to 4094",
		"lan --macvlan eth0 --mtu 10":                      "greater than or equal to 68",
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
		require.Contains(t, out, "- home")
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
	for name, configs := range map[string][]string{
		"NoConfig":      nil,
		"NodeConfig":    {nodeConfigOf("node1", ownSpec)},
		"ClusterConfig": {clusterConfigOf("name: own, annotations: {meta.helm.sh/release-name: a}", "", ownSpec)},
	} {
		s.scenario(t, name, func(t *testing.T) {
			s.apply(t, configs...)
			s.testTwoNetworks(t)
		})
	}
	s.scenario(t, "EarlierRelease", s.testEarlierRelease)
	s.scenario(t, "QuickStart", s.testQuickStart)
	s.scenario(t, "SharedPool", s.testSharedPool)
	s.scenario(t, "UsersPool", s.testUsersPool)
	s.scenario(t, "LANRoutes", s.testLANRoutes)
	s.scenario(t, "Selectors", s.testSelectors)
	s.scenario(t, "Set", s.testSet)
	s.scenario(t, "Teams", s.testTeams)
	s.scenario(t, "SetSplits", s.testSetSplits)
	s.scenario(t, "SetBesideConflict", s.testSetBesideConflict)
	s.scenario(t, "MACWarnings", s.testMACWarnings)
	s.scenario(t, "OpenPool", s.testOpenPool)
	s.scenario(t, "OtherHosts", s.testOtherHosts)
	s.scenario(t, "Resets", s.testResets)
	s.scenario(t, "TooFewVFs", s.testTooFewVFs)
	s.scenario(t, "NetworksInFiles", s.testNetworksInFiles)
	s.scenario(t, "Diff", s.testDiff)
	s.scenario(t, "Finalizer", s.testFinalizer)
	s.scenario(t, "Refusals", s.testRefusals)
	s.scenario(t, "IPvlan", s.testIPvlan)
	s.scenario(t, "GPUNodes", s.testGPUNodes)
	s.scenario(t, "Misfits", s.testMisfits)
	s.scenario(t, "WrongNIC", s.testWrongNIC)
	s.scenario(t, "VLANsBesideCilium", s.testVLANsBesideCilium)
	s.scenario(t, "InUse", s.testInUse)
	s.scenario(t, "RefusedPod", s.testRefusedPod)
	s.scenario(t, "Concurrent", s.testConcurrent)
}

func (s *site) testTwoNetworks(t *testing.T) {
	before := s.snapshot(t)
	out := s.must(t, createLAN)
	require.Contains(t, out, "node2: ready: eth0 works\n")
	require.Contains(t, out, "ready on 2 of 2 nodes")
	require.NotContains(t, out, "waiting")
	require.Contains(t, out, "networkdriver.cilium.io/lan: 1\n")
	require.Contains(t, s.must(t, createStorage), "node2: ready: ens1f0 has 4 VFs, which all its networks share\n")

	both := s.snapshot(t)
	others := maps.Clone(both)
	delete(others, "Network/lan")
	delete(others, "Network/storage")
	require.Equal(t, before, others, "the command writes only the networks")
	require.NotRegexp(t, "Created|Updated", s.must(t, createLAN)+s.must(t, createStorage))
	require.Equal(t, both, s.snapshot(t), "a second run changes nothing")
	require.Contains(t, s.must(t, "delete lan --dry-run"), "Would delete Network lan")
	require.Equal(t, both, s.snapshot(t), "a dry run changes nothing")

	s.must(t, "delete lan")
	s.refuses(t, "delete lan", "there is no network lan")
	require.Empty(t, s.must(t, "delete lan --ignore-not-found"))
	s.must(t, "delete storage --dry-run=client")
	require.NotRegexp(t, "Created|Updated", s.must(t, createStorage), "the other network has all its parts")
	out = s.must(t, "delete storage")
	require.Contains(t, out, "VFs of ens1f0 stay")
	require.Equal(t, before, s.snapshot(t))
}

func (s *site) testSharedPool(t *testing.T) {
	s.must(t, createStorage+" --pool vfs --wait=false")
	s.refuses(t, "create b --sriov ens1f0 --vlan 100 --subnet 10.1.0.0/25", "the older network storage has addresses")
	const further = "create b --sriov ens1f0 --vlan 200 --subnet 10.1.0.0/24 --mtu 9000 --wait=false"
	s.must(t, further)
	require.Equal(t, s.network(t, "storage").Device, s.network(t, "b").Device, "it has the count and the pool's name")
	s.must(t, "delete storage")
	require.Contains(t, s.must(t, further), "Kept Network b.")
}

func (s *site) testSelectors(t *testing.T) {
	s.refuses(t, createLAN+" -l rack=9", "no node has the labels rack in (9)")
	s.refuses(t, createLAN+" --driver other.example", "node1 has the driver networkdriver.cilium.io")
	require.Contains(t, s.must(t, createStorage+" -l rack!=2,!gpu"), "ready on 1 of 1 nodes")
	s.refuses(t, createStorage+" -l rack=2", "exists with other settings")
	s.must(t, "create b --sriov ens1f0 --wait=false")
	require.Zero(t, s.network(t, "b").Device.SRIOV.VfCount, "node2 must not get VFs that nobody has asked for")
}

func (s *site) testRefusals(t *testing.T) {
	s.refuses(t, "delete lan", "there is no network lan")
	s.refuses(t, createLAN+" --namespaces default,missing", `namespaces "missing" not found`)
	s.refuses(t, createLAN+" --as nobody", "forbidden")
	printed := s.must(t, createLAN+" --dry-run=server")
	require.Contains(t, printed, "kind: "+v2alpha1.NetworkKind)
	require.NotRegexp(t, `(?m)^ *(uid|generation|creationTimestamp|managedFields|annotations|status):`, printed)
	require.Empty(t, s.snapshot(t))
	s.must(t, createLAN+" --wait=false")
	s.refuses(t, createLAN+" --vlan 7", "exists with other settings (--macvlan eth0 --dhcp --namespaces default)")
	require.Contains(t, s.refuses(t, "create next --ipvlan eth0", "undone"), "another network uses eth0 for macvlan")
	s.must(t, "create b --nic eth1 --wait=false")
	require.Contains(t, s.refuses(t, "create c --macvlan eth1", "undone"), "uses eth1 for a pod's physical NIC")
	s.must(t, "delete b")
	s.must(t, "delete lan")
	s.apply(t, nodeConfigOf("node2", `{deviceManagerConfigs: {bridge: {enabled: false}}}`))
	require.Contains(t, s.refuses(t, "create b --bridge br0 --timeout 3s", "undone"), "node2: failed: the node's config turns")
	// The operator may have created this config, which now has a spec and therefore stays.
	require.NoError(t, s.Delete(t.Context(), &v2alpha1.CiliumNetworkDriverNodeConfig{ObjectMeta: metav1.ObjectMeta{Name: "node2"}}))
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
	s.must(t, "create old --macvlan eth8 --wait=false")
	s.refuses(t, "create old --macvlan eth8", "no node can provide") // The network is older than that run, and stays.
	require.Regexp(t, `0/2\s+node1, node2: .*eth8 is not an interface.*\s+Fix: .*spec.device of network old`,
		s.must(t, "describe old"))
	eventually(t, func(c *assert.CollectT) {
		require.NoError(c, s.Get(t.Context(), client.ObjectKey{Name: "old.networkdriver.cilium.io"}, &resourceapi.DeviceClass{}))
	})
	s.add(t, `{apiVersion: v1, kind: Node, metadata: {name: node1}}`)
	s.apply(t, `{apiVersion: v1, kind: ServiceAccount, metadata: {name: default, namespace: default}}`)
	s.add(t, `{apiVersion: v1, kind: Pod, metadata: {name: app, namespace: default}, spec: {
  tolerations: [{operator: Exists}], containers: [{name: a, image: a, resources: {limits: {networkdriver.cilium.io/old: 1}}}]}}`)
	require.Regexp(t, `eth8 is not an interface.*spec.device of network old`,
		strings.Join(strings.Fields(s.must(t, "pod default/app")), " "))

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
