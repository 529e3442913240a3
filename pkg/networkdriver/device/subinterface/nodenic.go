// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

// This file protects the node from ipvlan subinterfaces of its own NIC. An ipvlan parent delivers a frame to the
// subinterface that has its destination IP address before it considers the host. A pod with the wrong address would
// therefore intercept traffic for the node and for hosts behind it.

import (
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

type poolConfig = v2alpha1.CiliumNetworkDriverDevicePoolConfig

func (k kernel) isForIPvlan() bool { return k.kind == types.DeviceManagerTypeIPvlan.String() }

// nodeNICs returns, by index, why interfaces are the node's own, as a phrase that follows the interface's name. It
// returns none for other kinds than ipvlan.
func (k kernel) nodeNICs(h *rtlink.Conn) (map[int]string, error) {
	if !k.isForIPvlan() {
		return nil, nil
	}
	routes, err := hostnet.Kernel{Conn: h}.DefaultRoutes()
	if err != nil {
		return nil, err
	}
	addrs, err := h.Addrs(0)
	if err != nil {
		return nil, err
	}
	reasons := map[int]string{}
	for _, a := range addrs {
		if k.isNodeAddress(a) {
			reasons[a.LinkIndex] = "has the address of the node"
		}
	}
	for _, r := range routes {
		reasons[r.Index] = "carries a default route of the node"
	}
	k.state.nodeNICs.Store(&reasons)
	return reasons, nil
}

// nodeNICRefusal returns why the node's own NIC cannot have subinterfaces in this mode and pool, as a phrase that
// follows the NIC's name, or "". isOwn is the NIC's result of [kernel.nodeNICs], and may be empty.
func nodeNICRefusal(isOwn, mode string, pool poolConfig) string {
	switch {
	case isOwn == "":
		return ""
	case mode != "L2":
		return problem.Sprintf("%s, and ipvlan on such a NIC needs the mode L2", isOwn).Fix("set the parent's mode to L2")
	case pool.PoolName == "":
		return ""
	}
	anyAddress := pool.Claims != v2alpha1.ClaimsNetworkOnly && pool.Claims != v2alpha1.ClaimsNone
	if !anyAddress && pool.PodCapabilities != v2alpha1.CapabilitiesNetAdmin {
		return ""
	}
	cause := "its pods may have NET_ADMIN"
	if anyAddress {
		cause = "its claims may choose any address"
	}
	return problem.Sprintf("%s, whose traffic ipvlan pods of pool %s could intercept, because %s",
		isOwn, pool.PoolName, cause).
		Fix("set claims: %s and podCapabilities: %s in that pool, or use macvlan",
			v2alpha1.ClaimsNetworkOnly, v2alpha1.CapabilitiesNone)
}

// refusal is [nodeNICRefusal] for the pool that selects the parent.
func (p *parent) refusal() string {
	switch node := p.kernel.node; {
	case p.isNodeNIC == "":
		return ""
	case node == nil || node.Pools == nil:
		return p.isNodeNIC + ", whose traffic pods could intercept"
	default:
		return nodeNICRefusal(p.isNodeNIC, p.Mode, device.PoolOf(p.Info(), node.Pools()))
	}
}

// Permit returns an error if a device must not be prepared from the pool. The scan cannot decide that alone: a parent
// stays in the pool of its running pods, and a claim's VLAN interface can be the node's own.
func Permit(dev types.Device, cfg types.DeviceConfig, pool poolConfig) error {
	if err := checkReachable(dev, cfg); err != nil {
		return err
	}
	l, ok := dev.(*link)
	if !ok {
		return nil
	}
	return l.onNodeNIC(cfg, func(_ *rtlink.Conn, lower netlink.Link, isOwn string) error {
		if refusal := nodeNICRefusal(isOwn, l.placement.Mode, pool); refusal != "" {
			return devicefit.Misconfiguration(fmt.Errorf("%s %s", lower.Attrs().Name, refusal))
		}
		return nil
	})
}

// onNodeNIC calls use if this is an ipvlan subinterface, and the interface directly below it is the node's own.
func (l *link) onNodeNIC(cfg types.DeviceConfig, use func(h *rtlink.Conn, lower netlink.Link, isOwn string) error,
) error {
	if !l.kernel.isForIPvlan() {
		return nil
	}
	h, err := l.kernel.open()
	if err != nil {
		return err
	}
	defer h.Close()
	o, err := share{link: l, config: cfg}.observeByName(h)
	if o == nil { // Setup reports a missing parent, and creates a missing VLAN interface.
		return err
	}
	own, err := l.kernel.nodeNICs(h)
	if isOwn := own[o.lower().Attrs().Index]; isOwn != "" {
		return use(h, o.lower(), isOwn)
	}
	return err
}

// NeededByNode is [device.Info.NeededByNode].
func (l *link) NeededByNode(cfg types.DeviceConfig) (needed hostnet.Needed, err error) {
	err = l.onNodeNIC(cfg, func(h *rtlink.Conn, lower netlink.Link, _ string) error {
		needed, err = l.kernel.readNeeded(h, lower)
		return err
	})
	if err != nil {
		return needed, fmt.Errorf("read the addresses that the node needs on %s: %w", l.parentName(), err)
	}
	return needed, nil
}

// readNeeded counts the node's own ipvlan interfaces as a part of the NIC, because their routes lead to the pods.
func (k kernel) readNeeded(h *rtlink.Conn, lower netlink.Link) (hostnet.Needed, error) {
	links, err := linksOfKind(h, k.kind)
	if err != nil {
		return hostnet.Needed{}, err
	}
	segment := []int{lower.Attrs().Index}
	for _, l := range links {
		if l.Type() == k.kind && nic.IsOn(l, lower.Attrs().Index) {
			segment = append(segment, l.Attrs().Index)
		}
	}
	revision := k.revision("")
	needed, err := hostnet.ReadNeeded(h, segment)
	if err == nil {
		k.state.guard.needed.Store(lower.Attrs().Name, neededAt{needed, revision})
	}
	return needed, err
}

// addressesOf returns the addresses that the configuration gives the interface in the pod.
func addressesOf(cfg types.DeviceConfig) (addrs []netip.Addr) {
	if pod := cfg.InPod(); pod != nil {
		for _, a := range pod.Addresses {
			addrs = append(addrs, a.Addr())
		}
	}
	return addrs
}

// checkNeeded returns a [device.InterceptError] if the node needs one of the addresses.
func checkNeeded(needed hostnet.Needed, addrs []netip.Addr) error {
	for _, addr := range addrs {
		if why := needed.Why(addr); why != "" {
			return device.InterceptError{Address: addr, Why: why}
		}
	}
	return nil
}
