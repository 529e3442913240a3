// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"context"
	"fmt"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// users describes who depends on a host interface.
type users struct {
	// subinterfaces are the driver's interfaces on top of the host interface.
	subinterfaces []nic.Upper
	// foreign describes one other use, or is "" if there is none.
	foreign string
	// foreignIPvlan is true if an ipvlan interface on top of the host interface does not belong to the driver.
	foreignIPvlan bool
}

// usersOf returns the users of a host interface. It enters all network namespaces, so call it only in rare steps: a
// repair, or the release of a VLAN's last subinterface.
func (k kernel) usersOf(ctx context.Context, h *nic.Place, lower netlink.Link) (u users, err error) {
	u.foreign, err = k.hostUseOf(h.Conn, lower)
	if err != nil {
		return users{}, err
	}
	for upper, err := range h.Uppers(ctx, lower.Attrs().Index, k.state.namespaces) {
		switch {
		case err != nil:
			return users{}, fmt.Errorf("look for other interfaces on %s: %w", lower.Attrs().Name, err)
		case isSubinterface(upper):
			u.subinterfaces = append(u.subinterfaces, upper)
		default:
			u.foreign = describe(upper)
			u.foreignIPvlan = u.foreignIPvlan || modeOf(upper.Link).kind == types.DeviceManagerTypeIPvlan
		}
	}
	return u, nil
}

// hostUseOf describes how the host itself uses an interface, or returns "". A learned address counts only if the node
// may need it, because a network manager's wildcard or a tenant's advertisement is not an administrator's wish.
func (k kernel) hostUseOf(h *rtlink.Conn, l netlink.Link) (string, error) {
	if l.Attrs().MasterIndex != 0 {
		return "a bridge, bond or VRF of the host", nil
	}
	addrs, err := h.Addrs(l.Attrs().Index)
	for _, a := range addrs {
		// The kernel adds a link-local address by itself.
		if a.Scope != unix.RT_SCOPE_LINK && (!isLearned(a) || k.mayNeedLease(h, l)) {
			return "the host's address " + a.IP.String(), nil
		}
	}
	return "", err
}

// isSubinterface reports whether this package created a macvlan or ipvlan interface.
func isSubinterface(l netlink.Link) bool {
	attrs := l.Attrs()
	return (l.Type() == "macvlan" || l.Type() == "ipvlan") &&
		(strings.HasPrefix(attrs.Alias, aliasPrefix) || (attrs.Alias == "" && attrs.Group == unfinishedGroup))
}
