// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestSelectedPFIsNotPublished(t *testing.T) {
	h := newHost(t)
	for name, addr := range map[string]string{"selected": "0000:03:00.0", "named": "0000:03:00.1", "mtu": "0000:03:00.2"} {
		h.card(addr, name, "pci", addr)
		h.write("bus/pci/devices/"+addr+"/sriov_totalvfs", "7")
	}
	h.card("0000:04:00.0", "plain", "pci", "0000:04:00.0")
	devices, skipped := h.scan(h.manager(&config{sriov: &v2alpha1.SRIOVDeviceManagerConfig{
		Enabled: true, Ifaces: []v2alpha1.SRIOVDeviceConfig{{IfName: "named"}},
		PFSelectors: []v2alpha1.SRIOVPFSelector{
			{PciAddrs: []string{"03:00.2"}, MTU: 9000}, {VendorIDs: []string{"8086"}, VfCount: 4},
		},
	}}))
	require.Len(t, devices, 3)
	require.Contains(t, skipped["0000-03-00-0"], "is selected as an SR-IOV PF")
}
