// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"github.com/cilium/statedb"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// ifName returns the device's interface name in the pod. It is empty if the device has no interface or a CNI plugin
// names it.
func ifName(config types.DeviceConfig, device types.Device) string {
	if config.Driver != "" || config.AllocateOnly {
		return ""
	}
	return cmp.Or(config.LinkName(), device.KernelIfName())
}

// ifNames returns the names that the device takes in the pod: its own, and for member 0 of a bond also the bond's.
func ifNames(config types.DeviceConfig, device types.Device) (names []string) {
	if config.Bond != nil && config.BondMember == 0 {
		names = append(names, config.BondName())
	}
	if name := ifName(config, device); name != "" {
		names = append(names, name)
	}
	return names
}

// reserve looks the devices up in the inventory and keeps concurrent calls from taking the devices, their interface
// names or their MAC addresses.
func (c *Checker) reserve(claim tables.ClaimRef, pod resourceapi.ResourceClaimConsumerReference, devices []*wanted) (release func(), err error) {
	txn := c.DB.ReadTxn()
	resources := map[string]string{}
	clashes := map[string]func(holder) error{}
	for _, w := range devices {
		if w.row != nil && !w.row.NeedsSetup() {
			continue
		}
		entry, _, found := tables.DeviceOffered(txn, c.Devices, w.offered())
		if !found {
			return nil, c.reportGone(claim, pod, w)
		}
		w.entry = entry
		w.manager = entry.Manager
		w.device, err = shareOf(entry.Dev, claim, w)
		if err != nil {
			return nil, permanentError{fmt.Errorf("request %q: device %s %w", w.request, w.published, err)}
		}
		if w.row != nil {
			w.device = w.row.PreparedDevice // the prepared device has the link's original state
		}
		w.config.Userspace = needsUserspace(w.config, w.device)
		key := deviceKey(w.name)
		resources[key] = w.request
		clashes[key] = func(by holder) error {
			text := fmt.Sprintf("request %q: device %s is being prepared for ", w.request, w.name)
			other := fmt.Sprintf("claim %s (uid %s)", by.claim, by.claim.UID)
			if by.claim.Namespace != claim.Namespace {
				return problem.WithConfidential(errors.New(text+"a claim in another namespace"), other)
			}
			return errors.New(text + other)
		}
		if w.name != entry.Name {
			share := shareKey(entry.Name, w.name)
			resources[share] = w.request
			clashes[share] = clashes[key]
		}
		if w.isAnnotated() {
			key := "annotation/" + string(pod.UID) + "/" + w.config.Network
			resources[key] = w.request
			clashes[key] = func(holder) error { return w.errSeveralDevices() }
		}
		for _, name := range ifNames(w.config, w.device) {
			// The other claim belongs to the same pod, so the conflict is permanent and waiting would not help.
			key := "name/" + string(pod.UID) + "/" + name
			resources[key] = w.request
			clashes[key] = func(by holder) error { return errNameTaken(w.request, name, by) }
		}
	}
	releaseDevices, taken, by := c.reserved.take(claim, resources)
	if releaseDevices == nil {
		return nil, clashes[taken](by)
	}
	releaseMACs, err := c.macs.take(claim, devices)
	if err != nil {
		releaseDevices()
		return nil, err
	}
	return func() { releaseMACs(); releaseDevices() }, nil
}

// ReasonDeviceGone is the event reason for a claim whose allocated device is no longer published.
const ReasonDeviceGone = "DeviceGone"

// reportGone records an event about a device that is not in the inventory, and returns the error.
func (c *Checker) reportGone(claim tables.ClaimRef, pod resourceapi.ResourceClaimConsumerReference, w *wanted) error {
	err := problem.DeviceGone.Wrap(
		fmt.Errorf("request %q: device %s is gone: the node has no usable device of this name", w.request, w.offered()))
	c.Events.WarnClaim(claim, pod, ReasonDeviceGone,
		problem.Sprintf("%v, and the pod waits for it to return", err).Fix("delete the pod to get another device"))
	return err
}

