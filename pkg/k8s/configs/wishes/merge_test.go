// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package wishes

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
)

// configOf returns a node config with a spec and the wishes of networks, which are given as YAML.
func configOf(t *testing.T, spec string, networks ...string) *nodeConfig {
	t.Helper()
	config := &nodeConfig{}
	require.NoError(t, yaml.UnmarshalStrict([]byte(spec), &config.Spec))
	config.Spec.Default()
	require.NoError(t, config.Spec.Validate())
	for _, text := range networks {
		var network v2alpha1.CiliumNetworkDriverNetworkSpec
		require.NoError(t, yaml.UnmarshalStrict([]byte(text), &network))
		config.Wishes = append(config.Wishes, *network.Wish())
	}
	return config
}

const (
	onEth0    = "device: {macvlan: {ifName: eth0}}"
	ipvlanOn0 = "device: {ipvlan: {ifName: eth0}}"
	allNodes  = `{deviceManagerConfigs: {macvlan: {enabled: true, parents: [{ifName: eth0, mode: vepa}]}},
 pools: [{name: lan, filter: {deviceManagers: [macvlan], parentIfNames: [eth0]}}]}`
)

func TestMerge(t *testing.T) {
	aliases := NodeFacts{
		NICs:     map[string]string{"default": "eth0", "uplink": "eth0", "eth0": "eth0"},
		Hardware: map[string]Hardware{"eth1": {PCIAddress: "0000:01:00.0", MaxVFs: 7, MaxMTU: 9000}},
	}
	const onEth1, anyMacvlan = "device: {macvlan: {ifName: eth1}}",
		"{deviceManagerConfigs: {macvlan: {enabled: true, parents: [{ifName: eth0}]}}, pools: [{name: p, filter: {deviceManagers: [macvlan]}}]}"
	physical := func(filter string) string {
		return "{deviceManagerConfigs: {netdev: {enabled: true}}, pools: [{name: p, filter: " + filter + "}]}"
	}
	for name, c := range map[string]struct {
		spec     string
		networks []string
		// outcomes has each wish's pool, or a part of the cause for which it is skipped after "!".
		outcomes []string
		pools    int
		warning  string
	}{
		"the default":           {"{}", []string{"device: {}"}, []string{"macvlan-default"}, 1, ""},
		"one NIC, one pool":     {"{}", []string{"device: {macvlan: {ifName: eth0}, pool: a}", onEth0}, []string{"a", "a"}, 1, ""},
		"an alternative name":   {"{}", []string{onEth0, "device: {macvlan: {ifName: uplink}}"}, []string{"macvlan-eth0", "macvlan-eth0"}, 1, ""},
		"default is its own":    {"{}", []string{onEth0, "device: {}"}, []string{"macvlan-eth0", "macvlan-default"}, 2, ""},
		"macvlan, then ipvlan":  {"{}", []string{onEth0, ipvlanOn0}, []string{"macvlan-eth0", "!another network uses eth0 for macvlan"}, 1, ""},
		"ipvlan, then default":  {"{}", []string{ipvlanOn0, "device: {}"}, []string{"ipvlan-eth0", "!uses eth0 for ipvlan"}, 1, ""},
		"ipvlan on another NIC": {"{}", []string{onEth0, "device: {ipvlan: {ifName: eth1}}"}, []string{"macvlan-eth0", "ipvlan-eth1"}, 2, ""},
		"VFs beside macvlan":    {"{}", []string{onEth0, "device: {sriov: {ifName: eth0}}"}, []string{"macvlan-eth0", "sriov-eth0"}, 2, ""},
		"a parent as a NIC":     {"{}", []string{onEth1, "device: {nic: {ifName: eth1}}"}, []string{"macvlan-eth1", "!excludes a pod's physical NIC"}, 1, ""},
		"a NIC as a parent":     {"{}", []string{"device: {nic: {ifName: eth1}}", onEth1}, []string{"nic-eth1", "!which excludes macvlan"}, 1, ""},
		"the node's own NIC":    {"{}", []string{"device: {nic: {ifName: eth0}}", onEth0}, []string{"!the node's own network", "macvlan-eth0"}, 1, ""},
		"too many VFs": {"{}", []string{"device: {sriov: {ifName: eth1, vfCount: 7}}", "device: {sriov: {ifName: eth1, vfCount: 8}}"},
			[]string{"sriov-eth1", "!supports at most 7"}, 1, ""},
		"too large an MTU": {"{}", []string{"{mtu: 9000, device: {sriov: {ifName: eth1}}}", "{mtu: 9001, device: {sriov: {ifName: eth1}}}"},
			[]string{"sriov-eth1", "!at most the MTU 9000"}, 1, ""},
		"a pool's own parent":        {anyMacvlan, []string{onEth0}, []string{"p"}, 1, ""},
		"a pool for any parent":      {anyMacvlan, []string{onEth1}, []string{"!would also offer eth1 to its other users"}, 1, ""},
		"and a wish that accepts it": {anyMacvlan, []string{"device: {macvlan: {ifName: eth1}, pool: p}"}, []string{"p"}, 1, ""},
		"a written NIC by name":      {physical("{ifNames: [eth1]}"), []string{onEth1}, []string{"!the node's config uses eth1"}, 1, ""},
		"a written NIC by address": {physical("{pciAddrs: ['0000:01:00.0']}"), []string{onEth1, onEth0},
			[]string{"!the node's config uses eth1", "macvlan-eth0"}, 2, ""},
		"two modes": {"{}", []string{"device: {macvlan: {ifName: eth0, mode: private}}", onEth0}, []string{"macvlan-eth0", `!mode "private"`}, 1, ""},
		"one name, two NICs": {"{}", []string{"device: {macvlan: {ifName: eth0}, pool: a}", "device: {macvlan: {ifName: eth1}, pool: a}"},
			[]string{"a", "wish-"}, 2, ""},
		"two ways to publish": {"{}", []string{"device: {sriov: {ifName: eth1}}", "device: {sriov: {ifName: eth1}, publish: PFs}"},
			[]string{"sriov-eth1", "sriov-eth1"}, 1, ""},

		"a written pool wins":    {allNodes, []string{onEth0}, []string{"lan"}, 1, `the mode "vepa"`},
		"and is not widened":     {allNodes, []string{"device: {macvlan: {ifName: eth0}, podCapabilities: NetAdmin}"}, []string{"lan"}, 1, "podCapabilities has no effect"},
		"nor is its parent":      {allNodes, []string{"device: {macvlan: {ifName: eth0, rdma: true}}"}, []string{"!does not share its RDMA"}, 1, ""},
		"a written parent wins":  {allNodes, []string{ipvlanOn0}, []string{"!the node's config uses eth0 for macvlan"}, 1, ""},
		"beside a written pool":  {allNodes, []string{"device: {macvlan: {ifName: eth1}}"}, []string{"macvlan-eth1"}, 2, ""},
		"a manager that is off":  {"deviceManagerConfigs: {macvlan: {}}", []string{onEth0}, []string{"!turns the device manager macvlan off"}, 0, ""},
		"a pool for everything":  {"pools: [{name: all, filter: {}}]", []string{"device: {nic: {ifName: eth1}}"}, []string{"!the pool all would also get"}, 1, ""},
		"and a wish that agrees": {"pools: [{name: all, filter: {}}]", []string{"device: {nic: {ifName: eth1}, pool: all}"}, []string{"all"}, 1, ""},
		"a pool without VFIO": {"pools: [{name: p, filter: {ifNames: [eth1]}}]",
			[]string{"{device: {nic: {ifName: eth1}}, deviceClass: {driver: vfio-pci}}"}, []string{"!does not allow vfio-pci"}, 1, ""},
		"a pool for Multus": {"pools: [{name: p, mode: AllocateOnly, filter: {pfNames: [eth1]}}]",
			[]string{"device: {sriov: {ifName: eth1}}"}, []string{"!leaves the NIC's devices to a CNI plugin"}, 1, ""},
	} {
		t.Run(name, func(t *testing.T) {
			config := configOf(t, c.spec, c.networks...)
			written := config.Spec.DeepCopy()
			m := Merge(config, aliases)
			for i, want := range c.outcomes {
				if o := m.Outcomes[i]; want[0] == '!' {
					require.Contains(t, o.Skipped, want[1:])
				} else {
					require.Equal(t, [2]string{want, ""}, [2]string{strings.TrimSuffix(o.Pool, o.Wish.Key), o.Skipped})
				}
			}
			require.Contains(t, m.Outcomes[0].Warning, c.warning)
			require.Equal(t, c.warning == "", m.Outcomes[0].Warning == "")
			require.Len(t, m.Spec.Pools, c.pools)
			require.Equal(t, written, &config.Spec, "the input is not changed")
			for i, pool := range written.Pools {
				pool.WishedDevices = m.Spec.Pools[i].WishedDevices
				require.Equal(t, pool, m.Spec.Pools[i], "a written pool stays as it is")
			}
		})
	}
}

