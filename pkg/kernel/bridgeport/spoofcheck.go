// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bridgeport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// The check is a tc filter with a classic BPF program, which needs only CAP_NET_ADMIN. An nftables rule would outlive
// the port and vanish with a firewall's reload. A locked port would drop everything once its address has appeared on
// another port, as it does when a virtual machine migrates.
const (
	filterPriority = 1
	filterHandle   = 0x6e64 // "nd"
)

// HasSpoofCheck reports whether the port has the filter of [Port.SetSpoofCheck].
func (p Port) HasSpoofCheck() (bool, error) {
	filters, err := p.Conn.Filters(p.Index, netlink.HANDLE_MIN_INGRESS)
	return slices.ContainsFunc(filters, func(f netlink.Filter) bool { return f.Attrs().Handle == filterHandle }), err
}

// SetSpoofCheck drops the frames that enter the port with any other source address.
func (p Port) SetSpoofCheck(source net.HardwareAddr) error {
	qdisc := &nl.TcMsg{Ifindex: int32(p.Index), Handle: netlink.MakeHandle(0xffff, 0), Parent: netlink.HANDLE_CLSACT}
	err := p.Conn.Request(unix.RTM_NEWQDISC, unix.NLM_F_CREATE|unix.NLM_F_EXCL, qdisc,
		nl.NewRtAttr(nl.TCA_KIND, nl.ZeroTerminated("clsact")))
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("add a clsact qdisc, which needs the kernel module sch_ingress: %w", err)
	}
	program := sourceFilter(source)
	encoded, err := binary.Append(nil, binary.NativeEndian, program)
	if err != nil {
		return err
	}
	options := nl.NewRtAttr(nl.TCA_OPTIONS, nil)
	options.AddRtAttr(nl.TCA_BPF_OPS_LEN, nl.Uint16Attr(uint16(len(program))))
	options.AddRtAttr(nl.TCA_BPF_OPS, encoded)
	options.AddRtAttr(nl.TCA_BPF_FLAGS, nl.Uint32Attr(nl.TCA_BPF_FLAG_ACT_DIRECT))
	filter := &nl.TcMsg{
		Ifindex: int32(p.Index), Handle: filterHandle, Parent: netlink.HANDLE_MIN_INGRESS,
		Info: netlink.MakeHandle(filterPriority, nl.Swap16(unix.ETH_P_ALL)),
	}
	err = p.Conn.Request(unix.RTM_NEWTFILTER, unix.NLM_F_CREATE, filter,
		nl.NewRtAttr(nl.TCA_KIND, nl.ZeroTerminated("bpf")), options)
	if err != nil {
		return fmt.Errorf("add a tc filter, which needs the kernel module cls_bpf: %w", err)
	}
	return nil
}

func sourceFilter(source net.HardwareAddr) []unix.SockFilter {
	const (
		offset     = 6         // of the source address in an Ethernet header
		nextFilter = 1<<32 - 1 // TC_ACT_UNSPEC
	)
	return []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: binary.BigEndian.Uint32(source), Jf: 3},
		{Code: unix.BPF_LD | unix.BPF_H | unix.BPF_ABS, K: offset + 4},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: uint32(binary.BigEndian.Uint16(source[4:])), Jf: 1},
		{Code: unix.BPF_RET, K: nextFilter},
		{Code: unix.BPF_RET, K: uint32(netlink.TC_ACT_SHOT)},
	}
}
