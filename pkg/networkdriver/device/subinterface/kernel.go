// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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
	"sync"
	"sync/atomic"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface/ciliumvlan"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall/hostfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	aliasPrefix     = linkmark.AliasPrefix
	unfinishedGroup = linkmark.UnfinishedGroup
)

func aliasOf(name string) string { return aliasPrefix + name }

// hostName returns the name that a subinterface has on the host. It is a hash, because device names are too long for
// interfaces.
func hostName(device string) string { return "nd" + hash(device) }

func hash(device string) string {
	sum := sha256.Sum256([]byte(device))
	return hex.EncodeToString(sum[:6])
}

// kernel creates subinterfaces of one type in a network namespace.
type kernel struct {
	log *slog.Logger
	// netns is the path of the network namespace, or empty for this process's namespace.
	netns string
	kind  string
	// sysfs and sysctls are the namespace's mounts of /sys and /proc/sys/net. The latter is writable.
	sysfs, sysctls string
	// node provides the Node's addresses and may be nil. It is a pointer because devices are compared with
	// reflect.DeepEqual, which treats function fields as unequal.
	node  *types.Node
	state *state
}

// state is what the managers of one kind share across configuration changes.
type state struct {
	// namespaces finds the network namespaces that may have interfaces on a parent.
	namespaces netnamespace.Search
	managers   *netmanager.Host
	cilium     *ciliumvlan.Detector
	// locks serializes the changes in each VLAN, and is keyed by VLAN ID. The ID 0 stands for the parents themselves.
	locks concurrency.KeyLocks[int]
	// forcedMTUs maps the name of a subinterface to its MTU. See [observed.noteForcedMTU].
	forcedMTUs sync.Map
	// remembered maps the name of a subinterface to its [rememberedLink].
	remembered sync.Map
	// accepting has each [segment] as a key on which the last creation of a macvlan interface has succeeded.
	accepting sync.Map
	uplinks   lastUplinks
	// watched holds the indexes of the interfaces that the last Examine has read.
	watched atomic.Pointer[map[int]bool]
	podMTUs atomic.Pointer[podMTUs]
	// links and hooks save the periodic checks from reading an object for each pod or endpoint of the node.
	links hostLinks
	hooks hostfilter.Hooks
	// isFirewallUnread is true if the last read of the firewall has failed. See [kernel.noteFirewallRead].
	isFirewallUnread atomic.Bool
	// defaultNIC is the last result of [kernel.chooseDefault].
	defaultNIC atomic.Pointer[defaultChoice]
	// nodeNICs is the last result of [kernel.nodeNICs].
	nodeNICs atomic.Pointer[map[int]string]
	guard    guard
	// untagged is nil for a kind without filters for other VLANs.
	untagged *untagged
	// lowers maps the name of a subinterface to the index of the interface below it. See [link.Lower].
	lowers sync.Map
}

func (k kernel) open() (*rtlink.Conn, error) { return rtlink.DialPath(k.log, k.netns) }

// openHost is like open, for callers that also search other namespaces.
func (k kernel) openHost() (*nic.Place, error) {
	if k.netns == "" {
		return nic.OpenOwn(k.log, "")
	}
	return nic.Open(k.log, k.netns, "")
}

// isOurs reports whether this package created the interface for the device with the given host name and alias, for any
// claim.
func isOurs(l netlink.Link, name, alias string) bool {
	attrs := l.Attrs()
	return strings.HasPrefix(attrs.Alias, alias+"/") ||
		(attrs.Group == unfinishedGroup && attrs.Alias == "" && attrs.Name == name)
}

