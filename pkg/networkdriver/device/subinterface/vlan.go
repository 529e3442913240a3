// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

// The host cannot see which subinterfaces use a VLAN interface, because the subinterfaces are in pods. The VLAN
// interface therefore has a mark for each subinterface, in the form of an alternative name, and is deleted with its
// last mark. The marks live in the kernel, so they survive restarts of the agent.
//
// Other programs may start to use a VLAN interface that the driver created. While they do, the driver neither deletes
// it nor changes its state or MTU.

// markPrefix starts the alternative names that mark the users of a VLAN interface.
const markPrefix = "ndv"

func markOf(device string) string { return markPrefix + hash(device) }

func isMark(name string) bool { return strings.HasPrefix(name, markPrefix) }

// vlanName returns the conventional name of the VLAN interface, parent.vlan, or a hash if that name is too long.
func vlanName(parent string, vlan int) string {
	name := fmt.Sprintf("%s.%d", parent, vlan)
	if len(name) >= unix.IFNAMSIZ {
		return hashedVLANName(name)
	}
	return name
}

func hashedVLANName(name string) string { return "ndl" + hash(name) }

// isOurVLAN reports whether this package created the VLAN interface.
func isOurVLAN(l netlink.Link) bool {
	return strings.HasPrefix(l.Attrs().Alias, aliasOf("vlan-")) ||
		(l.Attrs().Alias == "" && l.Attrs().Group == unfinishedGroup)
}

// vlanOf returns the parent's interface for the VLAN, or nil if the namespace has none.
func vlanOf(h *rtlink.Conn, parent, vlan int) (netlink.Link, error) {
	links, err := h.List()
	if err != nil {
		return nil, err
	}
	for _, l := range links {
		if isVLAN(l, parent, vlan) {
			return l, nil
		}
	}
	return nil, nil
}

// isVLAN reports whether l is the parent's interface for the VLAN. An 802.1ad interface with the same ID belongs to
// another network.
func isVLAN(l netlink.Link, parent, vlan int) bool {
	v, ok := l.(*netlink.Vlan)
	return ok && v.ParentIndex == parent && v.NetNsID < 0 && v.VlanId == vlan && v.VlanProtocol != netlink.VLAN_PROTOCOL_8021AD
}

// joinVLAN returns the parent's interface for the VLAN, and creates it if necessary. If the interface is ours, joinVLAN
// adds the device's mark, isolates the host from the VLAN and repairs the interface.
func (k kernel) joinVLAN(
	ctx context.Context, h *nic.Place, parent netlink.Link, vlan int, device string,
) (netlink.Link, error) {
	l, err := vlanOf(h.Conn, parent.Attrs().Index, vlan)
	if err == nil && l == nil {
		l, err = k.createVLAN(h.Conn, parent, vlan)
	}
	if err != nil || !isOurVLAN(l) {
		return l, err
	}
	attrs := l.Attrs()
	if err := k.configureVLAN(h.Conn, l); err != nil {
		return nil, err
	}
	if !slices.Contains(attrs.AltNames, markOf(device)) {
		if err := h.AddAltName(attrs.Index, markOf(device)); err != nil {
			return nil, fmt.Errorf("VLAN link %s: %w", attrs.Name, err)
		}
	}
	if attrs.Alias != "" { // the interface existed before
		if err := k.repairVLAN(ctx, h, path{parent, l}); err != nil {
			return nil, err
		}
	}
	l, err = h.ByIndex(attrs.Index)
	if err != nil || l == nil {
		return nil, errors.Join(err, fmt.Errorf("VLAN link %s is gone", attrs.Name))
	}
	return l, nil
}

// createVLAN creates the parent's interface for the VLAN. The interface is down and has no alias yet.
func (k kernel) createVLAN(h *rtlink.Conn, parent netlink.Link, vlan int) (netlink.Link, error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = vlanName(parent.Attrs().Name, vlan)
	attrs.ParentIndex = parent.Attrs().Index
	attrs.Group = unfinishedGroup
	if taken, err := h.ByName(attrs.Name); err != nil {
		return nil, err
	} else if taken != nil { // the name is taken, for example by an 802.1ad interface
		attrs.Name = hashedVLANName(attrs.Name)
	}
	err := k.state.cilium.CreateIfSafe(liveHost{h}, parent, vlan, attrs.Name, func() error {
		return h.AddLink(&netlink.Vlan{LinkAttrs: attrs, VlanId: vlan, VlanProtocol: netlink.VLAN_PROTOCOL_8021Q})
	})
	if errors.Is(err, unix.EEXIST) {
		return nil, problem.Errorf(
			"the interface for VLAN %d of %s is in another network namespace, and the kernel allows only one",
			vlan, parent.Attrs().Name).
			Fix("delete that interface, or use another VLAN")
	} else if err != nil {
		return nil, fmt.Errorf("make VLAN link %s: %w", attrs.Name, err)
	}
	l, err := h.ByName(attrs.Name)
	if err != nil || l == nil {
		return nil, errors.Join(err, fmt.Errorf("VLAN link %s is gone right after its creation", attrs.Name))
	}
	return l, nil
}

// configureVLAN isolates the host from our VLAN interface, unless an administrator has connected the host to it. It
// also gives a new interface its alias and brings it up.
func (k kernel) configureVLAN(h *rtlink.Conn, l netlink.Link) error {
	attrs := l.Attrs()
	change := rtlink.Change{Mask: unix.IFF_NOARP}
	if attrs.Alias == "" {
		change.Alias = new(aliasOf("vlan-" + attrs.Name))
		change.Group = new(uint32(0))
		change.Mask |= unix.IFF_UP
	} else if use, err := k.hostUseOf(h, l); err != nil || use != "" {
		return err
	}
	if err := k.isolateHost(attrs.Name); err != nil {
		return err
	}
	change.Flags = change.Mask
	if err := h.Change(attrs.Index, change); err != nil {
		return fmt.Errorf("configure VLAN link %s: %w", attrs.Name, err)
	}
	return nil
}

