// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package outdated

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/claims/classchange"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
)

// The agent prepares each claim again after a reboot. This file predicts the edits for which it then refuses one.

// NoReboot ends or begins the sentence about such an edit.
const NoReboot = "it will not survive a reboot of its node"

// noRestart ends the sentence about an edit for which the agent also refuses a new pod with the same spec.
const noRestart = ", and a recreated pod would not start"

// CanBeRecreated is false if one of the [Differences] would keep the pod's replacement from starting.
func CanBeRecreated(differences []string) bool {
	return !slices.ContainsFunc(differences, func(d string) bool { return strings.HasSuffix(d, noRestart) })
}

func because(format string, args ...any) string {
	return NoReboot + ", because " + fmt.Sprintf(format, args...)
}

// ClassRefusal returns a sentence if the device's class has changed in a way that its pool does not tolerate.
func ClassRefusal(d Device, known Cluster) []string {
	_, request := d.read()
	name := claimdevices.ClassByRequest(d.Claim)[request]
	allocated := d.parameters(resourceapi.AllocationConfigSourceClass, request)
	if len(allocated) == 0 {
		return nil
	}
	class, wasRead := known.Class(name)
	if !wasRead || classchange.Refused(v2alpha1.ClaimsNone, d.Driver, allocated, class) == nil {
		return nil // This spares a request for the node's pools.
	}
	switch rule := d.rule(known); {
	case rule == "" || classchange.Refused(rule, d.Driver, allocated, class) == nil:
		return nil
	case class == nil:
		return []string{because("its device class %s has been deleted", name)}
	}
	return []string{because("its device class %s has changed a parameter that claims may not set", name)}
}

// rule returns the claims field of the device's pool, or "" if it is unknown.
func (d Device) rule(known Cluster) string {
	node, pool, _ := strings.Cut(d.Pool, "/")
	if config := known.Config(node); config != nil {
		for _, p := range wishes.Pools(config) {
			if p.PoolName == pool {
				return p.Claims
			}
		}
	}
	return ""
}

// deviceRefusal returns a sentence if the network's field device no longer covers the device. A record does not name
// its NIC, so a change between two NICs of one pool goes unnoticed.
func (d Device) deviceRefusal(spec *networkSpec, known Cluster) []string {
	if spec.Device == nil {
		return nil
	}
	node, pool, _ := strings.Cut(d.Pool, "/")
	if s := spec.Device.NodeSelector; s != nil {
		selector, err := metav1.LabelSelectorAsSelector(s.AsLabelSelector())
		if set := known.OfNode(node); err == nil && set != nil && !selector.Matches(set) {
			return []string{because("the network's device.nodeSelector no longer selects that node")}
		}
	}
	config := known.Config(node)
	wish := spec.Wish()
	if config == nil {
		return nil
	}
	port := wishes.PortOn(config, wish)
	mayHaveNIC := func(p v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool {
		return p.PoolName == pool && port.In(p.Filter) >= poolfilter.MayInclude
	}
	switch status := wishes.StatusOf(config, wish.Key); {
	case status == nil:
	case status.Skipped != "":
		return []string{because("that node has skipped the network's device: %s", status.Skipped)}
	case slices.ContainsFunc(serving.PoolStatus(config, pool).PFs, func(pf string) bool { return slices.Contains(status.PFs, pf) }):
	case status.Pool != pool && !slices.ContainsFunc(config.Spec.Pools, mayHaveNIC):
		return []string{because("its device is not on %s, which the network names now", port.NIC)}
	}
	return nil
}

// parameters returns what the allocation has for the request from one source.
func (d Device) parameters(source resourceapi.AllocationConfigSource, request string) (found [][]byte) {
	for _, c := range d.Claim.Status.Allocation.Devices.Config {
		if c.Source == source && c.Opaque != nil && c.Opaque.Driver == d.Driver && (len(c.Requests) == 0 ||
			slices.Contains(c.Requests, request) ||
			slices.Contains(c.Requests, resourceclaim.BaseRequestRef(request))) {
			found = append(found, c.Opaque.Parameters.Raw)
		}
	}
	return found
}

// refusals returns a sentence for each of the pod's own choices that the network no longer allows.
func (d Device) refusals(r record, request string, spec *networkSpec) (found []string) {
	var byClaim struct{ MAC string }
	decodeAll(d.parameters(resourceapi.AllocationConfigSourceClaim, request), &byClaim)
	if byClaim.MAC+r.Annotated.MAC != "" && !spec.AllowChosenMAC {
		found = append(found, because("the network's allowChosenMAC no longer lets it choose its MAC address")+noRestart)
	}
	isStrict := func(p *v2alpha1.PolicyEnforcement) bool { return p != nil && p.Mode == v2alpha1.PolicyStrict }
	switch {
	case !isStrict(spec.Policy) || isStrict(r.Joined.Policy):
	case r.Driver != "" || r.RDMA:
		found = append(found, because("a Strict policy refuses VFIO and RDMA"))
	default:
		found = append(found, NoReboot+
			" if a container is privileged or has NET_RAW or NET_ADMIN, which a Strict policy refuses")
	}
	if r.Driver != "" && spec.DHCP != nil {
		found = append(found, because("a VF with %s cannot get a lease", r.Driver))
	}
	if r.Driver != "" && spec.SLAAC != nil {
		found = append(found, because("a VF with %s cannot use SLAAC", r.Driver))
	}
	if (r.Driver != "" || r.RDMA) && spec.Bandwidth != nil {
		found = append(found, because("VFIO and RDMA would bypass the bandwidth limit"))
	}
	isShared := d.Share != "" && r.PFShare.VF == ""
	var none v2alpha1.NetworkTuning
	wasTuned := r.Joined.Link != nil && r.Joined.Link.Tuning != none
	gainsTuning := spec.Interface != nil && spec.Interface.NetworkTuning != none && !wasTuned
	if gainsTuning && (isShared || r.Driver != "") {
		found = append(found, because("its device cannot be tuned"))
	}
	return found
}

// refusals returns a sentence for each reason why the device would get no address. rule is [Device.rule].
func (a addressing) refusals(rule func() string) (found []string) {
	if len(a.own.Subnets) > 0 &&
		!slices.ContainsFunc(a.own.Subnets, func(s v2alpha1.NetworkSubnet) bool { return a.selectsNode(&s, true) }) {
		return []string{because("no subnet selects that node")}
	}
	for _, text := range a.Addresses {
		addr, err := netip.ParseAddr(text)
		_, notInline := netip.ParsePrefix(text)
		if err == nil && !a.canAssign(addr, rule) || notInline == nil && a.own.HasAddresses() {
			found = append(found, because("the network can no longer give it its fixed address %s", text)+noRestart)
		}
	}
	return found
}

func (a addressing) canAssign(addr netip.Addr, rule func() string) bool {
	local := v2alpha1.CiliumNetworkDriverNetwork{Spec: *a.own}
	local.Spec.Subnets = slices.DeleteFunc(slices.Clone(a.own.Subnets),
		func(s v2alpha1.NetworkSubnet) bool { return !a.selectsNode(&s, true) })
	return local.Spec.ManagedAddresses().Contains(addr) ||
		local.SpareAddresses(nil, nil).Contains(addr) && slices.Contains([]string{"", v2alpha1.ClaimsAny}, rule())
}