func TestPFGetsTheLargestSettings(t *testing.T) {
	m := Merge(configOf(t, "{}", "device: {sriov: {ifName: eth1, vfCount: 6}}",
		"{mtu: 9000, device: {sriov: {ifName: eth1, vfCount: 2}}}"), NodeFacts{})
	require.Equal(t, []v2alpha1.SRIOVDeviceConfig{{IfName: "eth1", VfCount: 6, MTU: 9000, WaitForDrain: true}},
		m.Spec.DeviceManagerConfigs.SRIOV.Wished)
}

func TestSelectorsShareAttributes(t *testing.T) {
	on := func(selector string) string { return "device: {nodeSelector: " + selector + "}" }
	networks := []string{on("{matchLabels: {rack: r0}}"), on("{matchExpressions: [{key: rack, operator: In, values: [r0]}]}")}
	for i := 1; i <= maxAttributes; i++ {
		networks = append(networks, on(fmt.Sprintf("{matchLabels: {rack: r%d}}", i)))
	}
	m := Merge(configOf(t, "{}", networks...), NodeFacts{})
	require.Equal(t, m.Outcomes[0].Wish, m.Outcomes[1].Wish, "two spellings of one selector")
	last := len(networks) - 1
	require.Empty(t, m.Outcomes[last-1].Skipped)
	require.Contains(t, m.Outcomes[last].Skipped, "8 by other networks")
}

