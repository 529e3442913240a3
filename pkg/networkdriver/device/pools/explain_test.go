// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package pools

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// typicalNode has two PFs with two VFs each, a dummy interface, and an uplink that is not published.
func typicalNode() NodeState {
	node := NodeState{Taints: true, Skipped: map[types.DeviceManagerType][]types.Skipped{
		"sr-iov": nil, "dummy": nil,
		"netdev": {{Device: "0000-01-00-0", Reason: "its interface eno1 is part of the node's own network"}},
	}}
	add := func(i device.Info) {
		node.Devices = append(node.Devices,
			&tables.DRADevice{Name: i.Name, Manager: i.Manager, Dev: devicetest.FakeDevice{Description: i}})
	}
	for n := range 4 {
		pf := n / 2
		address := fmt.Sprintf("0000:03:10.%d", n)
		add(device.Info{
			Traits: device.Traits{Manager: "sr-iov", Noun: "a VF", IgnoresParentIfNames: true},
			Name:   device.PCIName(address), KernelIfName: fmt.Sprintf("ens1f%dv%d", pf, n%2),
			PCI: device.PCI{Address: address, Vendor: "0x8086", DeviceID: "0x10ca", Driver: "igbvf"},
			VF: device.VF{PFName: fmt.Sprint("ens1f", pf), Index: n % 2, PF: device.PCI{
				Address: fmt.Sprint("0000:03:00.", pf), Vendor: "0x8086", DeviceID: "0x10c9", Driver: "igb",
			}},
		})
	}
	add(device.Info{Traits: device.Traits{Manager: "dummy", Noun: "a dummy interface", IgnoresPFNames: true}, Name: "dummy0"})
	return node
}

func TestExplainFilter(t *testing.T) {
	vfs := []string{"sr-iov"}
	for _, test := range []struct {
		filter *filter
		want   string
	}{
		{&filter{DeviceManagers: vfs, PfNames: []string{"ens1f0#0-3"}, VendorIDs: []string{"8086", "15b3"}}, ""},
		{nil, "the pool has no filter"},
		{&filter{PciAddrs: []string{"03:00.1"}}, "the nearest is 0000-03-10-2, but pciAddrs has 03:00.1 and the device has " +
			"0000:03:10.2 (0000:03:00.1 belongs to its PF, so select a PF with pfNames, pfPciAddrs or pfDeviceIDs)"},
		{&filter{Drivers: []string{"igb"}}, "drivers has igb and the device has igbvf (igb belongs to its PF"},
		{&filter{DeviceIDs: []string{"10C9"}}, "0x10c9 belongs to its PF"},
		{&filter{IfNames: []string{"ens1f1"}}, "ens1f1 belongs to its PF"},
		{&filter{DeviceManagers: vfs, PfNames: []string{"ens1f1np1"}}, "pfNames has ens1f1np1 and the device has ens1f1#0"},
		{&filter{DeviceManagers: vfs, PfNames: []string{"ens1f1#4-7"}}, "pfNames has ens1f1#4-7 and the device has ens1f1#0"},
		{&filter{DeviceManagers: vfs, PfNames: []string{"ens1f0#3-0"}}, "ens1f0#3-0: the range 3-0 is reversed; write 0-3"},
		{&filter{DeviceManagers: vfs, PfNames: []string{"ens1f0", "ens1fl"}}, "pfNames: no device of the pool matches ens1fl"},
		{&filter{DeviceManagers: []string{"macvlan"}}, "set enabled: true"},
		{&filter{DeviceManagers: []string{"netdev"}}, "have found none; skippedDevices lists"},
		{&filter{IfNames: []string{"eno1"}}, "the nearest, 0000-01-00-0, is not published: its interface eno1 is part of"},
		{&filter{PciAddrs: []string{"01:00.0"}}, "the nearest, 0000-01-00-0, is not published"},
		{&filter{PfNames: []string{"ens1f0"}}, "pfNames does not apply to a dummy interface"},
		{&filter{ParentIfNames: []string{"ens1f0"}}, "parentIfNames does not apply to a VF"},
	} {
		got := Explain([]v2alpha1.CiliumNetworkDriverDevicePoolConfig{pool("p", test.filter)}, typicalNode())["p"]
		require.Contains(t, got, test.want)
		require.Equal(t, test.want == "", got == "", got)
	}
}

func TestExplainListsPhysicalNICs(t *testing.T) {
	node := typicalNode()
	for _, name := range []string{"eth2", "eth1"} {
		info := device.Info{Traits: device.Traits{Manager: "netdev"}, Name: name, KernelIfName: name}
		node.Devices = append(node.Devices,
			&tables.DRADevice{Name: name, Manager: info.Manager, Dev: devicetest.FakeDevice{Description: info}})
	}
	wrong := pool("p", &filter{DeviceManagers: []string{"netdev"}, IfNames: []string{"eth9"}})
	require.Contains(t, Explain([]v2alpha1.CiliumNetworkDriverDevicePoolConfig{wrong}, node)["p"], "(candidates: eth1, eth2)")
}

func TestExplainNamesPolicyRoutedNICs(t *testing.T) {
	node := typicalNode()
	node.Skipped["netdev"] = []types.Skipped{{Device: "nic0", Reason: "rail0 has a default route", WantedBy: "p"}}
	for name, f := range map[string]*filter{"empty": {DeviceManagers: []string{"netdev"}}, "with other devices": {}} {
		messages := Explain([]v2alpha1.CiliumNetworkDriverDevicePoolConfig{pool("p", f)}, node)
		require.Regexp(t, "^nic0 is not published: rail0 has a default route; .*--policy-routed", messages["p"], name)
	}
	require.Empty(t, Explain([]v2alpha1.CiliumNetworkDriverDevicePoolConfig{pool("other", &filter{})}, node))
}

func TestExplainSettings(t *testing.T) {
	all := pool("a", &filter{})
	all.Mode = v2alpha1.ModeAllocateOnly
	all.FaultEffect = v2alpha1.FaultEffectNoExecute
	all.Attributes = Attributes{"eswitchMode": "x", "rack": "r1"}
	configs := []v2alpha1.CiliumNetworkDriverDevicePoolConfig{all, pool("b", &filter{})}
	node := typicalNode()
	require.Equal(t, map[string]string{
		"a": "attributes: the device's own eswitchMode replaces the pool's, so choose another name; " +
			"mode: AllocateOnly gives a CNI plugin only devices with a PCI address, which a dummy interface lacks",
		"b": "all matching devices are in other pools, such as 0000-03-10-0 in a; to fix it: make the filters disjoint",
	}, Explain(configs, node))
	node.Taints = false
	require.Contains(t, Explain(configs, node)["a"], "faultEffect: NoExecute evicts no pod")
}
