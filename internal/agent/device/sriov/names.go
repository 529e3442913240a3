// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/agent/device"
)

// filterFacts holds what pool filters compare in addition to the fields of a [Device]. It is read from the kernel and
// not stored.
type filterFacts struct {
	altNames, pfAltNames []string
	pf                   device.PCI
}

// filterFactsOf reads the facts about a VF. It caches those about PFs in pfs, by PCI address.
func (m *Manager) filterFactsOf(vf *virtFn, pfs map[string]filterFacts) (_ *filterFacts, err error) {
	facts, known := pfs[vf.pf.addr]
	if !known {
		facts.pf = m.sysfs.identify(vf.pf.addr)
		if facts.pfAltNames, err = m.altNames(vf.pf.ifIndex); err != nil {
			return nil, err
		}
		pfs[vf.pf.addr] = facts
	}
	if vf.netdev != nil {
		facts.altNames, err = m.altNames(vf.netdev.index)
	}
	return &facts, err
}

// altNames returns the alternative names of an interface, or nil if the host does not have the interface.
func (m *Manager) altNames(index int) ([]string, error) {
	if index == 0 {
		return nil, nil
	}
	l, err := m.kernel.Link(index)
	if err != nil && !errors.Is(err, unix.ENODEV) {
		return nil, fmt.Errorf("read the alternative names of the interface with index %d: %w", index, err)
	}
	return l.AltNames, nil
}
