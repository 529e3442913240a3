// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodepath

// This file keeps a path that exists if the switch returns frames to their port (hairpin forwarding). The node then
// masquerades other pods' packets to a macvlan pod through the parent, but gets the replies on its own link. rp_filter
// would drop them, because the routes of this package do not apply to forwarded packets. A mark makes them apply to
// that one check.

import (
	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// receivedMark avoids the bits of kube-proxy and Calico. Each mark of Cilium has a bit in 0xf00.
const receivedMark, receivedMask = 0x04e, 0xfff

// markReceived marks all packets that a link receives. The program is deleted with the link.
func markReceived(index int) error {
	const markOffset = 8 // in struct __sk_buff
	program, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: "nd_node_mark", Type: ebpf.SchedCLS,
		Instructions: asm.Instructions{
			asm.Mov.Imm(asm.R0, receivedMark),
			asm.StoreMem(asm.R1, markOffset, asm.R0, asm.Word),
			asm.Mov.Imm(asm.R0, int32(netlink.TC_ACT_UNSPEC)),
			asm.Return(),
		}})
	if err != nil {
		return err
	}
	defer program.Close()
	if err := netlink.QdiscAdd(&netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{
		LinkIndex: index, Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT,
	}}); err != nil {
		return err
	}
	return netlink.FilterAdd(&netlink.BpfFilter{
		FilterAttrs: netlink.FilterAttrs{LinkIndex: index, Parent: netlink.HANDLE_MIN_INGRESS, Protocol: unix.ETH_P_IP},
		Fd:          program.FD(), DirectAction: true,
	})
}
