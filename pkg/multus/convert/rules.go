// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

// The agent drops a pod's frames with other hosts' addresses, and those that only the LAN's infrastructure sends. This
// file finds the workloads that send such frames.

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

const sysctlForwarding = "forwarding"

// forwardingSysctl matches the sysctls that turn on forwarding for one interface or for all.
var forwardingSysctl = regexp.MustCompile(`^net[./](ipv4[./]ip_forward|ipv[46][./]conf[./].+[./]forwarding)$`)

func isOn(sysctl string) bool { return sysctl != "" && sysctl != "0" }

// isFiltered reports whether the agent checks the frames of the attachment's ordinary pods.
func (a *attachment) isFiltered() bool {
	return !a.grants.spoofing && (a.resource == nil || a.resource.driver == "")
}

// forwards reports whether the attachment's tuning turns on forwarding.
func (a *attachment) forwards() bool {
	link := ptr.Deref(a.spec.Interface, v2alpha1.NetworkInterface{})
	return isOn(link.SysctlIPv4.Map()[sysctlForwarding]) || isOn(link.SysctlIPv6.Map()[sysctlForwarding]) ||
		a.forwardsByClaim()
}

// forwardsByClaim reports whether that setting is in the claim's parameters, where it does not lift the rules.
func (a *attachment) forwardsByClaim() bool {
	return isOn(a.parameters.SysctlIPv4[sysctlForwarding]) || isOn(a.parameters.SysctlIPv6[sysctlForwarding])
}

// grantForwarding lets routers forward. A packet that arrives on one interface can leave through any other, so a router
// needs that on all its networks.
func (c *converter) grantForwarding(attachments []*attachment) {
	for _, a := range attachments {
		if a.forwards() {
			a.allowForwarding(a.source, "its tuning turns on forwarding")
		}
	}
	routers := c.nextHops(attachments)
	for _, w := range c.workloads {
		why := w.whyForwards(routers)
		if why == "" || w.isExempt || w.isMachine {
			continue
		}
		report := c.newSource(w.name)
		for _, a := range w.attachments {
			if a != nil && !a.source.failed() && !a.forwards() {
				a.allowForwarding(report, why)
			}
		}
	}
}

// nextHops returns the addresses through which the input routes.
func (c *converter) nextHops(attachments []*attachment) sets.Set[netip.Addr] {
	hops := sets.New[netip.Addr]()
	for _, a := range attachments {
		for _, r := range a.routes {
			hops.Insert(cmp.Or(r.via, a.gateway(r.to.Addr())))
		}
		if len(a.routes) > 0 {
			hops.Insert(a.cni.Gateways...)
		}
	}
	for _, w := range c.workloads {
		for i, s := range w.selections {
			hops.Insert(s.Gateways...)
			if a := w.attachments[i]; a != nil && s.DefaultRoute && len(s.Gateways) == 0 {
				hops.Insert(a.gateway(netip.IPv4Unspecified()), a.gateway(netip.IPv6Unspecified()))
				hops.Insert(a.cni.Gateways...)
			}
		}
	}
	return hops.Delete(netip.Addr{})
}

// whyForwards returns what shows that the workload is a router, or "". A pod also inherits IPv4 forwarding from its
// node, so a next hop needs no sysctl.
func (w *workload) whyForwards(nextHops sets.Set[netip.Addr]) string {
	for _, s := range w.pod.Spec.SecurityContext.Sysctls {
		if forwardingSysctl.MatchString(s.Name) && isOn(s.Value) {
			return "it turns on forwarding with a sysctl"
		}
	}
	for i, a := range w.attachments {
		switch {
		case a == nil || a.source.failed():
		case a.forwards():
			return "the tuning of " + a.name.Name + " turns on forwarding"
		case slices.ContainsFunc(w.fixedAddresses(i), nextHops.Has):
			return "its address is the next hop of a route"
		}
	}
	return ""
}

func (a *attachment) allowForwarding(report *source, because string) {
	if a.isFiltered() {
		a.grants.forwarding = true
		report.remarkf("loosened: the network of %s has interface.forwarding, because %s; its pods can then send from "+
			"other addresses, and accept router advertisements only with acceptRA: 2", a.name.Name, because)
	}
}

// withForwarding returns a copy of the settings, which may be nil, in which the field forwarding replaces the sysctls
// of that name. A network cannot have both.
func withForwarding(link *v2alpha1.NetworkInterface) *v2alpha1.NetworkInterface {
	link = cmp.Or(link.DeepCopy(), &v2alpha1.NetworkInterface{})
	link.Forwarding = new(true)
	for _, sysctls := range []**v2alpha1.Sysctls{&link.SysctlIPv4, &link.SysctlIPv6} {
		if *sysctls == nil {
			continue
		}
		delete(**sysctls, sysctlForwarding)
		if len(**sysctls) == 0 {
			*sysctls = nil
		}
	}
	return link
}

// judgeRules reports the frames that a workload is likely to send, and that the agent will drop.
func (w *workload) judgeRules(a *attachment) {
	if w.isExempt || !a.isFiltered() {
		return
	}
	prefix := "network " + a.name.Name + ": "
	if w.addsNetRaw {
		w.changes = append(w.changes, prefix+"it adds NET_RAW, but the agent drops tags of VLANs that the network "+
			"lacks, other source MAC addresses, and other source IP addresses if it has assigned one; to send those, "+
			"set allowSpoofing in the network; for DHCP server replies, router advertisements and routing protocols, "+
			"set allowInfrastructure")
	}
	if w.servesDHCP {
		w.changes = append(w.changes, prefix+"it has the port of a DHCP server, whose replies the agent drops; set "+
			"allowInfrastructure in the network")
	}
}

// isExempt reports whether the agent leaves the frames of a pod unchecked.
func isExempt(spec any) bool {
	return hasNetAdmin(spec) || slices.ContainsFunc(containersAt(spec), isPrivileged)
}

// addsCapability reports whether a container adds the capability by its name, or as one of ALL.
func addsCapability(container any, capability string) bool {
	return slices.ContainsFunc(listAt(container, "securityContext", "capabilities", "add"), func(item any) bool {
		name, _ := item.(string)
		name = strings.TrimPrefix(strings.ToUpper(name), "CAP_")
		return name == capability || name == "ALL"
	})
}

func addsNetRaw(spec any) bool {
	return slices.ContainsFunc(containersAt(spec), func(container any) bool {
		return addsCapability(container, "NET_RAW")
	})
}

// servesDHCP reports whether a container declares the port of a DHCP or DHCPv6 server.
func servesDHCP(spec any) bool {
	for _, container := range containersAt(spec) {
		for _, item := range listAt(container, "ports") {
			port := textsAt(item)
			if port["protocol"] == "UDP" && (port["containerPort"] == "67" || port["containerPort"] == "547") {
				return true
			}
		}
	}
	return false
}