// shareOf returns the claim's share of a shared device, or the device itself if it is not shared. The text of an error
// completes the sentence "device NAME ...".
func shareOf(dev types.Device, claim tables.ClaimRef, w *wanted) (types.Device, error) {
	info := device.InfoOf(dev)
	switch {
	case !info.IsShared() && w.share != "" && !w.pfShare:
		return nil, errors.New("was allocated as a share, but cannot be shared")
	case !info.IsShared():
		return dev, nil
	case w.name == info.Name:
		return nil, errors.New("was allocated exclusively, but is shared")
	}
	owner := fmt.Sprintf("%s/%s/%d", claim.UID, resourceclaim.BaseRequestRef(w.request), w.ordinal)
	return info.NewShare(w.name, owner), nil
}

// errNameTaken returns the error for an interface name that another claim of the same pod uses.
func errNameTaken(request, name string, by holder) error {
	return permanentError{problem.InterfaceNameTaken.Wrap(
		fmt.Errorf("request %q: podIfName: %q is already used by request %q of claim %s in the same pod",
			request, name, by.request, by.claim))}
}

// check refuses devices that other claims hold or that have left the pool they were allocated from, interface names
// that conflict in the pod, and configurations that a device does not support.
func (c *Checker) check(claim tables.ClaimRef, pod resourceapi.ResourceClaimConsumerReference, devices []*wanted) error {
	txn := c.DB.ReadTxn()
	if err := c.checkOneDevice(txn, claim, pod.UID, devices); err != nil {
		return err
	}
	for _, w := range devices {
		if _, row := holdersOf(c.Allocations.List(txn, tables.AllocationsByDevice(w.name)), claim.UID); row != nil {
			return fmt.Errorf("request %q: %w", w.request, tables.StillHeld(row, claim.Namespace))
		}
		if w.entry == nil {
			continue
		}
		if pool := c.poolOf(txn, w.entry); pool != w.pool {
			now := "it is in none now"
			if pool != "" {
				now = "it is in pool " + pool + " now"
			}
			return problem.Errorf("request %q: device %s is not in pool %s any more, which it was allocated from, %s",
				w.request, w.name, w.pool, now).
				Fix("make the pool's filter match it again, or delete the pod to get another device")
		}
		if err := c.checkWish(w); err != nil {
			return err
		}
		if err := checkUntagged(c.Pools, w); err != nil {
			return err
		}
		if err := c.checkRDMA(w, device.InfoOf(w.entry.Dev).RDMADevice()); err != nil {
			return err
		}
		if err := c.checkSharedRDMA(w, device.InfoOf(w.entry.Dev)); err != nil {
			return err
		}
		if err := c.checkInterface(w); err != nil {
			return err
		}
		if err := c.checkShares(claim, w); err != nil {
			return err
		}
	}

	if err := c.checkNames(txn, claim, pod, devices); err != nil {
		return err
	}
	if err := c.checkMACs(txn, claim, devices); err != nil {
		return err
	}
	if err := checkBondUplinks(devices); err != nil {
		return err
	}
	if err := checkAddresses(devices); err != nil {
		return err
	}
	if err := c.checkRoutes(txn, claim, pod, devices); err != nil {
		return err
	}
	for _, w := range devices {
		if w.device == nil {
			continue
		}
		if err := c.validate(w); err != nil {
			return err
		}
		if c.Unhooked && w.config.Driver == v2alpha1.DriverVFIO {
			return permanentError{fmt.Errorf("request %q: device %s: parameters: driver: %s needs the gate hook, which is off on this node "+
				"(agent.gateHook.enabled, --gate-hook-path): a container could get another device's VFIO file", w.request, w.name, v2alpha1.DriverVFIO)}
		}
		if name := ifName(w.config, w.device); w.config.PodIfName == "" && name != "" {
			if err := types.ValidatePodIfName(name); err != nil {
				return permanentError{fmt.Errorf("request %q: device %s: parameters: podIfName is needed, since the interface's own name cannot be kept: %w",
					w.request, w.name, err)}
			}
		}
	}
	return nil
}

