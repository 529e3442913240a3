// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package forecast

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
)

const serves = "serves"

func newConfig(t *testing.T) (config *nodeConfig) {
	require.NoError(t, yaml.UnmarshalStrict([]byte(`
metadata: {name: node1}
status:
  conditions: [{type: Ready, status: "True"}]
  interfaces:
  - {name: eth0, otherNames: [default], mtu: 1500, hasAddress: true}
  - {name: eth1, otherNames: [storage], mtu: 1500, vfs: 4, maxVFs: 8, maxMTU: 9000}
  - {name: eth2, mtu: 1500, noCarrier: true}
  - {name: br0, type: bridge, mtu: 1500}
`), &config))
	return config
}

func specOf(t *testing.T, text string) (spec *v2alpha1.CiliumNetworkDriverNetworkSpec) {
	require.NoError(t, yaml.UnmarshalStrict([]byte("{"+text+"}"), &spec))
	return spec
}

func outcome(config *nodeConfig, spec *v2alpha1.CiliumNetworkDriverNetworkSpec, change Change) string {
	change.Networks = append(change.Networks, spec)
	node := Of(config, change)
	if why := node.Undecided[spec.Wish().Key]; why != "" {
		return "undecided: " + why
	}
	if _, v := serving.Of(node.Config).Network(spec, spec.Wish()); v.State != serving.Serves {
		return "fails: " + v.String()
	}
	if reset, found := node.Resets[spec.Wish().Key]; found {
		return fmt.Sprint("resets: ", reset)
	}
	return serves
}

func TestNewWish(t *testing.T) {
	for text, want := range map[string]string{
		"device: {}":                           serves,
		"device: {macvlan: {ifName: storage}}": serves,
		"device: {macvlan: {ifName: eth9}, otherIfNames: [eth1]}":    serves,
		"device: {macvlan: {ifName: eth9}}":                          "fails: the node has no interface eth9",
		"device: {macvlan: {ifName: eth1}}, mtu: 9000":               "fails: eth1 has the MTU 1500",
		"device: {macvlan: {ifName: eth2}}":                          "undecided: eth2 is down",
		"device: {bridge: {ifName: br0}}":                            serves,
		"device: {bridge: {ifName: br0}}, vlan: 7":                   "fails: the bridge br0 does not separate VLANs",
		"device: {bridge: {ifName: br1, create: true}}":              serves,
		"device: {bridge: {ifName: eth1}}":                           "fails: eth1 is not a bridge",
		"device: {nic: {ifName: eth1}}":                              serves,
		"device: {nic: {ifName: eth0}}":                              "fails: eth0 is part of the node's own network",
		"device: {sriov: {ifName: eth1}}":                            serves,
		"device: {sriov: {ifName: eth0}}":                            "fails: eth0 does not support SR-IOV",
		"device: {sriov: {ifName: eth1, vfCount: 9}}":                "fails: 9 VFs are wanted",
		"device: {sriov: {ifName: eth1}}, mtu: 9000":                 "resets: {eth1 true}",
		"device: {sriov: {ifName: eth1}}, mtu: 9100":                 "fails: eth1 supports at most the MTU 9000",
		"device: {sriov: {ifName: eth1}}, deviceClass: {rdma: true}": "undecided: it reports the RDMA device",
	} {
		assert.Regexp(t, "^"+want, outcome(newConfig(t), specOf(t, text), Change{}), text)
	}
}

func TestIncompleteReportDecidesNothing(t *testing.T) {
	typo := specOf(t, "device: {macvlan: {ifName: eth9}}")
	config := newConfig(t)
	config.Status.MoreInterfaces = true
	require.Contains(t, outcome(config, typo, Change{}), "undecided: it reports only some")
	config.Status.Interfaces = nil
	require.Contains(t, outcome(config, typo, Change{}), "undecided: it does not report")
}

func TestAnotherMode(t *testing.T) {
	old := specOf(t, "device: {macvlan: {ifName: eth1}}").Wish()
	config := newConfig(t)
	config.Wishes = []v2alpha1.Wish{*old}
	private := specOf(t, "device: {macvlan: {ifName: eth1, mode: private}}")
	key := sets.New(old.Key)
	require.Contains(t, outcome(config, private, Change{}), "fails: another network uses eth1")
	require.Equal(t, serves, outcome(config, private, Change{Dropped: key}))
	require.Contains(t, outcome(config, private, Change{Dropped: key, Held: key}),
		"undecided: the network's running pods")
}

func TestMTUOfAPhysicalNIC(t *testing.T) {
	fits := specOf(t, "device: {nic: {ifName: eth1}}, mtu: 9000")
	exceeds := specOf(t, "device: {nic: {ifName: eth1}}, mtu: 9100")
	inUse := Of(newConfig(t), Change{Networks: []*v2alpha1.CiliumNetworkDriverNetworkSpec{fits}}).Config
	inUse.Status.Wishes[0].NICs[0].MaxMTU = 0 // The agent reports none.
	for _, config := range []*nodeConfig{newConfig(t), inUse} {
		require.Equal(t, serves, outcome(config, fits, Change{}))
		require.Contains(t, outcome(config, exceeds, Change{}), "fails: eth1 supports at most the MTU 9000")
	}
}

func TestUnlistedParentMayBeAVF(t *testing.T) {
	mayBeOnVF := func(config *nodeConfig, text string) bool {
		spec := specOf(t, text)
		node := Of(config, Change{Networks: []*v2alpha1.CiliumNetworkDriverNetworkSpec{spec}})
		return node.MayBeOnVF.Has(spec.Wish().Key)
	}
	config := newConfig(t)
	require.True(t, mayBeOnVF(config, "device: {macvlan: {ifName: eth1v0}}"))
	require.False(t, mayBeOnVF(config, "device: {macvlan: {ifName: eth1}}"))
	require.False(t, mayBeOnVF(config, "device: {sriov: {ifName: eth1v0}}"))
	config.Status.Interfaces[1].VFs = 0
	require.False(t, mayBeOnVF(config, "device: {macvlan: {ifName: eth1v0}}"))
}