// find returns the subinterface that was created for the device, or nil if it is not in the namespace.
func (k kernel) find(h *rtlink.Conn, device string) (netlink.Link, error) {
	matches := func(l netlink.Link) bool { return l.Type() == k.kind && isOurs(l, hostName(device), aliasOf(device)) }
	l, err := h.ByName(hostName(device))
	if err != nil || (l != nil && matches(l)) {
		return l, err
	}
	all, err := linksOfKind(h, k.kind) // the interface may have returned from a pod under another name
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

// add has the subinterface created, in the configuration's VLAN if it has one. It repairs or refuses a path that cannot
// carry the claim's frames. It keeps the subinterface if it already exists with the recorded index.
func (k kernel) add(ctx context.Context, l *link, cfg types.DeviceConfig, create creator) (at location, err error) {
	if err := ctx.Err(); err != nil {
		return at, err
	}
	if l.isPort() {
		at.index, err = port{l, cfg}.add(ctx)
		return at, err
	}
	unlock, err := k.state.locks.Lock(ctx, cfg.VLAN())
	if err != nil {
		return at, err
	}
	defer unlock()
	h, err := k.openHost()
	if err != nil {
		return at, err
	}
	defer h.Close()
	present, err := k.find(h.Conn, l.name)
	if err != nil {
		return at, err
	}
	if present != nil && (present.Attrs().Index != l.index || modeOf(present) != l.mode()) {
		if err := h.Delete(present.Attrs().Index); err != nil {
			return at, fmt.Errorf("remove a leftover link: %w", err)
		}
		present = nil
	}
	p, err := k.preparePath(ctx, h, l, cfg)
	if present != nil {
		return l.location, err
	}
	if err == nil {
		err = k.checkNode(h.Conn, p.lower(), cfg)
	}
	if err == nil {
		at, err = create(ctx, h, p)
	}
	if err == nil {
		k.state.lowers.Store(l.name, p.lower().Attrs().Index)
	}
	if err == nil && cfg.VLAN() == 0 && k.state.untagged != nil {
		// After a failure, the next check tries again.
		if failure := k.state.untagged.join(h, l.name, p.parent.Attrs().Index, cfg); failure != nil {
			k.log.Warn("Cannot let a pod receive its VLANs, retrying", "device", l.name, "error", failure)
		}
	}
	if err != nil && cfg.VLAN() != 0 && !l.IsDeferred() { // a prepared claim stays in its VLAN until its release
		err = errors.Join(err, k.leaveVLAN(context.WithoutCancel(ctx), h, l, cfg.VLAN()))
	}
	return at, err
}

// preparePath returns the interfaces below the subinterface once they can carry the claim's frames.
func (k kernel) preparePath(ctx context.Context, h *nic.Place, l *link, cfg types.DeviceConfig) (p path, err error) {
	p.parent, err = l.findParent(h.Conn)
	if err != nil {
		return path{}, err
	} else if p.parent == nil {
		return path{}, problem.NoParent.Wrap(errors.New("there is no such interface on the node"))
	}
	if cfg.VLAN() != 0 {
		untagged := p.parent
		p.parent, err = l.trunkOf(h.Conn, untagged)
		if err != nil {
			return path{}, err
		}
		if err := checkOwnVLAN(untagged, p.parent, cfg.VLAN()); err != nil {
			return path{}, err
		}
	}
	if err := p.check(cfg); err != nil || cfg.VLAN() == 0 {
		return p, err
	}
	p.vlan, err = k.joinVLAN(ctx, h, p.parent, cfg.VLAN(), l.name)
	if err != nil {
		return path{}, err
	}
	return p, p.check(cfg)
}

// checkOwnVLAN refuses the VLAN that a parent is in already. trunk is the interface that would get the claim's VLAN.
func checkOwnVLAN(parent, trunk netlink.Link, vlan int) error {
	var result string
	switch {
	case isVLAN(trunk, trunk.Attrs().ParentIndex, vlan):
		result = "frames would get that tag twice"
	case isVLAN(parent, trunk.Attrs().Index, vlan): // The operator would take this for two L2 segments.
		result = "a network without a VLAN could give out the same addresses there"
	default:
		return nil
	}
	return problem.Errorf("it is in VLAN %d already, so %s", vlan, result).Fix("remove vlan from the claim or its network")
}

// createOnHost is the [creator] of a subinterface that is moved into its pod later.
func (l *link) createOnHost(ctx context.Context, h *nic.Place, p path, cfg types.DeviceConfig) (at location, err error) {
	k := l.kernel
	lower := p.lower()
	attrs := l.newAttrs(p, cfg)
	if l.manager == types.DeviceManagerTypeMacvlan {
		err = l.addMacvlan(h.Conn, attrs)
	} else if k.isForIPoIB() {
		var child netlink.Link
		child, err = l.ipoibChild(attrs, lower, cfg)
		if err == nil {
			err = h.AddLink(child)
		}
	} else {
		if err := k.checkMode(ctx, h, lower, l.mode()); err != nil {
			return at, err
		}
		err = h.AddLink(&netlink.IPVlan{LinkAttrs: attrs, Mode: ipvlanModes[l.placement.Mode]})
	}
	switch {
	case errors.Is(err, unix.EBUSY) && lower.Attrs().MasterIndex != 0:
		return at, problem.Errorf("%s is a port of a bridge or bond: %w", lower.Attrs().Name, err).
			Fix("on the node, run: ip link set %s nomaster", lower.Attrs().Name)
	case errors.Is(err, unix.EBUSY), errors.Is(err, unix.EINVAL):
		if modeErr := k.checkMode(ctx, h, lower, l.mode()); modeErr != nil {
			return at, modeErr
		}
		return at, fmt.Errorf("%s refuses it: %w", lower.Attrs().Name, err)
	case errors.Is(err, unix.EOPNOTSUPP):
		return at, fmt.Errorf("the kernel has no %s links: %w", k.kind, err)
	case err != nil:
		return at, err
	}
	created, err := h.ByName(attrs.Name)
	if err != nil || created == nil {
		return at, errors.Join(err, errors.New("the link is gone right after its creation"))
	}
	index := created.Attrs().Index
	if err := h.Change(index, rtlink.Change{Alias: new(l.Link().Alias), Group: new(uint32(0))}); err != nil {
		return at, errors.Join(fmt.Errorf("mark the link: %w", err), h.Delete(index))
	}
	return location{index: index}, nil
}

// newAttrs returns the attributes with which the subinterface is created.
func (l *link) newAttrs(p path, cfg types.DeviceConfig) netlink.LinkAttrs {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = hostName(l.name)
	attrs.ParentIndex = p.lower().Attrs().Index
	attrs.MTU = l.kernel.initialMTU(p, cfg)
	attrs.Group = unfinishedGroup
	return attrs
}

func (l *link) addMacvlan(h *rtlink.Conn, attrs netlink.LinkAttrs) (err error) {
	attrs.HardwareAddr, err = net.ParseMAC(l.mac)
	if err != nil {
		return err
	}
	return h.AddLink(&netlink.Macvlan{LinkAttrs: attrs, Mode: macvlanModes[l.placement.Mode]})
}

// remove deletes the subinterface under whatever name it has, and also its VLAN interface or VLAN filter if that has no
// other users. It is not an error if the subinterface is gone.
func (k kernel) remove(ctx context.Context, l *link, vlan int) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if l.isPort() {
		return port{link: l}.remove(ctx)
	}
	h, err := k.openHost()
	if err != nil {
		return err
	}
	defer h.Close()
	present, err := k.find(h.Conn, l.name)
	if err != nil {
		return err
	}
	if present != nil {
		if err := h.Delete(present.Attrs().Index); err != nil {
			return err
		}
	}
	k.state.forcedMTUs.Delete(l.name)
	k.state.remembered.Delete(l.name)
	k.state.lowers.Delete(l.name)
	k.state.guard.forget(l.name)
	unlock, err := k.state.locks.Lock(ctx, vlan)
	if err != nil {
		return err
	}
	defer unlock()
	if vlan != 0 {
		return k.leaveVLAN(ctx, h, l, vlan)
	}
	if k.state.untagged != nil {
		return k.state.untagged.leave(h, l.name)
	}
	return nil
}
