// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/test/lab"
)

// cluster is a shape of test cluster. All chosen tests of one shape share one boot.
type cluster struct {
	name string
	// env has the environment variables that give the cluster its shape.
	env []string
	// parallel is how many tests run at a time.
	parallel int
	areas    []area
}

// area is a group of end-to-end tests.
type area struct {
	name string
	// tests install the driver as daemons, or have a cluster of their own. They may run side by side.
	tests []string
	// inChart are tests of the chart. They run one after the other in this order, after the other tests of their cluster.
	inChart []string
}

const soak = "soak"

// clusters assigns each end-to-end test to exactly one area.
func clusters() []cluster {
	// One node leaves a CPU for the control plane.
	oneNode := []string{"NETWORKDRIVER_E2E_NODES=1", lab.DefaultNRITimeoutEnv + "=1"}
	twoRoots := []string{lab.PFsEnv + "=2", lab.SecondPCIeRootEnv + "=1"}
	allNICs := append([]string{lab.VirtioEnv + "=1"}, twoRoots...)
	return []cluster{
		{"main", oneNode, 1, []area{{name: "main-job", inChart: []string{"TestMainJob"}}}},
		// Each of these tests starts its own cluster, and mostly waits.
		{"namespaces", []string{"NETWORKDRIVER_E2E_NODES=0"}, 5, []area{
			{name: "promises", tests: []string{"TestPromises"}},
			{name: "claims", tests: []string{"TestRequests", "TestUnreadableRecord", "TestRequestsOfPod"}},
			{name: "ipam", tests: []string{
				"TestInlineAddresses", "TestStaticAddresses", "TestNetworkAddresses", "TestNetworkFull", "TestNetworkReuse",
				"TestSharedSubnet", "TestDuplicateAddress",
			}},
			{name: "configs", tests: []string{"TestClusterConfig", "TestPinning", "TestAgentGone", "TestSecondDay"}},
			{name: "leaving-multus", tests: []string{"TestMultusGuide"}},
			{name: "trial", tests: []string{"TestTrial"}},
			{name: "gitops", tests: []string{"TestNetworkFromGit", "TestLANFromGit", "TestTwoTeams", "TestIndependentNetworks"}},
			{name: "edits", tests: []string{"TestEditsUnderAPod"}},
			{name: "operations", tests: []string{"TestBackup", "TestAlerts", "TestDeadRouter"}},
			{name: "records", tests: []string{"TestRecovery", "TestBothWaysToJoin"}},
			{name: "lan", tests: []string{
				"TestLAN", "TestLANBehindRouter", "TestDHCPServerGuide", "TestRenumberingGuide",
				"TestFixedAddresses", "TestServicesWithIPTables", "TestSLAAC", "TestNodePath",
			}},
			{name: "service-address", tests: []string{"TestServiceAddress", "TestDNSServerGuide"}},
			{name: "ranges", tests: []string{"TestClusterRanges", "TestRanges"}},
			{name: "bridges", tests: []string{
				"TestBridgeLinks", "TestPolicyCases", "TestMigration", "TestMigrationWithoutAddressOwner", "TestGuestLease",
			}},
			{name: "cilium", tests: []string{"TestBesideCilium"}},
		}},
		{"emulated", allNICs, 2, []area{
			{name: "attach", tests: []string{
				"TestSRIOV", "TestDummy", "TestManyDevices", "TestHostNetwork", "TestSecondDeviceVanishes",
				"TestPodChangesInterface", "TestNamespaceGone", "TestTwoNodes", "TestAllocateOnly", "TestSlowDevices",
			}},
			{name: "restart", tests: []string{
				"TestRestarts", "TestAgentDiesBeforeSandbox", "TestAgentStartsWithoutAPI", "TestForcedDeletion", "TestSharedClaim",
			}},
			{name: "gate", tests: []string{
				"TestSecondPodWhileAgentIsDown", "TestSandboxRecreatedWhileAgentIsDown", "TestVFLostWhileAgentIsDown",
				"TestMetadata",
			}},
			{name: "sriov", tests: []string{
				"TestNetworks", "TestJumboFrames", "TestSlices", "TestNodeConfigNotMet", "TestResize", "TestAligned",
				"TestPublishedPF",
			}},
			{name: "userspace", tests: []string{
				"TestDPDK", "TestDriverRounds", "TestForeignGroup", "TestDriverOfVF", "TestRDMA", "TestVFIOReboot",
				"TestDriverUnloaded", "TestWithoutACS", "TestDPDKOnNICs",
			}},
			{name: "spoofing", tests: []string{"TestSpoofing", "TestOnlyXDPIsRefused", "TestMACFilters", "TestOtherVLANs"}},
			{name: "latency", tests: []string{"TestLowLatency", "TestTunedVF"}},
			{name: "health", tests: []string{"TestHealth", "TestQuarantined", "TestFaultElsewhere", "TestVanishedVF"}},
			{name: "cni", tests: []string{"TestHostDeviceVF", "TestHostDevicePF", "TestHostDeviceRenews"}},
			{name: "kernel", tests: []string{"TestPackagesOnNode", "TestConformanceOnNode", "TestSeedsOnNode"}},
			// The upgrade leaves the release that the following tests share.
			{name: "upgrade", inChart: []string{"TestUpgrade"}},
			{name: "chart", inChart: []string{"TestChart", "TestCheckCommand", "TestForeignMounts", "TestVFsFromGit"}},
			{name: "kinds", inChart: []string{"TestChartKinds"}, tests: []string{
				"TestPhysicalNIC", "TestUnlikeNodes", "TestKeptLink", "TestSharedNIC", "TestSharedNICCapabilities",
				"TestSubinterfacePath",
			}},
			{name: "as-cilium", inChart: []string{"TestAsCiliumTests"}},
			{name: "traffic", inChart: []string{"TestTrafficIsVisible"}},
			{name: "interfaces", inChart: []string{"TestDHCP", "TestInterfaces", "TestPodInterface", "TestRails"}},
			{name: "teams", inChart: []string{"TestTwoTeamsWithVFs", "TestIndependentNetworksWithVFs"}},
			{name: "slaac", inChart: []string{"TestSLAACOnNode"}},
			{name: "bandwidth", tests: []string{"TestBandwidth"}},
			{name: "promises-on-node", inChart: []string{"TestPromisesOnNode"}},
			{name: "address-on-node", inChart: []string{"TestServiceAddressOnNode"}},
			{name: "ranges-on-node", inChart: []string{"TestClusterRangesOnNode", "TestRangesOnNode"}},
			{name: "node-nic", inChart: []string{"TestIPvlanOnNodeNIC", "TestNodePathOnEmulatedNode"}},
			{name: "guides", inChart: []string{"TestLANGuide", "TestDPDKGuide"}},
			{name: "changes", inChart: []string{"TestRollingResize", "TestLimitsOfVFs", "TestNodeKeepsItsVFs"}},
			{name: "ndev", inChart: []string{
				"TestConnectivity", "TestClusterCheck", "TestWiringBehindSpanningTree", "TestDiagnosis",
			}},
			{name: "policy", inChart: []string{"TestPolicy", "TestPolicyForGuest"}},
			{name: "multus", inChart: []string{"TestMultus", "TestMigratedPods", "TestBridge"}},
			{name: "uninstall", inChart: []string{"TestUninstall"}},
			// The installer's tests begin without a release, and leave none.
			{name: "install", inChart: []string{"TestInstallOverRelease", "TestOwnCluster"}},
		}},
		{"servers", []string{lab.ServersEnv + "=1", lab.PFsEnv + "=2"}, 1, []area{
			{name: "managers", inChart: []string{"TestServers"}},
		}},
		{"rdma", []string{lab.KernelEnv + "=" + lab.KernelRDMA, lab.PFsEnv + "=2"}, 2, []area{{
			name: "roce", tests: []string{"TestRDMATraffic", "TestRDMANamesakes", "TestRailQdiscs"},
			inChart: []string{"TestRDMAInChart", "TestRDMAGuide"},
		}}},
		// The first build of Cilium is too long for "make test" and CI.
		{"inside-cilium", []string{"NETWORKDRIVER_E2E_NODES=0", lab.CiliumTagsEnv + "=crashpoints"}, 1, []area{
			{name: "real-cilium", tests: []string{"TestInsideCilium", "TestCiliumNeedsItsOwnCgroup"}},
			{name: "cilium-routes", tests: []string{"TestRoutesBesideCilium", "TestNodePathBesideCilium"}},
		}},
		{"cilium-vlans", []string{
			"NETWORKDRIVER_E2E_NODES=1", lab.PFsEnv + "=2", lab.PrimaryNetworkEnv + "=" + lab.Cilium,
			lab.CiliumTagsEnv + "=crashpoints", // The same tags save a second build.
		}, 1, []area{
			{name: "ipvlan-cilium", inChart: []string{"TestIPvlanBesideCilium"}},
			{name: "vlan-filter", inChart: []string{"TestVLANsBesideCilium"}},
		}},

		{soak, allNICs, 2, []area{
			{name: "rounds", tests: []string{"TestManyDriverRounds", "TestManySeedsOnNode", "TestAllPackagesOnNode", "TestFullNICs"}},
			{name: "privileges", inChart: []string{"TestChartPrivileges"}},
			{name: "address-stays", inChart: []string{"TestServiceAddressStays"}},
		}},
		{soak, oneNode, 1, []area{
			{name: "waiting", inChart: []string{"TestWaitingPods"}},
			{name: "jobs", tests: []string{"TestJobStart"}},
			{name: "crun", inChart: []string{"TestMainJobWithCrun"}},
		}},
		{soak, []string{"NETWORKDRIVER_E2E_NODES=0"}, 3, []area{
			{name: "recoveries", tests: []string{"TestManyRecoveries"}},
			{name: "many-promises", tests: []string{"TestManyPromises"}},
		}},
		{soak, []string{"NETWORKDRIVER_E2E_NODES=0"}, 1, []area{
			{name: "failover", tests: []string{"TestFailoverBesideKeepalived", "TestIdleStandbys"}},
		}},
		{soak, twoRoots, 1, []area{{name: "pages", inChart: []string{"TestPages"}}}},
		{soak, []string{lab.KubeProxyEnv + "=" + lab.NFTables, lab.PrimaryNetworkEnv + "=" + lab.Overlay}, 1, []area{
			{name: "nftables", inChart: []string{"TestServicesWithNFTables"}},
		}},
	}
}

// batches returns the tests of the cluster that the names choose. Each batch is one run of the test program.
func (c cluster) batches(names []string) (batches [][]string) {
	var together []string
	for _, a := range c.areas {
		for _, test := range slices.Concat(a.tests, a.inChart) {
			switch {
			case !slices.ContainsFunc(names, func(name string) bool { return name == c.name || name == a.name || name == test }):
			case slices.Contains(a.inChart, test):
				batches = append(batches, []string{test})
			default:
				together = append(together, test)
			}
		}
	}
	if together != nil {
		return slices.Insert(batches, 0, together)
	}
	return batches
}

// parseNames splits a comma-separated list of clusters, areas and tests.
func parseNames(list string) (names []string, _ error) {
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		if !slices.ContainsFunc(clusters(), func(c cluster) bool { return c.batches([]string{name}) != nil }) {
			return nil, fmt.Errorf("there is no cluster, area or test %q; set AREA to a name that make test-areas lists", name)
		}
		names = append(names, name)
	}
	return names, nil
}
