// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
)

// A CNI configuration can name a device that a resource of the device plugin lists too. A device is in only one pool,
// so the configuration's class is a guest in the pools of that resource, its host.

// namedDevicePrefix starts the key of the resource for a named device.
const namedDevicePrefix = "device "

// hostOf returns the pool that lists the PCI address of the attachment's device on all nodes, or nil.
func (c *converter) hostOf(a *attachment) *pool {
	if a.ownPool == nil || len(a.ownPool.filter.PciAddrs) != 1 {
		return nil
	}
	for _, p := range c.pools {
		if !p.isNamedDevice() && len(p.nodes) == 0 &&
			devicematch.HasPCIAddress(p.filter.PciAddrs, a.ownPool.filter.PciAddrs[0]) {
			return p
		}
	}
	return nil
}

func (c *converter) addGuest(a *attachment, host *pool) {
	a.resource, _ = c.resource(a.ownPool.resourceKey)
	a.resource.host = c.resources[host.resourceKey]
	a.resource.driver = host.class.driver
	// A pod may reserve the device with the host's limit. The webhook must replace that, or the pod would claim two.
	a.resourceName = host.resourceKey
	a.resource.address, _ = devicematch.ParsePCIAddress(a.ownPool.filter.PciAddrs[0]) // The host lists it.
	if a.takesAnyNIC() {
		host.includePhysicalNICs()
	}
	a.source.remarkf("its device is in the pool of %s, so it waits while a pod of that resource has the device",
		host.resourceKey)
}

// doubtSecondDevice reports a workload whose limit may have reserved the device that one of its networks names.
func (c *converter) doubtSecondDevice(w *workload, limit string) {
	for _, a := range w.attachments {
		if a == nil || a.ownPool == nil || !a.ownPool.isNamedDevice() || a.resourceName != "" {
			continue
		}
		if slices.ContainsFunc(c.pools, func(p *pool) bool {
			return p.resourceKey == c.findResource(limit) && overlapOf(p.filter, a.ownPool.filter) != overlapsNone
		}) {
			w.doubts = append(w.doubts, fmt.Sprintf("its limit %s now claims a device besides that of the network %s; "+
				"if the limit only reserves that device, remove it", limit, a.name.Name))
		}
	}
}

// completeGuests gives each guest the pools that its host has got.
func (c *converter) completeGuests() {
	for _, r := range c.resources {
		r.poolCount = r.owner().poolCount
	}
}

// owner returns the resource whose pools have the devices.
func (r *resource) owner() *resource {
	if r.host != nil {
		return r.host
	}
	return r
}

// selectAddress limits the class of a guest to its device.
func (r *resource) selectAddress(class *resourceapi.DeviceClass) {
	if r.host != nil {
		class.Spec.Selectors[0].CEL.Expression += fmt.Sprintf(
			" &&\ndevice.attributes[\"resource.kubernetes.io\"].?pciBusID.orValue(\"\") == %q", r.address)
	}
}
