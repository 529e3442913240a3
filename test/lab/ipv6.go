// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"errors"
	"fmt"
	"net/netip"
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/test/lab/internal/guest"
	"github.com/cilium/networkdriver/test/lab/internal/netns"
)

// hasIPv6 reports whether nodes, pods and Services are dual-stack. An emulated node would take much longer to load
// Cilium's programs for both families.
func (l *Lab) hasIPv6() bool { return l.HasNamespaceNodes() && l.nodeOptions.PrimaryNetwork == Cilium }

// inIPv6 returns the twin of an IPv4 address or prefix, such as fd00::10.88.0.1.
func inIPv6(text string) string {
	if prefix, err := netip.ParsePrefix(text); err == nil {
		return fmt.Sprint(inIPv6(prefix.Addr().String()), "/", 96+prefix.Bits())
	}
	return netip.MustParseAddr("fd00::" + text).String()
}

// inEachFamily returns an IPv4 range, and after a comma its twin if the lab has IPv6.
func (l *Lab) inEachFamily(cidr string) string {
	if !l.hasIPv6() {
		return cidr
	}
	return cidr + "," + inIPv6(cidr)
}

// ipv6Address returns "" if the lab has no IPv6.
func (n *Node) ipv6Address() string {
	if !n.lab.hasIPv6() {
		return ""
	}
	return inIPv6(n.Address())
}

func (n *Node) ipv6Script() string {
	if !n.lab.hasIPv6() {
		return ""
	}
	return fmt.Sprintf("\nip address add %s/%d dev %s nodad\nip route add default via %s",
		n.ipv6Address(), 96+managementPrefix, guest.ManagementNIC, inIPv6(managementAddress))
}

// addIPv6Router makes the lab's namespace the nodes' gateway in IPv6 too.
func (l *Lab) addIPv6Router() error {
	if !l.hasIPv6() {
		return nil
	}
	return netns.Do(l.network.path(), func() error {
		bridge, linkErr := netlink.LinkByName(managementBridge)
		address, err := netlink.ParseAddr(inIPv6(fmt.Sprint(managementAddress, "/", managementPrefix)))
		if err := errors.Join(linkErr, err); err != nil {
			return err
		}
		address.Flags = unix.IFA_F_NODAD
		return errors.Join(netlink.AddrAdd(bridge, address),
			os.WriteFile("/proc/sys/net/ipv6/conf/all/forwarding", []byte("1"), 0))
	})
}
