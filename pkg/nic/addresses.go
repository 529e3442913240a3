// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/policyroute"
)

// Address is an IP address of a link, as the kernel reports it.
type Address struct {
	// Local is the NIC's own address.
	Local netip.Addr `json:"local"`
	// Peer is the other end of a point-to-point link, if there is one.
	Peer netip.Addr `json:"peer,omitzero"`
	// PrefixLen is the prefix length of Peer if that is set, and of Local otherwise.
	PrefixLen int        `json:"prefixLen"`
	Broadcast netip.Addr `json:"broadcast,omitzero"`
	Label     string     `json:"label,omitempty"`
	// Scope is a scope of rtnetlink(7): 0 is global, 253 is link.
	Scope int `json:"scope"`
	// Flags holds those flags of if_addr.h that can be set when an address is added.
	Flags int `json:"flags,omitempty"`
	// Temporary marks an IPv6 address that the kernel creates and replaces by itself (RFC 8981).
	Temporary bool `json:"temporary,omitempty"`
	// Valid and Preferred are the lifetimes in seconds that remained when the address was read, or [Forever].
	Valid     uint32 `json:"validLifetime"`
	Preferred uint32 `json:"preferredLifetime"`
}

const (
	// Forever is the lifetime of an address that never expires (INFINITY_LIFE_TIME of linux/if_addr.h).
	Forever = ^uint32(0)
	// settableFlags are the address flags that the kernel does not derive by itself.
	settableFlags = unix.IFA_F_NODAD | unix.IFA_F_HOMEADDRESS | unix.IFA_F_MANAGETEMPADDR | unix.IFA_F_NOPREFIXROUTE |
		unix.IFA_F_MCAUTOJOIN
)

// ForPod reports whether the address is copied into a pod. The kernel manages IPv6 addresses that are not global, and
// it would not renew a copied temporary address.
func (a Address) ForPod() bool {
	return a.Local.Is4() || (a.Scope == unix.RT_SCOPE_UNIVERSE && !a.Temporary)
}

// Subnet returns the prefix that is directly reachable from the address.
func (a Address) Subnet() netip.Prefix {
	if a.Peer.IsValid() {
		return netip.PrefixFrom(a.Peer, a.PrefixLen).Masked()
	}
	return netip.PrefixFrom(a.Local, a.PrefixLen).Masked()
}

// Same reports whether the kernel treats the two addresses as one, so that a link cannot have both.
func (a Address) Same(b Address) bool {
	return a.Local == b.Local && a.Peer == b.Peer && a.PrefixLen == b.PrefixLen
}

// AddressOf converts an address of the netlink library. It returns false if the IP address is invalid.
func AddressOf(a netlink.Addr) (Address, bool) {
	local, ok := netip.AddrFromSlice(a.IP)
	if !ok {
		return Address{}, false
	}
	out := Address{
		Local: local.Unmap(), Label: a.Label, Scope: a.Scope, Flags: a.Flags & settableFlags,
		Valid: uint32(a.ValidLft), Preferred: uint32(a.PreferedLft),
	}
	out.PrefixLen, _ = a.Mask.Size()
	if a.Peer != nil {
		if peer, ok := netip.AddrFromSlice(a.Peer.IP); ok {
			out.Peer = peer.Unmap()
			out.PrefixLen, _ = a.Peer.Mask.Size()
		}
	}
	if broadcast, ok := netip.AddrFromSlice(a.Broadcast); ok {
		out.Broadcast = broadcast.Unmap()
	}
	out.Temporary = local.Is6() && !local.Is4In6() && a.Flags&unix.IFA_F_TEMPORARY != 0
	return out, true
}

// Addresses returns the addresses of a link, in the kernel's order.
func (p *Place) Addresses(index int) ([]Address, error) {
	list, err := p.Addrs(index)
	if err != nil {
		return nil, err
	}
	var addrs []Address
	for _, a := range list {
		if a, ok := AddressOf(a); ok {
			addrs = append(addrs, a)
		}
	}
	return addrs, nil
}

// Validate rejects values that the kernel could not have reported.
func (a Address) Validate() error {
	switch {
	case !a.Local.IsValid() || a.Local.Is4In6() || a.Local.Zone() != "":
		return fmt.Errorf("address %s", a.Local)
	case a.PrefixLen < 0 || a.PrefixLen > a.Local.BitLen():
		return fmt.Errorf("address %s: prefix length %d", a.Local, a.PrefixLen)
	case a.Peer.IsValid() && (a.Peer.BitLen() != a.Local.BitLen() || a.Peer.Zone() != ""):
		return fmt.Errorf("address %s: peer %s", a.Local, a.Peer)
	case a.Broadcast.IsValid() && !a.Broadcast.Is4():
		return fmt.Errorf("address %s: broadcast %s", a.Local, a.Broadcast)
	case len(a.Label) > MaxNameLen || a.Scope < 0 || a.Scope > 255 || a.Flags&^settableFlags != 0:
		return fmt.Errorf("address %s: label %.64q, scope %d or flags %#x", a.Local, a.Label, a.Scope, a.Flags)
	}
	return nil
}

// ForRoutes converts addresses to the input of [policyroute.Derive].
func ForRoutes(addrs []Address) []policyroute.Address {
	out := make([]policyroute.Address, 0, len(addrs))
	for _, a := range addrs {
		out = append(out, policyroute.Address{Local: a.Local, Peer: a.Peer, PrefixLen: a.PrefixLen})
	}
	return out
}

// SinceBoot returns the seconds since boot, including time in suspend. Address lifetimes keep running on this clock
// while a NIC is in a pod.
func SinceBoot() int64 {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) // fails only for unknown clocks
	return now.Sec
}

// Elapsed returns the seconds between two results of [SinceBoot], clamped to the range of a finite lifetime.
func Elapsed(from, to int64) uint32 { return uint32(min(max(to-from, 0), int64(Forever-1))) }
