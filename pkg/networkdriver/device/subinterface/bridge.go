// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/bridgeport"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface/ciliumvlan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// The parent of the bridge kind is a Linux bridge, and a claim's subinterface is one end of a veth pair. The other end
// is a port of the bridge and stays on the host, where the pod cannot change its VLANs. The driver changes only its own
// ports, and the bridges that it has created.

const (
	// modeCreate is the mode of a bridge that the driver creates if it is missing. Other bridges have no mode.
	modeCreate = "create"
	// bridgeAlias marks the bridges that the driver has created.
	bridgeAlias = aliasPrefix + "bridge"
)

// Bridge returns the kind for ports of Linux bridges.
func Bridge(managers *netmanager.Host, cilium *ciliumvlan.Detector) device.Kind {
	return kind(managers, cilium, types.DeviceManagerTypeBridge, func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *[]Parent {
		if all.Bridge == nil || !all.Bridge.Enabled {
			return nil
		}
		parents := make([]Parent, len(all.Bridge.Parents))
		for i, p := range all.Bridge.Parents {
			parents[i] = (Parent{IfName: p.IfName, Links: int(p.Links)})
			if p.Create {
				parents[i].Mode = modeCreate
			}
		}
		return &parents
	})
}

func (k kernel) isForBridges() bool { return k.kind == types.DeviceManagerTypeBridge.String() }

func isOurBridge(attrs *netlink.LinkAttrs) bool {
	return attrs.Alias == bridgeAlias || (attrs.Alias == "" && attrs.Group == unfinishedGroup)
}

func filtersVLANs(bridge *netlink.Bridge) bool { return ptr.Deref(bridge.VlanFiltering, false) }

// vlanFilteringOf returns nil for the driver's own bridges, which filter VLANs as soon as a claim needs that.
func vlanFilteringOf(l netlink.Link) *bool {
	if bridge, ok := l.(*netlink.Bridge); ok && !isOurBridge(l.Attrs()) {
		return new(filtersVLANs(bridge))
	}
	return nil
}

// isUplink reports whether the interface is a port that leads to other nodes, and not to a pod or a virtual machine.
func isUplink(l netlink.Link) bool {
	return l.Attrs().MasterIndex != 0 && l.Type() != "veth" && l.Type() != "tuntap"
}

// uplinksOf returns the uplinks by the index of their master.
func uplinksOf(links []netlink.Link) map[int][]netlink.Link {
	uplinks := map[int][]netlink.Link{}
	for _, l := range links {
		if master := l.Attrs().MasterIndex; isUplink(l) {
			uplinks[master] = append(uplinks[master], l)
		}
	}
	return uplinks
}

// bridgeFault returns the health condition of a bridge that is down or has lost all its uplinks. The bridge's own
// carrier shows only whether it has a working port, which may be a pod's.
func bridgeFault(bridge *netlink.LinkAttrs, uplinks []netlink.Link) (fault types.Fault, found bool) {
	if !isUp(bridge) {
		return stateFault("bridge", bridge)
	}
	for _, uplink := range uplinks {
		fault, found = stateFault("bridge's uplink", uplink.Attrs())
		if !found {
			break
		}
	}
	return fault, found
}

// findBridge returns the interface with the name of the port's bridge, or nil. If none has that name, the bridge of the
// port's end on the host was renamed, because a deleted bridge releases its ports. end may be nil.
func (p port) findBridge(h *rtlink.Conn, end netlink.Link) (netlink.Link, error) {
	named, err := h.ByName(p.placement.Parent)
	if named != nil || err != nil || end == nil || end.Attrs().MasterIndex == 0 {
		return named, err
	}
	return h.ByIndex(end.Attrs().MasterIndex)
}

// ensureBridge returns the port's bridge, which it creates or completes if the bridge is the driver's. The caller must
// hold the lock of the parents until the bridge has the port. end is the port's end on the host, or nil.
func (p port) ensureBridge(h *rtlink.Conn, end netlink.Link) (*netlink.Bridge, error) {
	name := p.placement.Parent
	l, err := p.findBridge(h, end)
	if err == nil && l == nil && p.placement.Mode == modeCreate {
		if err := h.Add("bridge", name, unfinishedGroup); err != nil {
			return nil, fmt.Errorf("create the bridge %s: %w", name, err)
		}
		l, err = h.ByName(name)
	}
	bridge, isBridge := l.(*netlink.Bridge)
	switch {
	case err != nil:
		return nil, err
	case !isBridge:
		return nil, problem.Errorf("the node has no Linux bridge %s", name).Fix("ask an administrator to create it")
	case !isOurBridge(bridge.Attrs()):
		return bridge, nil
	}
	if bridge.Alias == "" {
		// A bridge whose MTU was set no longer follows its ports.
		if err = h.Change(bridge.Index, rtlink.Change{MTU: maxVethMTU}); err == nil {
			err = p.kernel.adopt(h, bridge, bridgeAlias)
		}
	}
	if err == nil && !isUp(bridge.Attrs()) {
		err = setUp(h, bridge.Index, true)
	}
	if err == nil && p.needsFiltering() && !filtersVLANs(bridge) {
		if err := bridgeport.EnableVLANFiltering(h, bridge.Index); err != nil {
			return nil, fmt.Errorf("filter the VLANs of %s, which needs CONFIG_BRIDGE_VLAN_FILTERING: %w", name, err)
		}
		bridge.VlanFiltering = new(true)
	}
	return bridge, err
}

// adopt keeps the host from sending and receiving through a new interface, and then gives the interface its alias.
func (k kernel) adopt(h *rtlink.Conn, l netlink.Link, alias string) error {
	if err := k.isolateHost(l.Attrs().Name); err != nil {
		return err
	}
	return h.Change(l.Attrs().Index,
		rtlink.Change{Alias: &alias, Group: new(uint32(0)), Flags: unix.IFF_NOARP, Mask: unix.IFF_NOARP})
}

func setUp(h *rtlink.Conn, index int, up bool) error {
	change := rtlink.Change{Mask: unix.IFF_UP}
	if up {
		change.Flags = unix.IFF_UP
	}
	return h.Change(index, change)
}

// sweepBridges deletes the driver's bridges that have no port and no other user.
func (k kernel) sweepBridges(ctx context.Context) error {
	unlock, err := k.state.locks.Lock(ctx, 0)
	if err != nil {
		return err
	}
	defer unlock()
	h, err := k.openHost()
	if err != nil {
		return err
	}
	defer h.Close()
	links, err := h.List()
	for _, l := range links {
		isPort := func(other netlink.Link) bool { return other.Attrs().MasterIndex == l.Attrs().Index }
		if l.Type() == "bridge" && isOurBridge(l.Attrs()) && !slices.ContainsFunc(links, isPort) {
			_, failed := k.deleteUnused(ctx, h, l)
			err = errors.Join(err, failed)
		}
	}
	return err
}