// repairVLAN brings our VLAN interface up and raises its MTU to that of the parent, which the kernel does not do. It
// does not change an interface that other programs created or use. The caller must hold the VLAN's lock.
func (k kernel) repairVLAN(ctx context.Context, h *nic.Place, p path) error {
	attrs := p.vlan.Attrs()
	parent := p.parent.Attrs()
	down := !isUp(attrs) && isUp(parent)
	small := attrs.MTU < parent.MTU
	if !isOurVLAN(p.vlan) || (!down && !small) {
		return nil
	}
	u, err := k.usersOf(ctx, h, p.vlan)
	if err != nil || u.foreign != "" {
		return err
	}
	if down {
		if err := h.Change(attrs.Index, rtlink.Change{Flags: unix.IFF_UP, Mask: unix.IFF_UP}); err != nil {
			return fmt.Errorf("bring VLAN link %s up: %w", attrs.Name, err)
		}
	}
	if !small {
		return nil
	}
	err = h.Change(attrs.Index, rtlink.Change{MTU: parent.MTU})
	if errors.Is(err, unix.ERANGE) { // on a MACsec parent, the tag counts toward the MTU
		return nil
	} else if err != nil {
		return fmt.Errorf("raise the MTU of VLAN link %s to %d: %w", attrs.Name, parent.MTU, err)
	}
	for _, upper := range u.subinterfaces {
		if upper.Type() == "ipvlan" {
			err = errors.Join(err, k.restoreMTU(upper))
		}
	}
	return err
}

// restoreMTU restores the MTU of an ipvlan interface, which the kernel overwrites with each new MTU of the lower
// interface (ipvlan_device_event in drivers/net/ipvlan/ipvlan_main.c). It is not an error if the interface has left.
func (k kernel) restoreMTU(upper nic.Upper) error {
	h, err := rtlink.DialPath(k.log, cmp.Or(upper.NetNS, k.netns))
	if err == nil {
		defer h.Close()
		err = h.Change(upper.Attrs().Index, rtlink.Change{MTU: upper.Attrs().MTU})
	}
	if err != nil && !errors.Is(err, netnamespace.ErrNone) && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("restore the MTU of another subinterface in the VLAN: %w", err)
	}
	return nil
}

// leaveVLAN removes the alternative name that marks the device as a user of the VLAN interface. If no user is left and
// the driver created the VLAN interface, leaveVLAN deletes that interface. The caller must hold the VLAN's lock.
func (k kernel) leaveVLAN(ctx context.Context, h *nic.Place, l *link, vlan int) error {
	mark := markOf(l.name)
	v, err := h.ByName(mark)
	if err == nil && v == nil && l.placement != nil {
		// The agent may have crashed before it added the mark.
		var parent netlink.Link
		parent, err = l.findParent(h.Conn)
		if err == nil && parent != nil {
			parent, err = l.trunkOf(h.Conn, parent)
		}
		if errors.Is(err, errNoTrunk) {
			return nil
		} else if err == nil && parent != nil {
			v, err = vlanOf(h.Conn, parent.Attrs().Index, vlan)
		}
	}
	if err != nil || v == nil || !isOurVLAN(v) {
		return err
	}
	if !slices.ContainsFunc(v.Attrs().AltNames, func(name string) bool { return isMark(name) && name != mark }) {
		user, err := k.deleteUnused(ctx, h, v)
		if err != nil || user == "" {
			return err
		}
		k.log.Info("Keeping a VLAN interface until its other users are gone", "interface", v.Attrs().Name, "user", user)
	}
	return h.RemoveAltName(v.Attrs().Index, mark)
}

// deleteUnused deletes a VLAN interface or a bridge, unless that would disconnect one of its users. In that case, it
// describes the user.
func (k kernel) deleteUnused(ctx context.Context, h *nic.Place, v netlink.Link) (user string, err error) {
	u, err := k.usersOf(ctx, h, v)
	if err != nil || u.foreign != "" {
		return u.foreign, err
	}
	if len(u.subinterfaces) > 0 {
		return describe(u.subinterfaces[0]), nil
	}
	if err := h.Delete(v.Attrs().Index); err != nil {
		return "", fmt.Errorf("remove %s link %s: %w", v.Type(), v.Attrs().Name, err)
	}
	return "", nil
}

// sweepVLANs deletes the parents' VLAN interfaces that [kernel.leaveVLAN] kept for other users, once those users are
// gone.
func (k kernel) sweepVLANs(ctx context.Context, parents []Parent) error {
	h, err := k.openHost()
	if err != nil {
		return err
	}
	defer h.Close()
	links, err := k.state.links.list(h.Conn)
	for _, l := range links {
		v, ok := l.(*netlink.Vlan)
		if ok && isIdleVLAN(v) && isOnParent(v, links, parents) {
			err = errors.Join(err, k.sweepVLAN(ctx, h, v))
		}
	}
	return err
}

func (k kernel) sweepVLAN(ctx context.Context, h *nic.Place, v *netlink.Vlan) error {
	unlock, err := k.state.locks.Lock(ctx, v.VlanId)
	if err != nil {
		return err
	}
	defer unlock()
	now, err := h.ByIndex(v.Index)
	if now != nil && isIdleVLAN(now) {
		_, err = k.deleteUnused(ctx, h, now)
	}
	return err
}

func isIdleVLAN(l netlink.Link) bool {
	return isOurVLAN(l) && !slices.ContainsFunc(l.Attrs().AltNames, isMark)
}
