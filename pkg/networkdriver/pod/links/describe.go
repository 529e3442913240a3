// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// maxLearned limits the learned addresses of an attachment. A router or a pod can cause any number.
const maxLearned = 8

// addresses returns the link's addresses with their prefix lengths, and those that SLAAC has configured. The first
// list lacks the deprecated ones of the second. Both omit link-scope and temporary addresses, which the kernel generates
// by itself, and those from SLAAC that it still probes.
func addresses(pod *nic.Place, index int) (all, learned []string, _ error) {
	addrs, err := pod.Addrs(index)
	for _, a := range addrs {
		// The kernel sets this flag on each address from a prefix option, whether or not it derives temporary ones.
		isLearned := hasIPv6Flag(a, unix.IFA_F_MANAGETEMPADDR)
		if a.Scope == unix.RT_SCOPE_LINK || hasIPv6Flag(a, unix.IFA_F_TEMPORARY) ||
			(isLearned && hasIPv6Flag(a, unix.IFA_F_TENTATIVE)) {
			continue
		}
		if isLearned {
			learned = append(learned, a.IPNet.String())
		}
		if !isLearned || !hasIPv6Flag(a, unix.IFA_F_DEPRECATED) {
			all = append(all, a.IPNet.String())
		}
	}
	return all, learned, err
}

func hasIPv6Flag(a netlink.Addr, flag int) bool { return a.IP.To4() == nil && a.Flags&flag != 0 }

// WithGivenAddresses returns a copy of what was found in a pod, without the addresses that the pod or a router has
// added. The others become endpoints and peers of policies. p.Attachment is the earlier result, or nil.
func WithGivenAddresses(found *types.Attachment, p types.Prepared) *types.Attachment {
	a := *found
	kept := routing.HostAddressing(p.Device, p.Config).Addresses
	// A CNI plugin does not report its addresses, and only the journal has kept and leased ones.
	isForeign := p.Config.AllocateOnly ||
		(p.Config.KeepAddresses && len(kept) == 0 && device.InfoOf(p.Device).HostConfig == nil)
	switch {
	case p.Attachment != nil && isForeign:
		a.IPs = p.Attachment.IPs
	case p.Attachment != nil && lacksLease(p.Config): // The kernel removes the address when its lease ends.
		a.IPs = without(p.Attachment.IPs, func(ip string) bool { return !slices.Contains(found.IPs, ip) })
	case isForeign:
		a.IPs = without(a.IPs, func(ip string) bool { return slices.Contains(a.Learned, ip) })
	default:
		given := givenAddresses(p.Config.InPod(), kept)
		a.IPs = without(a.IPs, func(ip string) bool { return !slices.Contains(given, ip) })
	}
	if s := p.Config.SLAAC(); s != nil {
		a.IPs = append(without(a.IPs, isIPv6), stableAddresses(found, s)...)
	}
	a.Learned = without(a.Learned, func(ip string) bool { return slices.Contains(a.IPs, ip) })
	slices.Sort(a.Learned)
	a.Learned = a.Learned[:min(len(a.Learned), maxLearned)]
	return &a
}

func isIPv6(ip string) bool { return strings.Contains(ip, ":") }

func lacksLease(config types.DeviceConfig) bool { return config.UsesDHCP() && config.Lease() == nil }

// givenAddresses returns the allocated, inline, leased and kept addresses, as [addresses] lists them. n may be nil.
func givenAddresses(n *types.Network, kept []nic.Address) (given []string) {
	if n != nil {
		for _, a := range n.Addresses {
			given = append(given, a.String())
		}
	}
	for _, a := range kept {
		if a.Peer.IsValid() && a.Peer != a.Local { // The prefix length is the peer's.
			a.PrefixLen = a.Local.BitLen()
		}
		given = append(given, netip.PrefixFrom(a.Local, a.PrefixLen).String())
	}
	return given
}

// without returns a new list, which is nil if it is empty.
func without(ips []string, omit func(string) bool) (rest []string) {
	for _, ip := range ips {
		if !omit(ip) {
			rest = append(rest, ip)
		}
	}
	return rest
}

// AsDescribed returns a link with the MAC address and the addresses from SLAAC that an earlier description has. Those
// can change without harm, and as often as a pod or a router likes.
func AsDescribed(now, earlier *types.Attachment, config types.DeviceConfig) (_ *types.Attachment, differs bool) {
	a := *now
	a.MAC = earlier.MAC
	a.Learned = earlier.Learned
	if config.SLAAC() != nil {
		a.IPs = append(without(now.IPs, isIPv6), without(earlier.IPs, func(ip string) bool { return !isIPv6(ip) })...)
	}
	return &a, a.MAC != now.MAC || !slices.Equal(a.Learned, now.Learned) || !slices.Equal(a.IPs, now.IPs)
}

// IsOutdated reports whether a link in a pod looks different from its attachment. A guest's MAC address does not change
// when KubeVirt changes that of the link.
func (m *Mover) IsOutdated(pod *nic.Place, p types.Prepared) (bool, error) {
	if p.Config.Guest != types.NoGuest {
		return false, nil
	}
	link, err := pod.RequireIndex(p.Attachment.DeviceIndex())
	if err != nil {
		return false, err
	}
	found, err := m.describeAttachment(pod, link)
	if err != nil {
		return false, err
	}
	now := WithGivenAddresses(found, p)
	_, differs := AsDescribed(now, p.Attachment, p.Config)
	return differs || lacksLease(p.Config) && len(now.IPs) < len(p.Attachment.IPs), nil
}
