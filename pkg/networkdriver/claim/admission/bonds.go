// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// bondsOf groups the devices that are members of a bond, in the order of the claim's allocation.
func bondsOf(devices []*wanted) (bonds [][]*wanted) {
	for _, w := range devices {
		name := w.config.BondName()
		if name == "" {
			continue
		}
		if i := slices.IndexFunc(bonds, func(b []*wanted) bool { return b[0].config.BondName() == name }); i >= 0 {
			bonds[i] = append(bonds[i], w)
		} else {
			bonds = append(bonds, []*wanted{w})
		}
	}
	return bonds
}

// numberBondMembers checks that the members of each bond agree on its parameters, and numbers them.
func numberBondMembers(devices []*wanted) error {
	ofBond := func(w *wanted) types.DeviceConfig {
		config := w.asked.DeviceConfig
		config.Vlan = nil
		return config
	}
	for _, members := range bondsOf(devices) {
		first := members[0]
		if len(members) < 2 || len(members) > types.MaxBondMembers {
			return permanentError{problem.Errorf("request %q: bond: %s needs 2 to %d devices, but has %d",
				first.request, first.config.BondName(), types.MaxBondMembers, len(members)).
				Fix("set count, or give several requests of this claim the same parameters")}
		}
		for i, w := range members {
			if !reflect.DeepEqual(ofBond(w), ofBond(first)) {
				return permanentError{fmt.Errorf("request %q: bond: its parameters differ from those of request %q, "+
					"another member of %s; only vlan may differ", w.request, first.request, w.config.BondName())}
			}
			w.config.BondMember = i
		}
	}
	return nil
}

// checkBondUplinks refuses a bond whose members would fail together, unless the claim allows that. It also
// refuses LACP on VFs.
func checkBondUplinks(devices []*wanted) error {
	for _, members := range bondsOf(devices) {
		if members[0].config.Bond.AllowSamePF {
			continue
		}
		var used []string
		for _, w := range members {
			if w.config.Bond.Mode == types.Bond8023AD && w.entry != nil && w.entry.Manager == types.DeviceManagerTypeSRIOV {
				return permanentError{problem.Errorf(
					"request %q: bond: a switch port has one LACP partner, which a VF cannot be", w.request).
					Fix("request physical NICs, or use the mode BalanceXOR")}
			}
			for _, uplink := range device.InfoOf(w.current()).Uplinks() {
				if slices.Contains(used, uplink) {
					return permanentError{problem.Errorf(
						"request %q: bond: two members of %s are on PF %s and would fail together",
						w.request, w.config.BondName(), uplink).
						Fix("add a distinctAttribute constraint on pfName, make one request for each PF, or set " +
							"bond.allowSamePF")}
				}
				used = append(used, uplink)
			}
		}
	}
	return nil
}
