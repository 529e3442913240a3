// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/test/lab"
)

// tier says when an area runs.
type tier string

const (
	// always is the tier of the main job, which every "make test" runs.
	always tier = "always"
	// regular areas run in CI by rotation, and when a change touches them.
	regular tier = "regular"
	// withTwoRoots is the cluster of an area that needsTwoRoots.
	withTwoRoots tier = "two-roots"
	// long areas run in "make test-long" and "make test-all", on nodes with two more NICs.
	long tier = "long"
	// longLikeMain is the cluster of a long area that is likeMain: that of the main job, with a second PF.
	longLikeMain tier = "long-like-main"
	// onRDMAKernel is the cluster of an area that needsRDMA.
	onRDMAKernel tier = "rdma-kernel"
	// withIPTables and withNFTables are clusters with kube-proxy, each on another primary network.
	withIPTables tier = "iptables"
	withNFTables tier = "nftables"
	// upgrade needs the images of the last release, which "make test-upgrade" builds.
	upgrade tier = "upgrade"
)

// area is a group of end-to-end tests that share one cluster and take at most about 8 minutes.
type area struct {
	name  string
	tier  tier
	tests []string
	// paths are prefixes or glob patterns of the files whose changes the area tests. They are listed explicitly because
	// the import graph would select every area: each package ends up in the agent.
	paths []string
	// needsTwoRoots gives the nodes two PFs below different PCIe roots.
	needsTwoRoots bool
	// likeMain gives an area of another tier the cluster of the main job.
	likeMain bool
	// needsRDMA gives the nodes a kernel whose Soft-RoCE carries traffic in pods.
	needsRDMA bool
	// proxy is withIPTables or withNFTables if the area needs Services.
	proxy tier
}

// cluster returns the tier whose cluster the area runs in.
func (a area) cluster() tier {
	switch {
	case a.proxy != "":
		return a.proxy
	case a.needsRDMA:
		return onRDMAKernel
	case a.needsTwoRoots:
		return withTwoRoots
	case !a.likeMain:
		return a.tier
	case a.tier == long:
		return longLikeMain
	}
	return always
}

const (
	agent   = "internal/agent/"
	devices = agent + "device/"
)

