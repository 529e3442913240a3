// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// OwnNamespace is the path of the calling thread's network namespace.
const OwnNamespace = "/proc/thread-self/ns/net"

// Kernel opens network namespaces and sockets in them. It is [Linux], or a model in tests.
type Kernel interface {
	// OpenNamespace is [netnamespace.Open], and Dial is [rtlink.Dial].
	OpenNamespace(path string) (*netnamespace.Namespace, error)
	Dial(log *slog.Logger, ns *netnamespace.Namespace) (*rtlink.Conn, error)
}

// Linux is the [Kernel] that the process runs on.
type Linux struct{}

// OpenNamespace implements [Kernel].
func (Linux) OpenNamespace(path string) (*netnamespace.Namespace, error) {
	return netnamespace.Open(path)
}

// Dial implements [Kernel].
func (Linux) Dial(log *slog.Logger, ns *netnamespace.Namespace) (*rtlink.Conn, error) {
	return rtlink.Dial(log, ns)
}

// Place is an open network namespace with an rtnetlink socket in it.
type Place struct {
	*rtlink.Conn
	NS *netnamespace.Namespace

	log    *slog.Logger
	sysfs  string
	kernel Kernel
}

// Open opens the network namespace at the path. sysfs is the mount point of a sysfs that shows the namespace, or "" if
// there is none. The error wraps [netnamespace.ErrNone] if the path does not refer to a namespace.
func Open(log *slog.Logger, path, sysfs string) (*Place, error) {
	return OpenIn(Linux{}, log, path, sysfs)
}

// OpenIn is [Open] for a namespace of the given kernel.
func OpenIn(kernel Kernel, log *slog.Logger, path, sysfs string) (*Place, error) {
	return openBy(kernel, log, path, sysfs, kernel.Dial)
}

// OpenOwn opens the calling thread's namespace. It does not need the capability to enter namespaces.
func OpenOwn(log *slog.Logger, sysfs string) (*Place, error) {
	dial := func(log *slog.Logger, _ *netnamespace.Namespace) (*rtlink.Conn, error) {
		return rtlink.DialPath(log, "")
	}
	return openBy(Linux{}, log, OwnNamespace, sysfs, dial)
}

func openBy(
	kernel Kernel, log *slog.Logger, path, sysfs string,
	dial func(*slog.Logger, *netnamespace.Namespace) (*rtlink.Conn, error),
) (*Place, error) {
	ns, err := kernel.OpenNamespace(path)
	if err != nil {
		return nil, err
	}
	conn, err := dial(log, ns)
	if err != nil {
		ns.Close()
		return nil, err
	}
	return &Place{Conn: conn, NS: ns, log: log, sysfs: sysfs, kernel: kernel}, nil
}

// Close closes the socket and releases the namespace.
func (p *Place) Close() {
	p.Conn.Close()
	p.NS.Close()
}

// Find returns the NIC's link, or nil if it is not in the namespace. accept, if not nil, must also approve the link.
func (p *Place) Find(id Identity, accept func(netlink.Link) bool) (netlink.Link, error) {
	link, err := p.FindHinted(id, accept)
	if link != nil || err != nil {
		return link, err
	}
	links, err := p.List()
	if err != nil {
		return nil, err
	}
	return id.pick(links, accept)
}

// FindHinted is like [Place.Find] but does not list all links of the namespace, so it may miss the link. It takes
// candidate indexes from sysfs and verifies each with the kernel, because a link can be renamed while sysfs is read.
func (p *Place) FindHinted(id Identity, accept func(netlink.Link) bool) (netlink.Link, error) {
	indexes := p.indexesOf(id)
	if id.Device == "" && id.Index > 0 {
		indexes = append(indexes, id.Index)
	}
	var links []netlink.Link
	for _, index := range indexes {
		link, err := p.ByIndex(index)
		if err != nil {
			return nil, err
		}
		if link != nil {
			links = append(links, link)
		}
	}
	return id.pick(links, accept)
}

