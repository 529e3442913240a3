// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
)

// filterFacts holds what pool filters compare in addition to the fields of a [Device]. It is read from the kernel and
// not stored.
type filterFacts struct {
	altNames, pfAltNames []string
	pf                   device.PCI
}

// filterFactsOf reads the facts about a VF. It caches those about PFs in pfs, by PCI address.
func (m *Manager) filterFactsOf(vf *virtFn, view *hostnet.View, pfs map[string]filterFacts) *filterFacts {
	facts, known := pfs[vf.pf.addr]
	if !known {
		facts = filterFacts{pf: m.sysfs.identify(vf.pf.addr), pfAltNames: view.AltNames(vf.pf.ifIndex)}
		pfs[vf.pf.addr] = facts
	}
	if vf.netdev != nil {
		facts.altNames = view.AltNames(vf.netdev.index)
	}
	return &facts
}

// altNamesOf returns the alternative names of a PF, or none if it has no interface on the host.
func (m *Manager) altNamesOf(pf *physFn) []string {
	if pf.ifIndex == 0 {
		return nil
	}
	l, _ := m.kernel.Link(pf.ifIndex) // the restorer warns of a VF that its pool then does not select
	return l.AltNames
}