// areas assigns each end-to-end test to exactly one area.
var areas = []area{
	{name: "main", tier: always, tests: []string{"TestMainJob"}},
	{
		name: "attach", tier: regular,
		tests: []string{
			"TestSRIOV", "TestDummy", "TestHostNetwork", "TestSandboxAgain", "TestSecondDeviceVanishes",
			"TestPodChangesInterface", "TestNamespaceGone", "TestNameTaken", "TestRequests", "TestTwoNodes",
			"TestAllocateOnly", "TestBadParameters", "TestMisspeltDriver",
		},
		paths: []string{
			agent + "admission/", agent + "nri/", agent + "podnet/", "pkg/networkdriver/",
			"pkg/nic/", "pkg/rtlink/", "pkg/netnamespace/", "cmd/cilium-agent/", "internal/util/", "go.mod",
			"test/lab/", "test/deploy/",
			agent + "*.go", agent + "allocation/", agent + "claimstatus/", agent + "nodestatus/",
		},
	},
	{
		name: "restart", tier: regular,
		tests: []string{
			"TestAgentRestart", "TestAgentDiesBeforeSandbox", "TestPodDeletedByForceWhileAgentIsDown",
			"TestAgentStartsWithoutAPI", "TestRuntimeRestart", "TestUnreadableRecord", "TestForcedDeletion",
			"TestSharedClaim", "TestSharedClaimFromTheBeginning",
		},
		paths: []string{
			"pkg/networkdriver/", agent + "journal/", "pkg/client/",
			agent + "*.go", agent + "allocation/", agent + "claimstatus/", agent + "nodestatus/",
		},
	},
	{
		name: "gate", tier: regular,
		tests: []string{
			"TestSecondPodWhileAgentIsDown", "TestSandboxRecreatedWhileAgentIsDown", "TestVFLostWhileAgentIsDown",
			"TestMetadata",
		},
		paths: []string{agent + "containerfiles/", agent + "admission/", "cmd/networkdriver-hook/"},
	},
	{
		name: "ipam", tier: regular,
		tests: []string{
			"TestNetworks", "TestNetworkPermissions", "TestNetworkAddresses", "TestNetworkFull", "TestJumboFrames",
			"TestNetworkReuse", "TestInlineAddresses", "TestStaticAddresses", "TestSharedSubnet",
		},
		paths: []string{agent + "ipam/", "internal/l2segment/", "operator/pkg/networkdriver/networks/"},
	},
	{
		name: "dhcp", tier: regular, likeMain: true, tests: []string{"TestDHCP"},
		paths: []string{agent + "dhcp/", agent + "dad/", agent + "packet/"},
	},
	{
		name: "lan", tier: regular, tests: []string{"TestLAN"},
		paths: []string{"internal/ndev/provision/", "internal/objects/blueprint/", "pkg/ndev/create.go", agent + "podnet/", "README.md"},
	},
	{
		name: "userspace", tier: regular,
		tests: []string{"TestDPDK", "TestDriverRounds", "TestForeignGroup", "TestDriverOfVF", "TestRDMA", "TestNoCounters"},
		paths: []string{devices + "sriov/", "internal/kernel/driverbind/", "pkg/rdma/"},
	},
	{
		name: "rdma", tier: long, needsRDMA: true,
		tests: []string{"TestLongRDMATraffic", "TestLongRDMAInChart", "TestLongRDMANamesakes", "TestLongRailQdiscs"},
		paths: []string{"pkg/rdma/", "internal/kernel/rdmaport/", "internal/kernel/rdmaname/"},
	},
	{
		name: "kinds", tier: regular,
		tests: []string{"TestPhysicalNIC", "TestSharedNIC", "TestKeptLink", "TestSharedNICCapabilities"},
		paths: []string{devices, "internal/kernel/hostnet/"},
	},
	{
		name: "kernel", tier: regular,
		tests: []string{"TestPackagesOnNode"},
		paths: []string{devices, agent + "podnet/", "internal/kernel/", "pkg/nic/", "pkg/rtlink/", "pkg/netnamespace/"},
	},
	{
		name: "cards", tier: regular,
		tests: []string{"TestConformanceOnNode"},
		paths: []string{devices + "sriov/", "internal/testsupport/cardmodel/", "internal/conformance/"},
	},
	{
		name: "health", tier: regular,
		tests: []string{
			"TestHealth", "TestFaultElsewhere", "TestCounters", "TestSlices", "TestPinning", "TestManyDevices",
			"TestExtendedResource", "TestNodeConfigNotMet", "TestClusterConfig", "TestNdev",
		},
		paths: []string{
			agent + "health/", agent + "dra/", agent + "nodeconfig/", "api/", "operator/",
			"pkg/ndev/", "pkg/clusterdevices/",
		},
	},
	{
		name: "cni", tier: regular,
		tests: []string{"TestHostDeviceVF", "TestHostDevicePF", "TestHostDeviceRenews"},
		paths: []string{"pkg/hostdevice/", "pkg/policyroute/", "pkg/nicowner/", "cmd/amd-host-device/"},
	},
	{
		name: "chart", tier: regular,
		tests: []string{"TestChart", "TestCheckCommand"},
		paths: []string{
			"install/", "tools/images/", "operator/pkg/networkdriver/devicemap/", "cmd/cilium-operator/",
			"internal/nodecheck/", agent + "devicecheck/",
		},
	},
	{
		name: "platforms", tier: regular, likeMain: true, tests: []string{"TestOwnCluster"},
		paths: []string{
			"install/helm/", "tools/release/", "tools/installer/", agent + "journal/", "internal/kernel/ciliumbpf/",
			"cmd/install-cni/",
		},
	},
	{
		name: "connectivity", tier: regular, tests: []string{"TestConnectivity"},
		paths: []string{"internal/ndev/connectivity/", "pkg/ndev/connectivity.go", "cmd/cilium-dbg/probe.go"},
	},
	{
		name: "diagnosis", tier: regular, likeMain: true, tests: []string{"TestDiagnosis"},
		paths: []string{"pkg/clusterdevices/", "internal/ndev/advice/", "internal/ndev/networks/", "internal/ndev/supply/"},
	},
	{name: "runtimes", tier: regular, likeMain: true, tests: []string{"TestRuntimes"}, paths: []string{agent + "nri/"}},
	{name: "privileges", tier: regular, tests: []string{"TestChartPrivileges"}, paths: []string{"install/helm/"}},
	{
		// The manual's examples need a spare NIC. All pages share one cluster, which takes too long for CI.
		name: "pages", tier: long, needsTwoRoots: true, tests: []string{"TestPages"},
		paths: []string{"README.md", "Documentation/", "examples/"},
	},
	{
		name: "requests", tier: regular, likeMain: true, tests: []string{"TestRequestsOfPod"},
		paths: []string{agent + "claimstatus/", agent + "nodeconfig/", agent + "allocation/"},
	},
	{name: "long-causes", tier: long, tests: []string{"TestLongCauses", "TestLongVanishedVF", "TestLongAligned"}},
	{
		name: "rails", tier: long, needsTwoRoots: true, tests: []string{"TestLongRails"},
		paths: []string{agent + "ipam/prefixes.go", "operator/internal/prefixes/", "examples/rails.yaml"},
	},
	{
		name: "cilium", tier: long, likeMain: true, tests: []string{"TestBesideCilium", "TestInsideCilium"},
		paths: []string{"integration/cilium/", "internal/crdschema/"},
	},
	{
		name: "fixed-addresses", tier: long, tests: []string{"TestLongFixedAddresses"},
		paths: []string{
			"internal/objects/podaddress/", agent + "admission/annotations.go", devices + "subinterface/default.go",
		},
	},
	{name: "outdated-crds", tier: long, tests: []string{"TestLongOutdatedCRDs"}, paths: []string{"internal/crdschema/"}},
	{name: "long-slow", tier: long, likeMain: true, tests: []string{"TestLongTwoPhysicalNICs", "TestLongSevenVFs"}},
	{name: "long-interfaces", tier: long, tests: []string{"TestLongInterfaces"}},
	{name: "long-pod-interface", tier: long, likeMain: true, tests: []string{"TestLongPodInterface"}},
	{name: "long-waiting", tier: long, likeMain: true, tests: []string{"TestLongWaitingPods", "TestLongWaitingNIC"}},
	{
		name: "policy", tier: long, tests: []string{"TestLongPolicy", "TestLongPolicyOnNode", "TestLongPolicyCases"},
		paths: []string{agent + "policy/", "internal/netpolicy/", "internal/kernel/firewall/", "operator/internal/policies/"},
	},
	{
		name: "long-links", tier: long, likeMain: true, tests: []string{"TestLongLinks"},
		paths: []string{"internal/kernel/lacp/", agent + "packet/link.go", devices + "subinterface/bridge_blend.go"},
	},
	{name: "long-resize", tier: long, likeMain: true, tests: []string{"TestLongResize"}},
	{
		name: "multus", tier: long, tests: []string{"TestLongMultus"},
		paths: []string{
			"internal/multus/", "operator/internal/multus/podnetworks/", "operator/internal/services/",
			"Documentation/multus.md",
		},
	},
	{
		name: "bridge", tier: long, tests: []string{"TestLongBridge"},
		paths: []string{
			devices + "subinterface/bridge*.go", "internal/kernel/bridgeport/", "operator/internal/multus/nads/",
			"operator/internal/multus/parents/", "Documentation/live-nads.md",
		},
	},
	{
		name: "vm-migration", tier: long, tests: []string{"TestLongMigration"},
		paths: []string{"internal/objects/kubevirt/", agent + "ipam/shared.go", agent + "podnet/guest.go"},
	},
	{
		name: "vm-lease", tier: long, likeMain: true, tests: []string{"TestLongGuestLease"},
		paths: []string{agent + "packet/guest.go"},
	},
	{
		name: "services-iptables", tier: long, proxy: withIPTables, tests: []string{"TestLongServicesWithIPTables"},
		paths: []string{agent + "podnet/replies.go", agent + "podnet/primary.go", "test/lab/primary.go"},
	},
	{name: "services-nftables", tier: long, proxy: withNFTables, tests: []string{"TestLongServicesWithNFTables"}},
	{name: "paths", tier: long, likeMain: true, tests: []string{"TestLongPaths"}},
	{name: "migrated", tier: long, likeMain: true, tests: []string{"TestLongMigratedPods"}},
	{name: "oracle", tier: long, likeMain: true, tests: []string{"TestLongOracle"}},
	{name: "long-chart", tier: long, tests: []string{"TestLongChartKinds", "TestLongAgentGone"}},
	{name: "long-kinds", tier: long, tests: []string{"TestLongFullNICs", "TestLongUnlikeNodes", "TestLongHostDeviceRenews"}},
	{name: "long-subinterfaces", tier: long, tests: []string{"TestLongSubinterfacePath"}},
	{
		name: "long-userspace", tier: long,
		tests: []string{"TestLongDriverRounds", "TestLongVFIOReboot", "TestLongDriverUnloaded", "TestLongWithoutACS"},
	},
	{name: "upgrade", tier: upgrade, tests: []string{"TestUpgrade", "TestUpgradeOfMacvlan"}},
}

