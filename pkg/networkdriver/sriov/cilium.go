// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"fmt"

	"github.com/cilium/networkdriver/pkg/kernel/ciliumbpf"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// checkNotCiliums returns an error if Cilium has a program on the VF's interface, which may be nil. A tcx program would
// move into the pod with the interface, and would apply the node's services and firewall there.
func (m *Manager) checkNotCiliums(dev *netdev) error {
	if dev == nil {
		return nil
	}
	program, err := m.kernel.CiliumProgram(dev.index)
	switch {
	case err != nil:
		return fmt.Errorf("list the BPF programs on its interface %s: %w", dev.name, err)
	case program != "":
		return problem.Errorf("its interface %s has Cilium's program %s", dev.name, program).
			Fix("set Cilium's Helm value devices so that it matches no VF" + ciliumbpf.AndRestart)
	}
	return nil
}

func (k rtnetlink) CiliumProgram(index int) (program string, err error) {
	err = k.with(func(host *nic.Place) error {
		program, err = ciliumbpf.ProgramOn(host.Conn, index)
		return err
	})
	return program, err
}
