// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package linkconfig

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Positions in struct ifaddrmsg.
const (
	addrPrefixLen = 1
	addrFlags     = 2
	addrScope     = 3
)

// settableFlags are the address flags that the kernel does not derive by itself.
const settableFlags = unix.IFA_F_NODAD | unix.IFA_F_HOMEADDRESS | unix.IFA_F_MANAGETEMPADDR |
	unix.IFA_F_NOPREFIXROUTE | unix.IFA_F_MCAUTOJOIN

// address is an RTM_NEWADDR message.
type address struct{ message }

func (a address) local() netip.Addr { return cmp.Or(a.ip(unix.IFA_LOCAL), a.ip(unix.IFA_ADDRESS)) }

func (a address) flags() uint32 { return a.number(unix.IFA_FLAGS) }

// subnet returns the destination of the route that the kernel adds with the address.
func (a address) subnet() netip.Prefix {
	ip := a.local()
	if ip.Is4() {
		ip = a.ip(unix.IFA_ADDRESS) // the peer, if there is one
	}
	return netip.PrefixFrom(ip, int(a.Header[addrPrefixLen])).Masked()
}

// lifetimes returns the seconds that are left after the given age. The address has expired if valid is 0.
func (a address) lifetimes(age uint32) (preferred, valid uint32) {
	left := func(info []byte) uint32 {
		if len(info) < 4 {
			return nic.Forever
		}
		lifetime := binary.NativeEndian.Uint32(info)
		if lifetime == nic.Forever {
			return lifetime
		}
		return lifetime - min(lifetime, age)
	}
	info := a.Attrs[unix.IFA_CACHEINFO]
	return left(info), left(info[min(4, len(info)):])
}

func (a address) setLifetimes(preferred, valid uint32) {
	info := make([]byte, unix.SizeofIfaCacheinfo)
	binary.NativeEndian.PutUint32(info, preferred)
	binary.NativeEndian.PutUint32(info[4:], valid)
	a.Attrs[unix.IFA_CACHEINFO] = info
}

func (a address) String() string { return fmt.Sprintf("%s/%d", a.local(), a.Header[addrPrefixLen]) }

// dumpAddresses returns the IP addresses of a link, or of all links if the index is 0.
func dumpAddresses(conn *rtlink.Conn, index int) ([]address, error) {
	found, err := dump(conn, unix.RTM_GETADDR, newMessage(unix.SizeofIfAddrmsg), func(header []byte) bool {
		return isIP(header[0]) && (index == 0 || indexIn(header) == index)
	})
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	addrs := make([]address, len(found))
	for i, m := range found {
		addrs[i] = address{m}
	}
	return addrs, nil
}

// readAddresses omits temporary IPv6 addresses, which the kernel creates and replaces by itself (RFC 8981).
func readAddresses(conn *rtlink.Conn, index int) ([]address, error) {
	addrs, err := dumpAddresses(conn, index)
	addrs = slices.DeleteFunc(addrs, func(a address) bool {
		return a.family() == unix.AF_INET6 && a.flags()&unix.IFA_F_TEMPORARY != 0
	})
	for _, a := range addrs {
		preferred, valid := a.lifetimes(0)
		if a.flags()&unix.IFA_F_DEPRECATED != 0 {
			preferred = 0 // the kernel reports no lifetimes for a permanent IPv4 address
		}
		a.setLifetimes(preferred, valid)
		a.Header[addrFlags] = 0
		a.setNumber(unix.IFA_FLAGS, a.flags()&settableFlags)
	}
	return inOrderOfAdding(addrs), err
}

// inOrderOfAdding returns the order in which to add addresses so that the kernel lists them in the given order. The
// kernel lists IPv4 addresses oldest first, and IPv6 addresses newest first.
func inOrderOfAdding(addrs []address) []address {
	var four, six []address
	for _, a := range addrs {
		if a.family() == unix.AF_INET {
			four = append(four, a)
		} else {
			six = append(six, a)
		}
	}
	slices.Reverse(six)
	return append(four, six...)
}