// validate refuses a configuration that the device does not support. The pod's annotation is at fault if the device
// accepts the configuration without the MAC address that the annotation chooses.
func (c *Checker) validate(w *wanted) error {
	err := c.Node.Validate(w.device, w.config)
	if err == nil {
		return nil
	}
	if w.choice.MAC != "" {
		rest := w.config
		rest.MAC = ""
		other := c.Node.Validate(w.device, rest)
		if other == nil {
			return w.annotationError(err)
		}
		err = other
	}
	return permanentError{fmt.Errorf("request %q: device %s: parameters: %w", w.request, w.name, err)}
}

// checkNames refuses an interface name that the pod would have twice.
func (c *Checker) checkNames(
	txn statedb.ReadTxn, claim tables.ClaimRef, pod resourceapi.ResourceClaimConsumerReference, devices []*wanted,
) error {
	names := map[string]holder{}
	for row := range c.Allocations.List(txn, tables.AllocationsByPod(pod.UID)) {
		if row.ClaimUID == claim.UID {
			continue
		}
		for _, name := range ifNames(row.Config, row.PreparedDevice) {
			names[name] = holder{row.ClaimRef(), row.Request}
		}
	}
	for _, w := range devices {
		for _, name := range ifNames(w.config, w.current()) {
			switch other, clash := names[name]; {
			case clash && other.claim != claim:
				return errNameTaken(w.request, name, other)
			case clash && other.request == w.request:
				return permanentError{problem.Errorf(
					"request %q: podIfName: %q would name two devices of this one request", w.request, name).
					Fix("use one request and one podIfName for each device")}
			case clash:
				return permanentError{problem.InterfaceNameTaken.Wrap(
					fmt.Errorf("request %q: podIfName: %q is also the interface name of request %q",
						w.request, name, other.request))}
			}
			names[name] = holder{claim, w.request}
		}
	}
	return nil
}

// sharesTaken reports whether other claims hold all shares of a device. The channel is closed when that may have
// changed.
func (c *Checker) sharesTaken(txn statedb.ReadTxn, entry *tables.DRADevice, claim kubetypes.UID) (bool, <-chan struct{}) {
	info := device.InfoOf(entry.Dev)
	if !info.IsShared() {
		return false, nil
	}
	rows, changed := c.Allocations.ListWatch(txn, tables.AllocationsOf(entry.Name))
	taken := 0
	for row := range rows {
		if row.ClaimUID != claim {
			taken++
		}
	}
	return taken >= info.Shares, changed
}

// poolOf returns the pool in which the device is published. A prepared device stays in the pool that it was allocated
// from. For other devices, the pool filters may have changed since the scheduler's decision.
func (c *Checker) poolOf(txn statedb.ReadTxn, device *tables.DRADevice) string {
	return c.Pools.Of(device, statedb.ToSeq(c.Allocations.List(txn, tables.AllocationsOf(device.Name))))
}

// checkAddresses refuses an address that two requests ask for. An address must be unique in a network and in a pod.
func checkAddresses(devices []*wanted) error {
	asked := map[netip.Addr]string{}
	for _, w := range devices {
		if w.config.BondMember > 0 {
			continue
		}
		for _, a := range w.config.Addresses {
			if other, ok := asked[a.Addr]; ok {
				return permanentError{fmt.Errorf("request %q: parameters: addresses: %s is already used by request %q", w.request, a.Addr, other)}
			}
			asked[a.Addr] = w.request
		}
	}
	return nil
}

