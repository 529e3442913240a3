// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"reflect"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Modes of the claim parameter bond.
const activeBackup, lacp = "ActiveBackup", "802.3ad"

// maxBondLinks is the number of requests that a claim can have.
const maxBondLinks = resourceapi.DeviceRequestsMaxSize

func (a *attachment) readBond(f *fields) {
	var mode string
	switch f.text("mode") {
	case "active-backup":
		mode = activeBackup
	case "balance-xor":
		mode = "BalanceXOR"
	case lacp:
		mode = lacp
	default:
		f.fail("mode", "%.64q is not active-backup, balance-xor or 802.3ad", f.text("mode"))
	}
	if !f.flag("linksInContainer") {
		f.fail("linksInContainer", "must be true; give each member its own network and list it in the pod's annotation")
	}
	for _, link := range f.children("links") {
		if len(a.bondLinks) == maxBondLinks {
			f.fail("links", "has more than %d members", maxBondLinks)
			return
		}
		name := link.text("name")
		if name == "" || strings.ContainsAny(name, ", ") || slices.Contains(a.bondLinks, name) {
			link.fail("name", "%.64q is not a distinct interface name", name)
		}
		a.bondLinks = append(a.bondLinks, name)
	}
	if len(a.bondLinks) < 2 {
		f.fail("links", "a bond needs at least two members")
	}
	if f.text("miimon") != "100" {
		f.changed("miimon", "the bond checks its members every 100 ms")
	}
	f.drop("ifname", "the interface in the pod's annotation names the bond")
	f.changed("links", "the members are named after the bond, such as bond0_0")
	a.parameters.Bond = &bondParameter{Mode: mode, AllowSamePF: mode == activeBackup}
	const separate = "add a distinctAttribute constraint on pfName to the template"
	if mode != activeBackup {
		f.ignore("failOverMac")
		f.changed("mode", "the bond hashes layers 3 and 4, and VFs must be of different PFs; to ensure that, "+separate)
		return
	}
	a.source.remarkf("its members may still be on one PF; to separate them, " + separate)
	if f.text("failOverMac") != "1" {
		f.changed("failOverMac", "the bond has the MAC address of its active member, as with the value 1")
	}
}

// adoptMembers gives a bond the VLAN and the VF settings of its members, because its claim configures them all.
func (c *converter) adoptMembers(bond *attachment, members []*attachment) {
	bond.members = members
	if len(members) == 0 {
		bond.source.notef("changed: the bond needs the VLAN and the VF settings of its members; " +
			"to have them copied, include a pod and the members' networks in the input")
		return
	}
	first := members[0].spec
	bond.spec.Vlan = first.Vlan
	bond.spec.VlanPriority = first.VlanPriority
	bond.spec.VlanProtocol = first.VlanProtocol
	bond.spec.VF = first.VF
	port := func(s v2alpha1.CiliumNetworkDriverNetworkSpec) []any {
		return []any{s.Vlan, s.VlanPriority, s.VlanProtocol, s.VF}
	}
	for _, m := range members {
		r := c.resources[c.findResource(m.resourceName)]
		isVFOrNIC := m.plugin == pluginSRIOV || m.plugin == pluginHostDevice
		bypassesKernel := r != nil && (r.rdma || r.driver != "")
		switch {
		case !reflect.DeepEqual(port(m.spec), port(first)):
			bond.source.failf("its members %s and %s differ in their VLAN or VF settings; make them equal",
				members[0].name.Name, m.name.Name)
		case !isVFOrNIC || bypassesKernel:
			bond.source.failf("its member %s must be a VF or a NIC, without isRdma or vfio-pci", m.name.Name)
		case m.plugin == pluginSRIOV && bond.parameters.Bond.Mode == lacp:
			bond.source.failf("802.3ad needs physical NICs, but its member %s is a VF; use balance-xor", m.name.Name)
		case m.ipam != "" || m.spec.MTU != 0 || m.spec.Interface != nil || m.spec.Bandwidth != nil ||
			m.parameters.MAC != "":
			bond.source.notef("changed: the addresses, MTU, bandwidth and tuning of its member %s do not apply in the bond",
				m.name.Name)
		}
	}
}
