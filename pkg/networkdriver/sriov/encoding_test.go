// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

func TestRestore(t *testing.T) {
	node := newNode(t)
	m, d, pf := discovered(t, node, Params{})
	node.kernel.vfs[pf][0] = VFSettings{VLAN: 9, QoS: 2, MAC: d.MAC}
	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(1001)))
	require.NoError(t, err)
	data, err := dev.Encode(device.Journal)
	require.NoError(t, err)

	restored, err := devicetest.From(m.Decode(data, device.Journal))
	require.NoError(t, err)
	require.Equal(t, "0000:03:00.0", restored.Info().VF.PF.Address, "the record of a share is checked against the PF")
	restored.(*VFDevice).facts = nil
	require.Equal(t, dev, restored)

	// Another agent, whose node no longer has the device.
	node.remove("bus/pci/devices/0000:03:10.0")
	_, err = node.manager(Params{}).Decode(data, device.ClaimStatus)
	require.NoError(t, err)
}

// Without a journal entry, a share of a PF is restored only if its pool selects the VF that is decoded from the record.
func TestRestoredVFHasAlternativeNames(t *testing.T) {
	node := newNode(t)
	m := node.manager(Params{})
	type filter = v2alpha1.CiliumNetworkDriverDeviceFilter
	selects := func(f filter) bool {
		dev, err := devicetest.From(m.Decode([]byte(goodRecord), device.ClaimStatus))
		require.NoError(t, err)
		return dev.Info().Match(&f)
	}
	require.True(t, selects(filter{PfNames: []string{"altens1f0"}}))
	require.True(t, selects(filter{IfNames: []string{"a"}}), "the VF had this name before the agent removed it for a pod")
	require.False(t, selects(filter{IfNames: []string{"b"}}))
	require.False(t, selects(filter{PfNames: []string{"a"}}), "the record cannot name the PF")
}

// A forged record cannot make Free touch another VF, a PF, or a device that is not a VF.
func TestRestoreForgedPF(t *testing.T) {
	node := newNode(t)
	m, d, pf := discovered(t, node, Params{})
	other := node.pf("0000:04:00.0", "ens2f0", 7)
	node.kernelVF("0000:04:00.0", 0, "0000:04:10.0", "ens2f0v0")
	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	forged := *dev.(*VFDevice)
	forged.PFName = "ens2f0"
	forged.VFID = 1
	data, err := json.Marshal(&forged)
	require.NoError(t, err)
	restored, err := devicetest.From(m.Decode(data, device.ClaimStatus))
	require.NoError(t, err)
	require.Equal(t, dev.Info().Attributes(), restored.Info().Attributes())
	node.kernel.vfs[pf][1], node.kernel.vfs[other][0], node.kernel.vfs[other][1] = VFSettings{VLAN: 5}, VFSettings{VLAN: 5}, VFSettings{VLAN: 5}
	require.NoError(t, release(t.Context(), restored, withVLAN(5)))
	require.Equal(t, map[int]VFSettings{0: {}, 1: {VLAN: 5}}, node.kernel.vfs[pf])
	require.Equal(t, map[int]VFSettings{0: {VLAN: 5}, 1: {VLAN: 5}}, node.kernel.vfs[other])

	forged.Addr = pfAddr
	data, err = json.Marshal(&forged)
	require.NoError(t, err)
	_, err = m.Decode(data, device.ClaimStatus)
	require.ErrorIs(t, err, errNotVF)
}

const goodRecord = `{"pciAddr":"0000:03:10.0","kernelIfName":"ens1f0v0","mtu":1500,"mac":"02:00:00:00:00:03","pfName":"ens1f0",
"vfID":0,"vendor":"0x8086","deviceID":"0x10ca","driver":"igbvf","pcieRoot":"pci0000:00","numaNode":0,"future":true,
"original":{"link":{"name":"ens1f0v0","altNames":["a"],"mtu":1500,"mac":"02:00:00:00:00:03","up":true},"vf":{"vlan":9,"qos":1,"mac":"02:00:00:00:00:03"}}}`

