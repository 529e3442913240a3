// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cardmodel

import (
	"cmp"
	"encoding/binary"
	"net"
	"slices"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// linkDisable is IFLA_VF_LINK_STATE_DISABLE.
const linkDisable = 2

// Entry is a VF's entry in the VF table.
type Entry struct {
	VLAN, Priority int
	QinQ           bool
	// MAC is empty for the all-zero address. Pinned is true if the PF set it, which the kernel does not report.
	MAC               string
	Pinned            bool
	Trust, SpoofCheck bool
	LinkState         uint32
	MinRate, MaxRate  int
	// GUID is the node and port GUID of an InfiniBand VF, or 0 if none was set.
	GUID uint64
}

// Entry returns a VF's entry, even during a reset.
func (n *Node) Entry(vf int) (e Entry) {
	n.locked(func() { e = n.vfs[vf].entry })
	return e
}

// Reset starts a reset of a VF, as a userspace driver does when it starts or exits.
func (n *Node) Reset(vf int, duration time.Duration) {
	n.locked(func() { n.vfs[vf].resetUntil = time.Now().Add(duration) })
}

// set applies a request of the given kind. uses says which settings the card must support for the request. If it is
// nil, that is the kind.
func (n *Node) set(vf int, kind Setting, uses map[Setting]bool, change func(*Entry)) error {
	if vf >= len(n.vfs) {
		return unix.EINVAL
	}
	f := n.vfs[vf]
	for _, s := range []Setting{QinQ, Priority, MinRate, kind} {
		if errno := n.Card.Refuses[s]; errno != 0 && (uses[s] || (uses == nil && s == kind)) {
			return errno
		}
	}
	if time.Now().Before(f.resetUntil) {
		return cmp.Or(n.Card.ResetError, unix.EBUSY)
	}
	f.macWasSet = f.macWasSet || kind == MAC
	before := f.entry
	change(&f.entry)
	if kind == MAC {
		f.lacksFilter = n.Card.ClearDropsFilter && f.entry.MAC == "" && f.link != nil
	}
	if f.entry != before && slices.Contains(n.Card.Restarts, kind) {
		n.restart(f, kind)
	}
	return nil
}

// restart makes a VF busy after a change of a setting.
func (n *Node) restart(f *function, cause Setting) {
	duration := n.Card.RestartTime
	if cause == Trust {
		duration = max(duration, n.Card.TrustRestartTime)
	}
	f.busyUntil = time.Now().Add(max(duration, time.Until(f.busyUntil)))
	if n.Card.RestartIsReset {
		f.resetUntil = f.busyUntil
	}
}

// SetVLAN sets a VF's port VLAN.
func (n *Node) SetVLAN(vf, vlan, priority int, qinq bool) error {
	return n.withRTNL(func() error { return n.setVLAN(vf, vlan, priority, qinq) })
}

func (n *Node) setVLAN(vf, vlan, priority int, qinq bool) error {
	switch defect := n.Card.Defect; {
	case defect == FailsVLAN && vlan != 0:
		return unix.EIO
	case defect == StaysBusy && vlan != 0:
		return unix.EAGAIN
	case defect == KeepsVLAN && vlan == 0:
		return nil
	}
	return n.set(vf, VLAN, map[Setting]bool{VLAN: vlan != 0, Priority: priority != 0, QinQ: qinq}, func(e *Entry) {
		if n.Card.HidesVLANProtocol && e.VLAN == vlan && e.Priority == priority {
			return
		}
		e.VLAN = vlan
		e.Priority = priority
		e.QinQ = qinq
	})
}

// SetMAC sets a VF's administrative MAC address, or clears it if mac is empty.
func (n *Node) SetMAC(vf int, mac string) error {
	return n.withRTNL(func() error { return n.setMAC(vf, mac) })
}

func (n *Node) setMAC(vf int, mac string) error {
	return n.set(vf, MAC, nil, func(e *Entry) {
		if e.MAC != mac || !n.Card.IgnoresSameMAC {
			e.MAC = mac
			e.Pinned = mac != ""
		}
	})
}

// SetTrust sets whether a VF is trusted.
func (n *Node) SetTrust(vf int, on bool) error {
	return n.withRTNL(func() error { return n.setTrust(vf, on) })
}

func (n *Node) setTrust(vf int, on bool) error {
	return n.set(vf, Trust, nil, func(e *Entry) { e.Trust = on })
}

// SetSpoofCheck sets a VF's spoof check.
func (n *Node) SetSpoofCheck(vf int, on bool) error {
	return n.withRTNL(func() error { return n.setSpoofCheck(vf, on) })
}

func (n *Node) setSpoofCheck(vf int, on bool) error {
	return n.set(vf, SpoofCheck, nil, func(e *Entry) { e.SpoofCheck = on })
}

// SetLinkState sets a VF's link state (IFLA_VF_LINK_STATE_AUTO and so on).
func (n *Node) SetLinkState(vf int, state uint32) error {
	return n.withRTNL(func() error { return n.setLinkState(vf, state) })
}

func (n *Node) setLinkState(vf int, state uint32) error {
	return n.set(vf, LinkState, nil, func(e *Entry) { e.LinkState = state })
}

func (n *Node) setRates(vf, minRate, maxRate int) error {
	return n.set(vf, MaxRate, map[Setting]bool{MinRate: minRate != 0, MaxRate: maxRate != 0},
		func(e *Entry) {
			e.MinRate = minRate
			e.MaxRate = maxRate
		})
}

// PFMessage returns an rtnetlink message with nothing but the PF's VF table.
func (n *Node) PFMessage() []byte {
	n.mu.Lock()
	defer n.mu.Unlock()
	header := nl.NewIfInfomsg(unix.AF_UNSPEC)
	header.Type = unix.ARPHRD_ETHER
	if n.Card.InfiniBand {
		header.Type = unix.ARPHRD_INFINIBAND
	}
	return slices.Concat(header.Serialize(), n.vfTable())
}

// vfTable returns the attributes that rtnl_fill_vf adds to the PF's message.
func (n *Node) vfTable() []byte {
	list := nl.NewRtAttr(unix.IFLA_VFINFO_LIST, nil)
	for _, f := range n.vfs {
		if n.Card.ResetKeepsEntry || !time.Now().Before(f.resetUntil) {
			n.addEntry(list.AddRtAttr(nl.IFLA_VF_INFO, nil), uint32(f.id), f.entry)
		}
	}
	count := nl.NewRtAttr(unix.IFLA_NUM_VF, nl.Uint32Attr(uint32(len(n.vfs))))
	return slices.Concat(count.Serialize(), list.Serialize())
}

func (n *Node) addEntry(info *nl.RtAttr, vf uint32, e Entry) {
	if n.Card.InfiniBand {
		e.MAC = n.pf.link.MAC
		info.AddRtAttr(nl.IFLA_VF_IB_NODE_GUID, (&nl.VfGUID{Vf: vf, GUID: e.GUID}).Serialize())
	}
	mac := nl.VfMac{Vf: vf}
	address, _ := net.ParseMAC(e.MAC)
	copy(mac.Mac[:], address)
	info.AddRtAttr(nl.IFLA_VF_MAC, mac.Serialize())

	vlan := (&nl.VfVlan{Vf: vf, Vlan: uint32(e.VLAN), Qos: uint32(e.Priority)}).Serialize()
	protocol := uint16(unix.ETH_P_8021Q)
	if e.QinQ && !n.Card.HidesVLANProtocol {
		protocol = unix.ETH_P_8021AD
	}
	info.AddRtAttr(nl.IFLA_VF_VLAN, vlan)
	info.AddRtAttr(nl.IFLA_VF_VLAN_LIST, nil).
		AddRtAttr(nl.IFLA_VF_VLAN_INFO, append(binary.BigEndian.AppendUint16(slices.Clone(vlan), protocol), 0, 0))

	flag := func(s Setting, on bool) []byte {
		value := nl.VfTrust{Vf: vf}
		if slices.Contains(n.Card.Unreported, s) {
			value.Setting = ^uint32(0)
		} else if on {
			value.Setting = 1
		}
		return value.Serialize()
	}
	info.AddRtAttr(nl.IFLA_VF_SPOOFCHK, flag(SpoofCheck, e.SpoofCheck))
	info.AddRtAttr(nl.IFLA_VF_TRUST, flag(Trust, e.Trust))
	info.AddRtAttr(nl.IFLA_VF_LINK_STATE, (&nl.VfLinkState{Vf: vf, LinkState: e.LinkState}).Serialize())
	rates := nl.VfRate{Vf: vf, MinTxRate: uint32(e.MinRate), MaxTxRate: uint32(e.MaxRate)}
	info.AddRtAttr(nl.IFLA_VF_RATE, rates.Serialize())
}