// env returns the environment variables that give the cluster of a tier its shape.
func (t tier) env() []string {
	switch t {
	case always:
		// One node leaves a CPU for the control plane.
		return []string{"NETWORKDRIVER_E2E_NODES=1", lab.DefaultNRITimeoutEnv + "=1"}
	case onRDMAKernel:
		return []string{lab.KernelEnv + "=" + lab.KernelRDMA}
	case withIPTables:
		return []string{lab.KubeProxyEnv + "=" + lab.IPTables, lab.PrimaryNetworkEnv + "=" + lab.Routed}
	case withNFTables:
		return []string{lab.KubeProxyEnv + "=" + lab.NFTables, lab.PrimaryNetworkEnv + "=" + lab.Overlay}
	case longLikeMain:
		return append(always.env(), lab.PFsEnv+"=2")
	case withTwoRoots:
		return []string{lab.PFsEnv + "=2", lab.SecondPCIeRootEnv + "=1"}
	case long:
		return []string{lab.PFsEnv + "=2", lab.VirtioEnv + "=1"}
	}
	return nil
}

// step returns the arguments of make that run the area.
func (a area) step() string {
	if a.tier == upgrade {
		return "test-upgrade"
	}
	return "test-e2e AREA=" + a.name
}

func ofTiers(tiers ...tier) []area {
	return slices.DeleteFunc(slices.Clone(areas), func(a area) bool { return !slices.Contains(tiers, a.tier) })
}

func namesOf(areas []area) []string {
	var names []string
	for _, a := range areas {
		names = append(names, a.name)
	}
	return names
}

// findAreas returns the areas of a comma-separated list. An empty list means the main job and all regular areas.
func findAreas(list string) ([]area, error) {
	if list == "" {
		return ofTiers(always, regular), nil
	}
	var found []area
	for name := range strings.SplitSeq(list, ",") {
		i := slices.IndexFunc(areas, func(a area) bool { return a.name == strings.TrimSpace(name) })
		if i < 0 {
			return nil, fmt.Errorf("there is no area %q; use one of %s", name, strings.Join(namesOf(areas), ", "))
		}
		found = append(found, areas[i])
	}
	return found, nil
}