func TestRestoreRefuses(t *testing.T) {
	node := newNode(t)
	m := node.manager(Params{})
	_, err := m.Decode([]byte(goodRecord), device.ClaimStatus)
	require.NoError(t, err)

	for _, tc := range []struct{ old, new, want string }{
		{`"0000:03:10.0"`, `"../../0000:03:10.0"`, "pciAddr"},
		{`"0000:03:10.0"`, `""`, "pciAddr"},
		{`"0000:03:10.0"`, `"0000:03:10.0\n"`, "pciAddr"},
		{`"0000:03:10.0"`, `"0000:03:10.8"`, "pciAddr"},
		{`"kernelIfName":"ens1f0v0"`, `"kernelIfName":"a/b"`, "kernelIfName"},
		{`"kernelIfName":"ens1f0v0"`, `"kernelIfName":""`, "kernelIfName"},
		{`"pfName":"ens1f0"`, `"pfName":".."`, "pfName"},
		{`"pfName":"ens1f0"`, `"pfName":""`, "pfName"},
		{`"vfID":0`, `"vfID":-1`, "vfID"},
		{`"vfID":0`, `"vfID":1.5`, "vfID"},
		{`"mtu":1500,"mac":"02:00:00:00:00:03","pfName"`, `"mtu":-1,"pfName"`, "mtu"},
		{`"mac":"02:00:00:00:00:03","pfName"`, `"mac":"02-00-00-00-00-03","pfName"`, "mac"},
		{`"mac":"02:00:00:00:00:03","pfName"`, `"mac":"02:00:00:00:00:00:00:03","pfName"`, "mac"},
		{`"0x8086"`, `"8086"`, "vendor"},
		{`"0x10ca"`, `"0x10cag"`, "deviceID"},
		{`"igbvf"`, `"ig/bvf"`, "driver"},
		{`"igbvf"`, `""`, "driver"},
		{`"pci0000:00"`, `"pci"`, "pcieRoot"},
		{`"numaNode":0`, `"numaNode":-1`, "numaNode"},
		{`"name":"ens1f0v0"`, `"name":"far too long a name"`, "original.link.name"},
		{`"name":"ens1f0v0"`, `"name":""`, "original.link.name"},
		{`["a"]`, `["a b"]`, "original.link.altNames[0]"},
		{`["a"]`, `["` + strings.Repeat("a", 128) + `"]`, "original.link.altNames[0]"},
		{`["a"]`, `[` + strings.Repeat(`"a",`, 64) + `"a"]`, "original.link.altNames"},
		{`"mtu":1500,"mac":"02:00:00:00:00:03","up"`, `"mtu":99999999,"up"`, "original.link.mtu"},
		{`"mac":"02:00:00:00:00:03","up"`, `"mac":"x","up"`, "original.link.mac"},
		{`"vlan":9`, `"vlan":4096`, "original.vf.vlan"},
		{`"up":true`, `"alias":"` + strings.Repeat("a", 256) + `"`, "original.link.alias"},
		{`"vf":{`, `"permanentMAC":"x","vf":{`, "original.permanentMAC"},
		{`"qos":1`, `"qos":8`, "original.vf.qos"},
		{`"qos":1`, `"vlanProto":2048`, "original.vf.vlanProto"},
		{`"mac":"02:00:00:00:00:03"}`, `"mac":"02:00:00"}`, "original.vf.mac"},
		{`"original"`, `"forgotten"`, "original"},
		{goodRecord, `[]`, "decode VF"},
		{goodRecord, `null`, "pciAddr"},
		{goodRecord, ``, "decode VF"},
		{goodRecord, goodRecord + goodRecord, "decode VF"},
	} {
		data := strings.Replace(goodRecord, tc.old, tc.new, 1)
		require.NotEqual(t, goodRecord, data, "%s is not in the record", tc.old)
		dev, err := devicetest.From(m.Decode([]byte(data), device.ClaimStatus))
		require.Nil(t, dev, data)
		require.ErrorContains(t, err, tc.want, data)
	}

	// A VF without an interface needs none in its record.
	dpdk := strings.NewReplacer(`"kernelIfName":"ens1f0v0",`, "", `"name":"ens1f0v0",`, "", "igbvf", "vfio-pci").Replace(goodRecord)
	dev, err := devicetest.From(m.Decode([]byte(dpdk), device.ClaimStatus))
	require.NoError(t, err)
	require.True(t, dev.Link().IsZero())
}