func TestOwns(t *testing.T) {
	macvlan := func(nic string) poolfilter.Port { return poolfilter.Port{Manager: "macvlan", NIC: nic} }
	m := Merge(configOf(t, allNodes, onEth0, "device: {macvlan: {ifName: typo}}", "device: {bridge: {ifName: br0}}"),
		NodeFacts{})
	require.True(t, m.Owns(macvlan("typo"), "macvlan.parents[1].ifName"))
	require.True(t, m.Owns(poolfilter.Port{Manager: "bridge"}, ""))
	require.False(t, m.Owns(macvlan("eth0"), "macvlan.parents[0].ifName"))
	require.False(t, m.Owns(poolfilter.Port{Manager: "dummy"}, "dummy.count"))

	m = Merge(configOf(t, "deviceManagerConfigs: {sriov: {enabled: true, ifaces: [{ifName: eth1}]}}",
		"device: {sriov: {ifName: eth1, vfCount: 99}}"), NodeFacts{})
	require.True(t, m.Owns(poolfilter.Port{Manager: "sr-iov", NIC: "eth1"}, "wishes.vfCount"))
	require.False(t, m.Owns(poolfilter.Port{Manager: "sr-iov", NIC: "eth1"}, "sriov.ifaces[0].ifName"))
}

func TestNetworksOnMissingNICsCrowdOutNone(t *testing.T) {
	var networks []string
	for i := range 40 {
		networks = append(networks, fmt.Sprintf("device: {macvlan: {ifName: nope%d}}", i))
	}
	m := Merge(configOf(t, "{}", append(networks, onEth0)...), NodeFacts{})
	require.Empty(t, m.Outcomes[40].Skipped)
	require.Len(t, m.Spec.DeviceManagerConfigs.Macvlan.Parents, 41)
}