func addressFrom(from nic.Address) address {
	a := address{newMessage(unix.SizeofIfAddrmsg)}
	a.Header[0] = familyOf(from.Local)
	a.Header[addrPrefixLen] = uint8(from.PrefixLen)
	a.Header[addrScope] = uint8(from.Scope)
	a.setIP(unix.IFA_LOCAL, from.Local)
	a.setIP(unix.IFA_ADDRESS, cmp.Or(from.Peer, from.Local))
	a.setIP(unix.IFA_BROADCAST, from.Broadcast)
	a.setNumber(unix.IFA_FLAGS, uint32(from.Flags))
	a.setLifetimes(from.Preferred, from.Valid)
	if from.Label != "" {
		a.Attrs[unix.IFA_LABEL] = nl.ZeroTerminated(from.Label)
	}
	return a
}

// AddAddresses adds the addresses that a link lacks and that have not expired. It continues after a failure.
func (c *Config) AddAddresses(conn *rtlink.Conn, link netlink.Link) error {
	attrs := link.Attrs()
	have, err := dumpAddresses(conn, attrs.Index)
	if err != nil {
		return err
	}
	var errs []error
	for _, a := range c.Addresses {
		preferred, valid := a.lifetimes(c.age())
		if valid == 0 {
			continue
		}
		a = address{a.onLink(attrs.Index)}
		a.setLifetimes(preferred, valid)
		c.relabel(a, attrs.Name)
		err := c.addAddress(conn, a, have)
		if errors.Is(err, unix.EACCES) && a.local().IsLinkLocalUnicast() {
			continue // the interface has IPv6 disabled now
		}
		if err != nil && !errors.Is(err, unix.EEXIST) {
			errs = append(errs, fmt.Errorf("add address %s: %w", a, err))
		}
	}
	return errors.Join(errs...)
}

// relabel replaces the link's former name at the start of the address's label, as the kernel does on a rename.
func (c *Config) relabel(a address, name string) {
	suffix, derived := strings.CutPrefix(unix.ByteSliceToString(a.Attrs[unix.IFA_LABEL]), c.Name)
	switch {
	case !a.has(unix.IFA_LABEL):
	case c.Name == "" && c.inPod: // the label may contain the host's name for the link
		delete(a.Attrs, unix.IFA_LABEL)
	case c.Name != "" && derived:
		room := max(0, nic.MaxNameLen-len(suffix))
		a.Attrs[unix.IFA_LABEL] = nl.ZeroTerminated(name[:min(len(name), room)] + suffix)
	}
}

// addAddress skips duplicate address detection in a pod, because the link had the address a moment ago. It also skips
// the detection for the source address of a route, because the kernel refuses such a route until the detection has
// finished.
func (c *Config) addAddress(conn *rtlink.Conn, a address, have []address) error {
	const create = unix.NLM_F_CREATE | unix.NLM_F_EXCL
	isSource := slices.ContainsFunc(c.Routes, func(r route) bool { return r.ip(unix.RTA_PREFSRC) == a.local() })
	if a.family() == unix.AF_INET || (!isSource && !c.inPod) {
		return conn.Request(unix.RTM_NEWADDR, create, a)
	}
	for _, other := range have {
		if isSource && other.local() == a.local() && other.flags()&unix.IFA_F_TENTATIVE != 0 {
			if err := conn.Request(unix.RTM_DELADDR, 0, other); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
				return err
			}
		}
	}
	immediate := a.clone()
	immediate.setNumber(unix.IFA_FLAGS, a.flags()|unix.IFA_F_NODAD)
	if err := conn.Request(unix.RTM_NEWADDR, create, immediate); err != nil || a.flags()&unix.IFA_F_NODAD != 0 {
		return err
	}
	return conn.Request(unix.RTM_NEWADDR, unix.NLM_F_REPLACE, a) // clears IFA_F_NODAD without starting detection
}

// hasExpired reports whether the IP address is one of the recorded addresses, and its lifetime is over.
func (c *Config) hasExpired(ip netip.Addr) bool {
	return slices.ContainsFunc(c.Addresses, func(a address) bool {
		_, valid := a.lifetimes(c.age())
		return valid == 0 && a.local() == ip
	})
}