// An older agent stored only these fields of the link.
func TestRestoreOldRecord(t *testing.T) {
	dev, err := devicetest.From(newNode(t).manager(Params{}).Decode([]byte(goodRecord), device.ClaimStatus))
	require.NoError(t, err)
	require.Equal(t, nic.State{Name: "ens1f0v0", AltNames: []string{"a"}, MTU: 1500, MAC: "02:00:00:00:00:03", Up: true}, dev.HostState(),
		"what is not there is not known")
	require.Equal(t, nic.PCI("0000:03:10.0"), dev.Link())
	require.Equal(t, VFSettings{VLAN: 9, QoS: 1, MAC: "02:00:00:00:00:03"}, dev.(*VFDevice).Original.VF)

	_, err = newNode(t).manager(Params{}).Decode([]byte(strings.Replace(goodRecord, `["a"]`, `["a%b"]`, 1)), device.ClaimStatus)
	require.NoError(t, err, "the kernel takes it for an alternative name")
}

// Values that sysfs provides are never taken from the record.
func TestRestoreBelievesSysfs(t *testing.T) {
	node := newNode(t)
	node.write(filepath.Join(bus, "0000:03:10.0", "numa_node"), "1")
	m, d, _ := discovered(t, node, Params{})
	forged := strings.NewReplacer(`"pfName":"ens1f0"`, `"pfName":"eth0"`, `"vfID":0`, `"vfID":3`, `0x8086`, `0x15b3`, `0x10ca`, `0x1018`, `igbvf`, `vfio-pci`,
		`pci0000:00`, `pci0000:80`, `"numaNode":0`, `"numaNode":7`).Replace(goodRecord)
	dev, err := devicetest.From(m.Decode([]byte(forged), device.ClaimStatus))
	require.NoError(t, err)
	require.Equal(t, d.Info().Attributes(), dev.Info().Attributes())
	require.Equal(t, nic.PCI("0000:03:10.0"), dev.Link())

	// If the VF has lost its driver or the PF its interface, the values from Setup are used.
	node.remove(filepath.Join(bus, "0000:03:10.0", "driver"))
	node.hideNetdev(pfAddr, pfName)
	dev, err = devicetest.From(m.Decode([]byte(goodRecord), device.ClaimStatus))
	require.NoError(t, err)
	stored := d.Info().Attributes()
	delete(stored, "pfMTU")
	require.Equal(t, stored, dev.Info().Attributes())
}

// If another program rebinds a prepared VF, the agent still returns the interface to the host network namespace and
// restores the VF settings on the PF.
func TestRestoreReboundVF(t *testing.T) {
	const addr = "0000:03:10.0"
	prepare := func(t *testing.T, node *tree) (record []byte, pf int) {
		_, d, pf := discovered(t, node, Params{})
		dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
		require.NoError(t, err)
		require.Equal(t, VFSettings{VLAN: 5}, node.kernel.vfs[pf][0])
		record, err = dev.Encode(device.ClaimStatus)
		require.NoError(t, err)
		return record, pf
	}
	restore := func(t *testing.T, node *tree, record []byte) device.Extended {
		dev, err := devicetest.From(node.manager(Params{}).Decode(record, device.ClaimStatus))
		require.NoError(t, err)
		// The record may be written again.
		again, err := dev.Encode(device.ClaimStatus)
		require.NoError(t, err)
		same, err := devicetest.From(node.manager(Params{}).Decode(again, device.ClaimStatus))
		require.NoError(t, err)
		require.Equal(t, dev.Link(), same.Link())
		require.Equal(t, dev.HostState(), same.HostState())
		return dev
	}
	restorePFSettings := func(t *testing.T, node *tree, dev device.Extended, pf int) {
		require.NoError(t, release(t.Context(), dev, withVLAN(5)))
		require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
	}
	toVFIO := func(node *tree) {
		node.hideNetdev(addr, "ens1f0v0")
		node.bind(addr, "vfio-pci")
	}

	t.Run("to vfio-pci", func(t *testing.T) {
		node := newNode(t)
		record, pf := prepare(t, node)
		toVFIO(node)
		dev := restore(t, node, record)
		require.Equal(t, nic.PCI(addr), dev.Link(), "it is looked for, and sysfs says that there is none")
		require.Equal(t, "ens1f0v0", dev.HostState().Name)
		restorePFSettings(t, node, dev, pf)
	})
	t.Run("from vfio-pci", func(t *testing.T) {
		node := newNode(t)
		toVFIO(node)
		record, pf := prepare(t, node)
		node.bind(addr, "igbvf")
		node.showNetdev(node.kernel.links[3])
		dev := restore(t, node, record)
		require.True(t, dev.Link().IsZero(), "the interface is already in the host network namespace")
		restorePFSettings(t, node, dev, pf)
	})
	// Only a forged record can cause this.
	t.Run("from vfio-pci, the interface is away", func(t *testing.T) {
		node := newNode(t)
		toVFIO(node)
		record, pf := prepare(t, node)
		node.bind(addr, "igbvf")
		dev := restore(t, node, record)
		require.Equal(t, nic.PCI(addr), dev.Link())
		require.Zero(t, dev.HostState())
		restorePFSettings(t, node, dev, pf)
	})
}

