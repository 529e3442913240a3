// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// addresses are those that a device has in its pod. The zero value stands for a device that is in no pod.
type addresses struct{ ips, mac string }

func addressesInPod(row *tables.DRAAllocation) addresses {
	if row == nil || row.Attachment == nil {
		return addresses{}
	}
	ips := slices.Concat(row.Attachment.IPs, row.Attachment.Learned, configuredIPs(row))
	slices.Sort(ips)
	mac := cmp.Or(row.Attachment.MAC, row.Config.MAC)
	if mac == "" && row.Config.Userspace { // Such a device has no interface.
		mac = row.NetworkData().HardwareAddress
	}
	return addresses{strings.Join(slices.Compact(ips), ","), mac}
}

// configuredIPs returns the addresses that the device has from its claim, its network or a DHCP server.
func configuredIPs(row *tables.DRAAllocation) (ips []string) {
	if n := row.Config.InPod(); n != nil {
		for _, address := range n.Addresses {
			ips = append(ips, address.String())
		}
	}
	return ips
}

// logAddresses records who has had an address, which no object shows once the pod has gone. Either row may be nil.
func (e *Executor) logAddresses(before, after *tables.DRAAllocation) {
	had, has := addressesInPod(before), addressesInPod(after)
	if had == has {
		return
	}
	row := after
	if row == nil {
		row = before
	}
	log := e.log.With("pod", row.Pod(), "podUID", row.PodUID, "network", row.Config.Network, "device", row.DeviceName)
	switch {
	case had == addresses{}:
		log.Info("Pod has addresses", "ips", has.ips, "mac", has.mac)
	case has == addresses{}:
		log.Info("Pod has released its addresses", "ips", had.ips, "mac", had.mac)
	default:
		log.Info("Pod has other addresses", "ips", has.ips, "mac", has.mac, "formerIPs", had.ips, "formerMAC", had.mac)
	}
}