// tableRoute is a route in the table of a VRF, or in the main table if vrf is empty.
type tableRoute struct {
	vrf string
	types.RouteKey
}

// sharedRoutes returns the device's routes in the tables that it shares with other devices.
func sharedRoutes(config types.DeviceConfig) (routes []tableRoute) {
	for _, key := range append(config.MainRoutes(), config.VRFRoutes()...) {
		if ipspec.IsDiscovery(key.To) {
			continue // the first device gets the route
		}
		routes = append(routes, tableRoute{config.LinkSettings().VRF.Name, key})
	}
	return routes
}

// checkRoutes refuses duplicate routes in one table of the pod. Routes that depend on IPAM are not known yet, and a
// duplicate among them fails when it is added.
func (c *Checker) checkRoutes(txn statedb.ReadTxn, claim tables.ClaimRef, pod resourceapi.ResourceClaimConsumerReference, devices []*wanted) error {
	taken := map[tableRoute]holder{}
	for row := range c.Allocations.List(txn, tables.AllocationsByPod(pod.UID)) {
		if row.ClaimUID == claim.UID {
			continue
		}
		for _, route := range sharedRoutes(row.Config) {
			taken[route] = holder{row.ClaimRef(), row.Request}
		}
	}
	for _, w := range devices {
		for _, route := range sharedRoutes(w.config) {
			other, clash := taken[route]
			switch {
			case clash && other == holder{claim, w.request}:
				return permanentError{fmt.Errorf("request %q: routes: two devices of this one request would have a route to %s; "+
					"a network with policyRouting gives each its own table", w.request, route.To)}
			case clash:
				return permanentError{problem.Errorf(
					"request %q: routes: request %q of claim %s already has a route to %s with the same metric",
					w.request, other.request, other.claim, route.To).
					Fix("use another metric, or a network with policyRouting")}
			}
			taken[route] = holder{claim, w.request}
		}
	}
	return nil
}

// checkStale refuses to take a device from an earlier pod that still has the device's link and may be using the device.
// Kubelet does not unprepare a claim that is reassigned to the next pod, so nothing else releases the earlier pod's
// devices. For a device without a link, a restarted agent cannot determine whether an earlier pod that is still running
// has the device.
func (c *Checker) checkStale(pod resourceapi.ResourceClaimConsumerReference, stale []*tables.DRAAllocation) error {
	for _, row := range stale {
		linkless := row.PreparedDevice.Link().IsZero() && row.PodUID != pod.UID
		if row.Attachment != nil || linkless && NewestSandbox(c.LiveSandboxes(row.ClaimNamespace), row.PodUID) != nil {
			return problem.DeviceHeld.Wrap(
				fmt.Errorf("device %s is still in pod %s (uid %s), which had this claim before pod %s (uid %s)",
					row.DeviceName, row.Pod(), row.PodUID, pod.Name, pod.UID))
		}
	}
	return nil
}

// reservations keeps two concurrent Prepare calls from taking the same device, or the same interface name in a pod,
// before the allocation table shows it.
type reservations struct {
	mu   sync.Mutex // guards held
	held map[string]holder
}

// holder is the claim and request that hold a reservation.
type holder struct {
	claim   tables.ClaimRef
	request string
}

// take reserves all resources or none. resources maps each one to the request that needs it. If another claim holds a
// resource, take returns that resource and its holder.
func (r *reservations) take(claim tables.ClaimRef, resources map[string]string) (release func(), taken string, by holder) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.held == nil {
		r.held = map[string]holder{}
	}
	for _, resource := range slices.Sorted(maps.Keys(resources)) {
		if by, ok := r.held[resource]; ok && by.claim != claim {
			return nil, resource, by
		}
	}
	for resource, request := range resources {
		r.held[resource] = holder{claim, request}
	}
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		for resource := range resources {
			if r.held[resource].claim == claim { // a chosen VF is released twice
				delete(r.held, resource)
			}
		}
	}, "", holder{}
}
