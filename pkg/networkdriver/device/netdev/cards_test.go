// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const cardAddr, cardName, cardDir = "0000:03:00.0", "0000-03-00-0", "bus/pci/devices/0000:03:00.0/"

func TestInfiniBandNIC(t *testing.T) {
	h := newHost(t)
	h.card(cardAddr, "", "pci", cardAddr)
	h.write(cardDir+"class", "0x020700")
	h.link("ib0", &netlink.IPoIB{LinkAttrs: netlink.LinkAttrs{ParentDev: cardAddr, ParentDevBus: "pci"}})
	h.link("ib0.8001", &netlink.IPoIB{})
	devices, skipped := h.scan(h.manager(nil))
	require.Empty(t, skipped)
	require.Equal(t, "ib0", devices[cardName].Info().KernelIfName)
	require.Equal(t, "infiniband", *devices[cardName].Info().Attributes()["linkType"].StringValue)
}

func TestRDMAOnlyNIC(t *testing.T) {
	h := newHost(t)
	for file, text := range map[string]string{
		"vendor": "0x1d0f", "device": "0xefa1", "class": "0x020000",
		"infiniband/efa_0/node_type": "7", "infiniband_verbs/uverbs0/ibdev": "efa_0",
	} {
		h.write(cardDir+file, text)
	}
	h.write("devices/virtual/misc/rdma_cm/dev", "10:121")
	m := h.manager(nil)
	devices, _ := h.scan(m)
	free := devices[cardName]
	require.NotNil(t, free)
	require.Equal(t, "other", *free.Info().Attributes()["linkType"].StringValue)
	require.ErrorContains(t, free.Validate(types.DeviceConfig{}), "set rdma: true")
	require.ErrorContains(t, free.Validate(types.DeviceConfig{RDMA: true, PodIfName: "net1"}), "has no interface")

	cfg := types.DeviceConfig{RDMA: true}
	d, err := devicetest.From(free.Setup(t.Context(), cfg))
	require.NoError(t, err)
	data, err := d.Encode(device.Journal)
	require.NoError(t, err)
	d, err = devicetest.From(m.Decode(data, device.Journal))
	require.NoError(t, err)
	require.True(t, d.Link().IsZero())
	exposure, err := device.ExposureOf(d, cfg)
	require.NoError(t, err)
	require.Equal(t, []string{"/dev/infiniband/uverbs0", "/dev/infiniband/rdma_cm"}, exposure.Nodes)
	require.NoError(t, m.Check(t.Context(), []types.Prepared{{Device: d, Config: cfg}})[0])
	require.NoError(t, d.Free(t.Context(), cfg))

	// A forged record must not keep the interface of an Ethernet NIC in a pod.
	h.write(cardDir+"net/eth1/ifindex", "5")
	_, err = m.Decode(data, device.ClaimStatus)
	require.ErrorContains(t, err, "has an interface")
}

func TestScanExplainsUnusableCards(t *testing.T) {
	h := newHost(t)
	h.card(cardAddr, "p0", "pci", cardAddr)
	h.write("bus/pci/devices/0000:04:00.0/class", "0x020000")
	h.write("bus/pci/devices/0000:05:00.0/class", "0x010802") // a disk
	// A scan that reads this file fails here. On a node, it would block while VFs are created.
	require.NoError(t, os.Mkdir(filepath.Join(h.root, cardDir, "sriov_numvfs"), 0o755))
	m := h.manager(nil)
	m.inSwitchdevMode = func(addr string) bool { return addr == cardAddr }
	devices, skipped := h.scan(m)
	require.Empty(t, devices)
	require.Equal(t, map[string]string{
		cardName:       "its interface p0 is the uplink of an embedded switch in switchdev mode, and must stay on the host",
		"0000-04-00-0": "the device has no driver",
	}, skipped)
}