// pick returns the link that is this NIC, or nil. It returns an error if several links of a device match, because the
// link to give to a pod must not be guessed.
func (id Identity) pick(links []netlink.Link, accept func(netlink.Link) bool) (found netlink.Link, err error) {
	for _, link := range links {
		if !id.matchesAccepted(link, accept) {
			continue
		}
		if found != nil && id.Device != "" {
			return nil, fmt.Errorf("%s has several links, %s and %s, so the link to use is ambiguous",
				id, found.Attrs().Name, link.Attrs().Name)
		}
		if found == nil {
			found = link
		}
	}
	return found, nil
}

func (id Identity) matchesAccepted(link netlink.Link, accept func(netlink.Link) bool) bool {
	return id.MatchesInKnownNamespace(link) && (accept == nil || accept(link))
}

// Identify returns the identity of a link on the host. The identity includes the permanent MAC address, because a
// device can have several links. The exception is a VF with a single link, whose PF may assign it another permanent
// address.
func (p *Place) Identify(link netlink.Link) Identity {
	id := identify(link)
	dir := p.deviceDir(id)
	if dir == "" {
		return id
	}
	if _, err := os.Lstat(filepath.Join(dir, "physfn")); err == nil && len(p.indexesOf(id)) == 1 {
		id.PermMAC = ""
	}
	return id
}

// indexesOf returns the interface indexes that sysfs lists for the NIC's device.
func (p *Place) indexesOf(id Identity) (indexes []int) {
	dir := p.deviceDir(id)
	if dir == "" {
		return nil
	}
	names, _ := sysfs.Links(dir)
	for _, name := range names {
		text, err := sysfs.Attribute(filepath.Join(dir, "net", name, "ifindex"))
		if err != nil {
			continue
		}
		if index, err := strconv.Atoi(text); err == nil && index > 0 {
			indexes = append(indexes, index)
		}
	}
	return indexes
}

// deviceDir returns the sysfs directory of the NIC's device, or "" if there is none.
func (p *Place) deviceDir(id Identity) string {
	if p.sysfs == "" || !IsDeviceName(id.Bus) || !IsDeviceName(id.Device) {
		return ""
	}
	if id.Bus == "virtio" {
		// Not every node has the virtio bus, so it cannot be mounted into the agent's container. The container's own
		// sysfs shows it.
		if _, err := os.Stat(filepath.Join(p.sysfs, "bus", id.Bus)); err != nil {
			return sysfs.DeviceDir("/sys", id.Bus, id.Device)
		}
	}
	return sysfs.DeviceDir(p.sysfs, id.Bus, id.Device)
}

// Elsewhere reports whether a NIC that is not in this namespace has a link in another one. If the NIC has no link, the
// result why gives the reason. If there is an error, the answer is unknown.
func (p *Place) Elsewhere(ctx context.Context, id Identity) (found bool, why string, err error) {
	if id.Physical() {
		why := p.linkless(id)
		return why == "", why, nil
	}
	var unsearched error
	for ns, err := range netnamespace.Reachable(ctx, p.NS.ID) {
		if err != nil {
			unsearched = err
		} else if has, err := p.has(ns, id); err == nil && has {
			return true, "", nil
		}
	}
	return false, "it was destroyed with its network namespace, or was deleted there", errors.Join(unsearched,
		ctx.Err())
}

// has reports whether the NIC's link is in the namespace.
func (p *Place) has(ns *netnamespace.Namespace, id Identity) (bool, error) {
	conn, err := rtlink.Dial(p.log, ns)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	link, err := (&Place{Conn: conn, NS: ns, log: p.log}).Find(id, nil)
	return link != nil, err
}

// linkless returns [sysfs.Linkless] for the NIC's device, or "" for a NIC without a device.
func (p *Place) linkless(id Identity) string {
	if dir := p.deviceDir(id); dir != "" {
		return sysfs.Linkless(dir)
	}
	return ""
}
