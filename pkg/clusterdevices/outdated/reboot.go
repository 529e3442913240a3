// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package outdated

import (
	"net/netip"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/claims/classchange"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
)

// The agent prepares each claim again after a reboot. This file predicts when it then refuses one, because the claim
// may no longer have its device or its addresses. What the device itself may have is in fit.go.

// ClassRefusal returns a difference if the device's class has changed in a way that its pool does not tolerate.
func ClassRefusal(d Device, known Cluster) List {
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
		return List{lostAtReboot(Fails, "its device class %s has been deleted", name)}
	}
	return List{lostAtReboot(Starts, "its device class %s has changed a parameter that claims may not set", name)}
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

// deviceRefusal returns a difference if the network's field device no longer covers the device. A record does not name
// its NIC, so a change between two NICs of one pool goes unnoticed.
func (d Device) deviceRefusal(r record, spec *networkSpec, known Cluster) List {
	if spec.Device == nil {
		return nil
	}
	node, pool, _ := strings.Cut(d.Pool, "/")
	if s := spec.Device.NodeSelector; s != nil {
		selector, err := metav1.LabelSelectorAsSelector(s.AsLabelSelector())
		if set := known.OfNode(node); err == nil && set != nil && !selector.Matches(set) {
			return List{lostAtReboot(MayFail, "the network's device.nodeSelector no longer selects that node")}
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
		return List{lostAtReboot(MayFail, "that node has skipped the network's device: %s", status.Skipped)}
	case devicekind.Of(r.manager).IsBuiltIn() && r.manager != port.Manager:
		return List{lostAtReboot(Starts, "its device is of the kind %s, but the network now names %s",
			r.manager, port.Manager)}
	case haveCommonPF(serving.PoolStatus(config, pool).PFs, status.PFs):
	case status.Pool != pool && !slices.ContainsFunc(config.Spec.Pools, mayHaveNIC):
		return List{lostAtReboot(Starts, "its device is not on %s, which the network names now", port.NIC)}
	}
	return nil
}

// parameters returns what the allocation has for the request from one source.
func (d Device) parameters(source resourceapi.AllocationConfigSource, request string) (found [][]byte) {
	for _, c := range d.Claim.Status.Allocation.Devices.Config {
		isForDriver := c.Opaque != nil && c.Opaque.Driver == d.Driver
		isForRequest := len(c.Requests) == 0 || slices.Contains(c.Requests, request) ||
			slices.Contains(c.Requests, resourceclaim.BaseRequestRef(request))
		if c.Source == source && isForDriver && isForRequest {
			found = append(found, c.Opaque.Parameters.Raw)
		}
	}
	return found
}

// macRefusal returns a difference if the pod has chosen its MAC address, and the network no longer allows that.
func (d Device) macRefusal(r record, request string, spec *networkSpec) List {
	isChosen := d.ownParameters(request).MAC != "" || (r.Annotated != nil && r.Annotated.MAC != "")
	if isChosen && !spec.AllowChosenMAC {
		return List{lostAtReboot(Fails, "the network's allowChosenMAC no longer lets it choose its MAC address")}
	}
	return nil
}

// ownParameters returns the parameters that the claim has set itself.
func (d Device) ownParameters(request string) (own claimconfig.DeviceConfig) {
	for _, raw := range d.parameters(resourceapi.AllocationConfigSourceClaim, request) {
		next, _ := claimconfig.ParseDeviceConfig(raw) // The agent has refused invalid parameters.
		own = own.Override(next)
	}
	return own
}

// refusals returns each reason why the device would get no address. rule is [Device.rule].
func (a addressing) refusals(rule func() string) (found List) {
	if len(a.own.Subnets) > 0 &&
		!slices.ContainsFunc(a.own.Subnets, func(s v2alpha1.NetworkSubnet) bool { return a.selectsNode(&s, true) }) {
		return List{lostAtReboot(MayFail, "no subnet selects that node")}
	}
	for _, fixed := range a.Addresses {
		var isLost bool
		if fixed.IsInline() {
			isLost = a.own.HasAddresses()
		} else {
			isLost = !a.canAssign(fixed.Addr, rule)
		}
		if isLost {
			d := lostAtReboot(Fails, "the network can no longer give it its fixed address %s", fixed)
			d.LosesFixedAddress = true
			found = append(found, d)
		}
	}
	return found
}

func (a addressing) canAssign(addr netip.Addr, rule func() string) bool {
	local := v2alpha1.CiliumNetworkDriverNetwork{Spec: *a.own}
	local.Spec.Subnets = nil
	for _, s := range a.own.Subnets {
		if a.selectsNode(&s, true) {
			local.Spec.Subnets = append(local.Spec.Subnets, s)
		}
	}
	if local.Spec.ManagedAddresses().Contains(addr) {
		return true
	}
	return local.SpareAddresses(nil, nil).Contains(addr) && slices.Contains([]string{"", v2alpha1.ClaimsAny}, rule())
}

func haveCommonPF(a, b []string) bool {
	for _, pf := range a {
		if slices.Contains(b, pf) {
			return true
		}
	}
	return false
}
