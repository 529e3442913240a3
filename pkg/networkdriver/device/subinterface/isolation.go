// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// isolateHost keeps the host out of an interface's network. It disables IPv6 and forwarding, and sets a strict reverse
// path filter, which drops every IPv4 packet because no route uses the interface. The caller also disables ARP.
func (k kernel) isolateHost(ifName string) error {
	for _, s := range []struct{ family, name, value string }{
		{"ipv6", "accept_ra", "0"}, // A write to all/disable_ipv6 enables IPv6 on every interface.
		{"ipv6", "disable_ipv6", "1"}, {"ipv4", "rp_filter", "1"}, {"ipv4", "forwarding", "0"},
	} {
		path := filepath.Join(k.sysctls, s.family, "conf", ifName, s.name)
		present, err := os.ReadFile(path)
		if strings.TrimSpace(string(present)) != s.value {
			err = os.WriteFile(path, []byte(s.value), 0)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6
			return fmt.Errorf("isolate the host from the network of %s: %w", ifName, err)
		}
	}
	return nil
}

// checkIsolation isolates the host again from the driver's VLAN interfaces or bridges, and reports those that a network
// manager configures. It leaves an interface to the managers while the host uses it, or if no claim needs it.
func (k kernel) checkIsolation(parents []Parent) error {
	h, err := k.open()
	if err != nil {
		return err
	}
	defer h.Close()
	links, err := k.state.links.list(h)
	if err != nil {
		return err
	}
	var shared, hidden []int
	var problems []v2alpha1.Problem
	for _, l := range links {
		attrs := l.Attrs()
		isOurs := (k.isForBridges() && attrs.Alias == bridgeAlias) ||
			(attrs.Alias != "" && isOurVLAN(l) && isOnParent(l, links, parents))
		if !isOurs {
			continue
		}
		switch use, failed := k.hostUseOf(h, l); {
		case failed != nil:
			return failed
		case use != "" || isIdleVLAN(l):
			shared = append(shared, attrs.Index)
			continue
		}
		hidden = append(hidden, attrs.Index)
		manager := k.managerOf(h, attrs.Index)
		if manager == "" || manager == netmanager.Unknown { // The agent does not fight a manager.
			err = errors.Join(err, k.isolateHost(attrs.Name))
		}
		if manager != "" {
			problems = append(problems, v2alpha1.Problem{
				Impact: v2alpha1.ImpactDegraded, Manager: k.kind, Interface: attrs.Name,
				Message: problem.Sprintf("%s configures %s, so the node can join its pods' network", manager, attrs.Name).
					Fix("%s", k.fixManaged(manager, attrs.Name)),
			})
		}
	}
	k.state.managers.ShareLinks(k.kind, shared, hidden)
	k.state.managers.Report(k.kind, problems...)
	return err
}

// fixManaged covers an interface that udev has seen before the agent's rules existed. A reload does not release that.
func (k kernel) fixManaged(manager netmanager.Manager, ifName string) string {
	fix := k.state.managers.Fix(manager, ifName)
	if manager != netmanager.Networkd {
		return fix
	}
	return fmt.Sprintf("if an agent before release 0.8.0 has created %s, delete all pods that use it; otherwise, %s",
		ifName, fix)
}

// managerOf returns the manager that configures a virtual interface, or "". NetworkManager also lists those that it only
// observes.
func (k kernel) managerOf(h *rtlink.Conn, index int) netmanager.Manager {
	manager := k.state.managers.Of(index)
	if addrs, _ := h.Addrs(index); manager == netmanager.Networkd || slices.ContainsFunc(addrs, isLearned) {
		return cmp.Or(manager, netmanager.Unknown)
	}
	return ""
}

// isOnParent reports whether an interface is stacked on one of the parents, which are among the links.
func isOnParent(l netlink.Link, links []netlink.Link, parents []Parent) bool {
	return slices.ContainsFunc(links, func(lower netlink.Link) bool {
		return nic.IsOn(l, lower.Attrs().Index) && isParent(lower, parents)
	})
}

// isLearned reports whether an address comes from DHCP or a router advertisement, whose prefix may never expire.
func isLearned(a netlink.Addr) bool {
	return a.Flags&unix.IFA_F_PERMANENT == 0 || a.Flags&unix.IFA_F_MANAGETEMPADDR != 0
}

// mayNeedLease reports whether an interface may have the Node's address or a vital default route, or whether the
// administrator leaves all interfaces to the network managers.
func (k kernel) mayNeedLease(h *rtlink.Conn, l netlink.Link) bool {
	if !k.state.managers.Enabled() {
		return true
	}
	nodeIPs, _ := k.node.Addresses()
	index := l.Attrs().Index
	view, err := hostnet.Scan(hostnet.Kernel{Conn: h}, nodeIPs)
	addrs, _ := h.Addrs(index)
	return len(nodeIPs) == 0 || err != nil || slices.ContainsFunc(addrs, k.isNodeAddress) ||
		view.HasVitalDefault(index)
}

func (k kernel) isNodeAddress(a netlink.Addr) bool {
	if k.node == nil || k.node.Addresses == nil {
		return false
	}
	nodeIPs, _ := k.node.Addresses()
	return slices.ContainsFunc(nodeIPs, func(ip netip.Addr) bool { return a.IP.Equal(ip.AsSlice()) })
}
