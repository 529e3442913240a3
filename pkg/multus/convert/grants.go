// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

// Pools restrict claims to networks, and networks confine their pods. This file loosens that for the definitions and
// workloads that need it, and reports each case.

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimparams"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// poolGrants are what the pools of a resource allow beyond networks and NET_RAW.
type poolGrants struct {
	anyClaim, netAdmin bool
	// isNodeNIC is true for ipvlan on the nodes' own NIC, which the agent would refuse with either grant.
	isNodeNIC bool
}

// networkGrants are what an attachment needs its network to allow. A live NAD has none, because tenants write it.
type networkGrants struct{ chosenMAC, spoofing, forwarding bool }

// grant decides what the pools and networks allow.
func (c *converter) grant(attachments []*attachment) {
	for _, a := range attachments {
		c.markNodeNIC(a)
	}
	for _, a := range attachments {
		c.grantToDefinition(a)
	}
	for _, w := range c.workloads {
		c.grantToWorkload(w)
	}
	c.grantForwarding(attachments)
	for _, a := range attachments {
		if a.plugin == pluginBond {
			c.grantToBond(a, attachments)
		}
		if len(rangesOf(&a.outsideRanges)) > maxStaticRanges {
			c.allowAnyClaim(a.source, a.resource, "its pods choose too many addresses outside its ranges")
		}
	}
	for _, p := range c.pools {
		if r := c.resources[p.resourceKey]; r.extendedName != "" && c.RestrictClaims {
			p.source.remarkf("stops working: --restrict-claims refuses a pod that has the limit %s and no network",
				r.extendedName)
		} else if r.extendedName != "" {
			c.allowAnyClaim(p.source, r, "it serves the limit "+r.extendedName+" without a network")
		}
	}
	for _, p := range c.pools {
		p.poolGrants = c.resources[p.resourceKey].poolGrants
	}
	used := map[*attachment]bool{}
	for _, w := range c.workloads {
		for _, a := range w.attachments {
			used[a] = true
		}
	}
	for _, a := range attachments {
		if !used[a] {
			c.general["Pools and networks allow only what the input needs. If it lacks a workload that chooses addresses, "+
				"a MAC address, sysctls or its default route, that forwards, or that has NET_ADMIN, "+
				"include that workload."] = true
		}
		c.chooseOwnClass(a)
	}
}

func (c *converter) grantToDefinition(a *attachment) {
	if a.ipam == ipamStatic && len(a.static) == 0 {
		c.allowAnyClaim(a.source, a.resource, "its pods bring their own addresses")
	}
	if a.parameters.MAC != "" {
		c.allowChosenMAC(a.source, a, "it sets mac")
	} else if a.offersMAC && !a.ignoresMAC {
		c.allowChosenMAC(a.source, a, "it has the capability mac")
	}
	if why := a.whySpoofs(); why != "" {
		a.allowSpoofing(a.source, why)
	}
}

func (c *converter) grantToWorkload(w *workload) {
	report := c.newSource(w.name)
	selections, err := multus.Selections(w.pod, w.pod.Namespace)
	if err != nil {
		return // The summary has the reason.
	}
	for i, s := range selections {
		a := w.attachments[i]
		if a == nil || a.source.failed() {
			continue
		}
		switch {
		case s.DefaultRoute:
			c.allowAnyClaim(report, a.resource, "its annotation has default-route")
		case len(s.Sysctls) > 0:
			c.allowAnyClaim(report, a.resource, "it sets sysctls of "+s.Interface)
		case len(s.IPs) > 0 && a.ipam == ipamStatic:
			c.allowAnyClaim(report, a.resource, "it brings its own addresses")
		}
		if !c.RestrictClaims {
			a.allowOutsideRanges(report, s)
		}
		if (s.MAC != "" || w.choosesMAC[i]) && !a.ignoresMAC {
			c.allowChosenMAC(report, a, "it chooses a MAC address")
		}
		if name := proxySysctl(s.Sysctls); name != "" {
			a.allowSpoofing(report, "it sets "+name)
		}
		if r := a.resource; w.hasNetAdmin && a.parent() != "" && !r.isNodeNIC {
			r.netAdmin = true
			report.remarkf("loosened: the pool %s has podCapabilities: NetAdmin, because it has NET_ADMIN; such a pod "+
				"can read and forge the traffic of others", r.name)
		}
	}
}

// grantToBond loosens the pools of a bond's members. Pods choose those, so no class can hold the parameter bond.
func (c *converter) grantToBond(bond *attachment, all []*attachment) {
	for _, m := range bond.members {
		c.allowAnyClaim(bond.source, m.resource, "the bond has a member from it")
	}
	for _, m := range all {
		if len(bond.members) == 0 && m.movesHardware() && m.ipam == "" && m.name.Namespace == bond.name.Namespace {
			c.allowAnyClaim(bond.source, m.resource, m.name.Name+" may be a member of the bond")
		}
	}
}

func (c *converter) allowAnyClaim(report *source, r *resource, because string) {
	if r == nil || c.RestrictClaims || r.isNodeNIC {
		return
	}
	r.owner().anyClaim = true
	report.remarkf("loosened: the pool %s needs claims: Any, because %s; any pod can then choose its addresses, and a "+
		"VLAN that no network has", r.owner().name, because)
}

