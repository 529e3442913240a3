// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/util/keylock"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

const (
	// aliasPrefix starts the alias (IFLA_IFALIAS) of every interface that this package creates.
	aliasPrefix = "networkdriver:"
	// unfinishedGroup marks an interface as ours until it has its alias, which the kernel does not accept at creation
	// (rtnl_create_link in net/core/rtnetlink.c). An agent that is killed between the two steps can still recognize the
	// interface.
	unfinishedGroup = 0x6e647276 // "ndrv"
)

func aliasOf(name string) string { return aliasPrefix + name }

// hostName returns the name that a subinterface has on the host. It is a hash, because device names are too long for
// interfaces.
func hostName(device string) string { return "nd" + hash(device) }

func hash(device string) string {
	sum := sha256.Sum256([]byte(device))
	return hex.EncodeToString(sum[:6])
}

// The kernel's modes, by their names in the API.
var (
	macvlanModes = map[string]netlink.MacvlanMode{
		"bridge": netlink.MACVLAN_MODE_BRIDGE, "private": netlink.MACVLAN_MODE_PRIVATE, "vepa": netlink.MACVLAN_MODE_VEPA,
	}
	ipvlanModes = map[string]netlink.IPVlanMode{"L2": netlink.IPVLAN_MODE_L2, "L3": netlink.IPVLAN_MODE_L3}
)

// kernel creates subinterfaces of one type in a network namespace.
type kernel struct {
	log *slog.Logger
	// netns is the path of the network namespace, or empty for that of this process.
	netns string
	kind  string
	// sysfs and sysctls are the namespace's mounts of /sys and /proc/sys/net. The latter is writable.
	sysfs, sysctls string
	// node provides the Node's addresses and may be nil. It is a pointer because devices are compared with
	// reflect.DeepEqual, which treats function fields as unequal.
	node *types.Node
	// vlans serializes the creation and deletion of VLAN interfaces.
	vlans *keylock.Locks[string]
}

func (k kernel) open() (*rtlink.Conn, error) { return rtlink.DialPath(k.log, k.netns) }

func (k kernel) watch(ctx context.Context, notify func(), matters func(name string) bool) error {
	return rtlink.Subscribe(ctx, k.netns, notify, func(l netlink.Link) {
		if matters(l.Attrs().Name) {
			notify()
		}
	})
}

// isOurs reports whether this package created the interface for the device with the given host name and alias, for any
// claim.
func isOurs(l netlink.Link, name, alias string) bool {
	attrs := l.Attrs()
	return strings.HasPrefix(attrs.Alias, alias+"/") || attrs.Group == unfinishedGroup && attrs.Alias == "" && attrs.Name == name
}

// find returns the subinterface that was created for the device, or nil if it is not in the namespace.
func (k kernel) find(h *rtlink.Conn, device string) (netlink.Link, error) {
	matches := func(l netlink.Link) bool { return l.Type() == k.kind && isOurs(l, hostName(device), aliasOf(device)) }
	l, err := h.ByName(hostName(device))
	if err != nil || l != nil && matches(l) {
		return l, err
	}
	all, err := h.List() // the interface may have returned from a pod under another name
	if err != nil {
		return nil, err
	}
	for _, l := range all {
		if matches(l) {
			return l, nil
		}
	}
	return nil, nil
}

// add creates the subinterface, in the configuration's VLAN if it has one, and returns its index. It keeps the
// subinterface if it already exists with the recorded index.
func (k kernel) add(ctx context.Context, l *link, cfg types.DeviceConfig) (index int, err error) {
	if err := ctx.Err(); err != nil {
		return 0, err
	}
	h, err := k.open()
	if err != nil {
		return 0, err
	}
	defer h.Close()
	present, err := k.find(h, l.name)
	switch {
	case err != nil:
		return 0, err
	case present != nil && present.Attrs().Index == l.index:
		return l.index, nil
	case present != nil:
		if err := h.Delete(present.Attrs().Index); err != nil {
			return 0, fmt.Errorf("remove a leftover link: %w", err)
		}
	}
	lower, err := h.ByName(l.placement.Parent)
	if err == nil && lower == nil {
		err = errors.New("there is no such interface on the node")
	}
	if err != nil {
		return 0, err
	}
	vlan := cfg.VLAN()
	if vlan == 0 {
		return k.create(h, l, lower, cfg)
	}
	unlock, err := k.vlans.Lock(ctx, k.kind)
	if err != nil {
		return 0, err
	}
	defer unlock()
	if lower, err = k.joinVLAN(h, lower, vlan, l.name); err == nil {
		index, err = k.create(h, l, lower, cfg)
	}
	if err != nil {
		return 0, errors.Join(err, k.leaveVLAN(h, l, vlan))
	}
	return index, nil
}

func (k kernel) create(h *rtlink.Conn, l *link, lower netlink.Link, cfg types.DeviceConfig) (index int, err error) {
	if err := k.checkNode(h, lower, cfg); err != nil {
		return 0, err
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.ParentIndex, attrs.Group = hostName(l.name), lower.Attrs().Index, unfinishedGroup
	if l.manager == types.DeviceManagerTypeMacvlan {
		if attrs.HardwareAddr, err = net.ParseMAC(l.mac); err != nil {
			return 0, err
		}
		err = h.AddLink(&netlink.Macvlan{LinkAttrs: attrs, Mode: macvlanModes[l.placement.Mode]})
	} else {
		err = h.AddLink(&netlink.IPVlan{LinkAttrs: attrs, Mode: ipvlanModes[l.placement.Mode]})
	}
	switch {
	case errors.Is(err, unix.EBUSY):
		return 0, fmt.Errorf("it is a port of a bridge or bond, or has links of another kind: %w", err)
	case errors.Is(err, unix.EOPNOTSUPP):
		return 0, fmt.Errorf("the kernel has no %s links: %w", k.kind, err)
	case err != nil:
		return 0, err
	}
	created, err := h.ByName(attrs.Name)
	if err != nil || created == nil {
		return 0, errors.Join(err, errors.New("the link is gone right after its creation"))
	}
	index = created.Attrs().Index
	if err := h.Change(index, rtlink.Change{Alias: new(l.identity().Alias), Group: new(uint32(0))}); err != nil {
		return 0, errors.Join(fmt.Errorf("mark the link: %w", err), h.Delete(index))
	}
	return index, nil
}

// remove deletes the subinterface under whatever name it has, and also its VLAN interface if that has no other users.
// It is not an error if the subinterface is gone.
func (k kernel) remove(ctx context.Context, l *link, vlan int) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	h, err := k.open()
	if err != nil {
		return err
	}
	defer h.Close()
	present, err := k.find(h, l.name)
	if err != nil {
		return err
	}
	if present != nil {
		if err := h.Delete(present.Attrs().Index); err != nil {
			return err
		}
	}
	if vlan == 0 {
		return nil
	}
	unlock, err := k.vlans.Lock(ctx, k.kind)
	if err != nil {
		return err
	}
	defer unlock()
	return k.leaveVLAN(h, l, vlan)
}
