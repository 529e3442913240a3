// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"fmt"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/ciliumbpf"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// addCilium marks the NICs that have Cilium's BPF programs attached. The programs would move into the pod with the NIC.
func addCilium(view *hostnet.View, conn *rtlink.Conn, links []netlink.Link) error {
	for _, l := range links {
		a := l.Attrs()
		if l.Type() != "device" || a.ParentDev == "" || view.Need(a.Index) != "" {
			continue
		}
		program, err := ciliumbpf.ProgramOn(conn, a.Index)
		if err != nil {
			return fmt.Errorf("list the programs on %s: %w", a.Name, err)
		}
		if program != "" {
			view.Add(a.Index, "is one of Cilium's devices, with its program "+program+
				" (exclude it in Cilium's Helm value devices"+ciliumbpf.AndRestart+")")
		}
	}
	return nil
}