func (c *converter) allowChosenMAC(report *source, a *attachment, because string) {
	if !c.RestrictClaims {
		a.grants.chosenMAC = true
		report.remarkf("loosened: the network of %s has allowChosenMAC, because %s; its pods can then take the MAC "+
			"address of another host", a.name.Name, because)
	}
}

func (a *attachment) allowSpoofing(report *source, because string) {
	hasInterface := a.resource == nil || a.resource.driver == ""
	if hasInterface {
		a.grants.spoofing = true
		report.remarkf("loosened: the network of %s has allowSpoofing, because %s; the agent then lets its pods "+
			"send any VLAN tag and source address", a.name.Name, because)
	}
}

// whySpoofs returns the setting that shows that the attachment's pods send for other hosts, or "".
func (a *attachment) whySpoofs() string {
	if a.spec.VF != nil && !ptr.Deref(a.spec.VF.SpoofCheck, true) {
		return "it turns the VF's spoof check off"
	}
	link := ptr.Deref(a.spec.Interface, v2alpha1.NetworkInterface{})
	for _, sysctls := range []map[string]string{
		link.SysctlIPv4.Map(), link.SysctlIPv6.Map(), a.parameters.SysctlIPv4, a.parameters.SysctlIPv6,
	} {
		if name := proxySysctl(sysctls); name != "" {
			return "it sets " + name
		}
	}
	return ""
}

// proxySysctl returns a sysctl with which an interface answers for other addresses, or "". Names may be full ones.
func proxySysctl(sysctls map[string]string) string {
	for _, key := range slices.Sorted(maps.Keys(sysctls)) {
		name := key[strings.LastIndexAny(key, "./")+1:]
		if slices.Contains([]string{"proxy_arp", "proxy_arp_pvlan", "proxy_ndp"}, name) && sysctls[key] != "0" {
			return name
		}
	}
	return ""
}

// Parameters implements [claimparams.Config].
func (p parameters) Parameters() []string {
	var values map[string]json.RawMessage
	raw, _ := json.Marshal(p) // Neither call can fail for these field types.
	_ = json.Unmarshal(raw, &values)
	return slices.Collect(maps.Keys(values))
}

// reservedParameters returns those of the attachment's parameters that a restricted pool accepts only from a class.
func (a *attachment) reservedParameters() (names []string) {
	p := a.claimParameters()
	p.Vlan = 0 // In such a pool, the attachment has a network.
	for _, reserved := range claimparams.Reserved(p, true) {
		names = append(names, reserved.Name)
	}
	return names
}

// chooseOwnClass gives the attachment a DeviceClass for the parameters that its pool refuses in a claim. That grants
// them only with these values, and only on the attachment's network.
func (c *converter) chooseOwnClass(a *attachment) {
	r := a.resource
	if r == nil {
		return
	}
	isRestricted := !r.owner().anyClaim
	if isRestricted && r.driver == "" {
		r.plugin = cmp.Or(r.plugin, a.plugin)
	}
	needsParameters := isRestricted && len(a.reservedParameters()) > 0
	needsRDMA := a.needsRDMAGrant() && !r.rdma
	if needsParameters || needsRDMA {
		a.ownClass = blueprint.ClassName(c.resourceNames.take(r.name+"-"+a.name.String(), a.name.String()))
	}
}

// needsRDMAGrant reports whether the attachment asks for RDMA that, on a network, every pool leaves to the class.
func (a *attachment) needsRDMAGrant() bool { return a.parameters.RDMA && a.parent() == "" }

func (a *attachment) className() string { return cmp.Or(a.ownClass, a.resource.className()) }

// ownClasses returns the classes of [converter.chooseOwnClass]. They are not for live NADs, and serve no limit.
func (c *converter) ownClasses(attachments []*attachment) (classes []runtime.Object) {
	for _, a := range attachments {
		if a.ownClass == "" {
			continue
		}
		r := a.resource
		p := a.claimParameters()
		p.MAC = ""
		p.Driver = r.driver
		p.RDMA = p.RDMA || r.rdma
		p.Vhost = r.vhost
		class := c.deviceClass(a.ownClass, r, p)
		class.Annotations = map[string]string{multus.ClassPoolsAnnotation: strings.Join(r.poolNames(), ",")}
		classes = append(classes, class)
	}
	return classes
}

// noteStopped reports the definitions whose parameters a pool refuses, because it could not be loosened.
func (c *converter) noteStopped(objects []runtime.Object, checker PodChecker) {
	if checker == nil {
		if c.RestrictClaims {
			c.general["To see which definitions --restrict-claims stops, run this command on Linux."] = true
		}
		return
	}
	for _, object := range objects {
		if template, isTemplate := object.(*resourceapi.ResourceClaimTemplate); isTemplate {
			if err := checker.CheckRestriction(template); err != nil {
				name := types.NamespacedName{Namespace: template.Namespace, Name: template.Name}
				c.attachments[name].source.remarkf("stops working: the agent refuses its pods: %v", err)
			}
		}
	}
}

// hasNetAdmin reports whether a container of a pod spec needs podCapabilities: NetAdmin. As in the agent, one that is
// privileged in the node's user namespace does not.
func hasNetAdmin(spec any) bool {
	return slices.ContainsFunc(containersAt(spec), func(container any) bool {
		if isPrivileged(container) {
			return strings.EqualFold(textsAt(spec)["hostUsers"], "false")
		}
		return addsCapability(container, "NET_ADMIN")
	})
}
