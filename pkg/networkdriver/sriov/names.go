// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
)

// filterFacts holds what pool filters compare in addition to the fields of a [VFDevice]. It is read from the kernel and
// not stored.
type filterFacts struct {
	altNames, pfAltNames []string
	pf                   device.PCI
}

func filterFactsOf(vf *virtFn, view *hostnet.View) *filterFacts {
	facts := filterFacts{pf: vf.pf.identity(), pfAltNames: view.AltNames(vf.pf.ifIndex)}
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
