// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/internal/kernel/hostnet"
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

// recordedAltNames returns the alternative names of a VF from a claim's status, and those of its PF. The VF's names
// come from the record only if its interface is not on the host.
func (m *Manager) recordedAltNames(vf *virtFn, recorded *Original) (ofVF, ofPF []string) {
	read := func(index int) []string {
		l, err := m.kernel.Link(index)
		if err != nil {
			m.log.Warn("Cannot read the alternative names of a VF or its PF; no pool selects the VF by them",
				"device", device.PCIName(vf.addr), "ifIndex", index, "error", err)
		}
		return l.AltNames
	}
	if vf.pf.ifIndex != 0 {
		ofPF = read(vf.pf.ifIndex)
	}
	if vf.netdev == nil {
		return recorded.Link.AltNames, ofPF
	}
	return read(vf.netdev.index), ofPF
}