func TestNodeChoosesAmongNames(t *testing.T) {
	config := configOf(t, "{}", "device: {macvlan: {ifName: eth0}, otherIfNames: [eno1, eno2]}", "device: {macvlan: {ifName: eno2}}")
	own, other := IDOf(&config.Wishes[0]), IDOf(&config.Wishes[1])
	for _, c := range []struct {
		name, want string
		nics       []string
		holds      []Hold
	}{
		{"its first name", "eth0", []string{"eno1", "eth0"}, nil},
		{"the first that it has", "eno1", []string{"eno2", "eno1"}, nil},
		{"none", "eth0", []string{"eth9"}, nil},
		{"that of its pod", "eno2", []string{"eth0", "eno2"}, []Hold{{Device: "macvlan-eno2", Wish: own}}},
		{"not that of a deleted network's pod", "eth0", []string{"eth0", "eno2"}, []Hold{{Device: "macvlan-eno2", Wish: ID{"old", "old"}}}},
		{"not that of another's pod", "eth0", []string{"eth0", "eno2"}, []Hold{{Device: "macvlan-eno2", Wish: other}}},
	} {
		node := NodeFacts{NICs: map[string]string{}}
		for _, name := range c.nics {
			node.NICs[name] = name
		}
		o := Merge(config, node.With(c.holds)).Outcomes[0]
		require.Equal(t, []string{c.want}, o.Devices.ParentIfNames, c.name)
	}
}

func TestReturningPodsGetTheirDevices(t *testing.T) {
	node := NodeFacts{
		NICs:     map[string]string{"eth1": "eth1"},
		Hardware: map[string]Hardware{"eth1": {PCIAddress: "0000:01:00.0", MaxVFs: 7, VFOffset: 128, VFStride: 2}},
	}
	config := configOf(t, "{}", "device: {sriov: {ifName: eth1}}", "device: {macvlan: {ifName: eth1, links: 2}}")
	for devices, want := range map[string][2]int32{
		"0000-01-10-6":                           {4, 2},
		"0000-01-10-7 0000-01-11-6":              {0, 2}, // These are another PF's.
		"pf-0000-01-00-0 0000-01-10-0":           {2, 2},
		"0000-01-10-0 0000-01-10-0":              {1, 2},
		"macvlan-eth1-57":                        {0, 58},
		"macvlan-eth1 macvlan-eth1 macvlan-eth1": {0, 3},
	} {
		var holds []Hold
		for device := range strings.FieldsSeq(devices) {
			holds = append(holds, Hold{Device: device, IsReturning: true})
		}
		m := Merge(config, node.With(holds)).Spec.DeviceManagerConfigs
		require.Equal(t, want, [2]int32{m.SRIOV.Wished[0].VfCount, m.Macvlan.Parents[0].Links}, devices)
	}
}

// Both networks had pods in the mode bridge. The older one was then edited, and its holds have got its new wish.
func TestEditedModeTakesNoNICFromPods(t *testing.T) {
	const private = "device: {macvlan: {ifName: eth0, mode: private}}"
	nics := NodeFacts{NICs: map[string]string{"eth0": "eth0", "uplink": "eth0"}}
	config := configOf(t, "{}", private, "device: {macvlan: {ifName: uplink}}")
	holds := func(edited, other Stage) []Hold {
		return []Hold{
			{Device: "macvlan-eth0", Wish: IDOf(&config.Wishes[0]), Stage: edited},
			{Device: "macvlan-eth0", Wish: IDOf(&config.Wishes[1]), Stage: other},
		}
	}
	config.Status.Wishes = []v2alpha1.WishStatus{
		{Key: config.Wishes[0].Key, Skipped: "a rival"}, {Key: config.Wishes[1].Key},
	}
	running := Merge(configOf(t, "{}", onEth0), nics).Modes()
	for name, c := range map[string]struct {
		modes      Modes
		holds      []Hold
		editedWins bool
	}{
		"running pods":                {running, holds(Prepared, Prepared), false},
		"a rival's pod that waits":    {running, holds(Prepared, Allocated), false},
		"after a reboot":              {ReportedModes(config), holds(Recorded, Recorded), false},
		"no pods":                     {running, nil, true},
		"only its own pod that waits": {running, holds(Allocated, Allocated)[:1], true},
	} {
		node := nics.With(c.holds)
		node.Modes = c.modes
		require.Equal(t, c.editedWins, Merge(config, node).Of(config.Wishes[0].Key).Skipped == "", name)
	}
}