// The journal's settings are neither written to nor read from the claim status. A forged record could otherwise make a
// pod's settings permanent.
func TestSettingsAreNotRecorded(t *testing.T) {
	node := newNode(t)
	m, d, _ := discovered(t, node, Params{})
	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	require.NotEmpty(t, dev.(*VFDevice).Original.Settings)
	record, err := dev.Encode(device.ClaimStatus)
	require.NoError(t, err)
	require.NotContains(t, string(record), "settings")
	note, err := dev.Encode(device.Journal)
	require.NoError(t, err)
	forged, err := devicetest.From(m.Decode(note, device.ClaimStatus))
	require.NoError(t, err, "an older agent takes a note")
	require.Nil(t, forged.(*VFDevice).Original.Settings)

	_, err = forged.(*VFDevice).withJournalData([]byte(`{"settings":{"ring sizes":[-1]}}`))
	require.ErrorContains(t, err, "decode VF")
	_, err = forged.(*VFDevice).withJournalData([]byte(`{"settings":{"ring sizes":[` + strings.Repeat("1,", 5000) + `1]}}`))
	require.ErrorContains(t, err, `settings: "ring sizes": 5001 numbers are more than`)
	before, err := forged.(*VFDevice).withJournalData(record)
	require.NoError(t, err, "an older agent has noted none")
	require.Nil(t, before.(*VFDevice).Original.Settings)
}

func FuzzJournalData(f *testing.F) {
	f.Add([]byte(goodRecord))
	f.Add([]byte(`{"settings":{"flow rules":[],"features":[1,2,3,4]}}`))
	m := newManager(withState(Params{SysfsPath: filepath.Join(f.TempDir(), "none")}), &fakeKernel{})
	f.Fuzz(func(t *testing.T, data []byte) {
		dev, err := devicetest.From(m.Decode([]byte(goodRecord), device.ClaimStatus))
		require.NoError(t, err)
		updated, err := dev.(*VFDevice).withJournalData(data)
		if err != nil {
			return
		}
		again, err := device.From(updated).Encode(device.Journal)
		require.NoError(t, err)
		same, err := dev.(*VFDevice).withJournalData(again)
		require.NoError(t, err)
		require.Equal(t, updated, same)
		require.Nil(t, dev.(*VFDevice).Original.Settings, "devices are immutable")
	})
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(goodRecord))
	f.Add([]byte(`{"pciAddr":"0000:03:10.0","original":{}}`))
	f.Add([]byte(strings.Replace(goodRecord, `["a"]`, `[]`, 1)))
	f.Add([]byte(strings.Replace(goodRecord, `"up":true`, `"up":true,"alias":"x","group":7,"txQueueLen":10,"sizes":{"gso":65536,"gsoSegs":65535}`, 1)))
	f.Add([]byte(strings.Replace(goodRecord, `"future":true`, `"settings":{"flow rules":[1]},"strayed":true,"manager":{}`, 1)))
	m := newManager(withState(Params{SysfsPath: filepath.Join(f.TempDir(), "none")}), &fakeKernel{})
	f.Fuzz(func(t *testing.T, data []byte) {
		dev, err := devicetest.From(m.Decode(data, device.ClaimStatus))
		if err != nil {
			return
		}
		// An accepted record survives a round trip unchanged, and has a name that the driver could have generated.
		out, err := dev.Encode(device.ClaimStatus)
		require.NoError(t, err)
		again, err := devicetest.From(m.Decode(out, device.ClaimStatus))
		require.NoError(t, err)
		if link := &dev.(*VFDevice).Original.Link; len(link.AltNames) == 0 {
			link.AltNames = nil // an empty list equals nil
		}
		require.Equal(t, dev, again)
		require.Equal(t, device.PCIName(dev.(*VFDevice).Addr), dev.Info().Name)
		require.NotContains(t, dev.HostState().Name, "/")
		require.NoError(t, dev.Validate(types.DeviceConfig{}))
	})
}
