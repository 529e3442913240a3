// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dummy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

const (
	linkKind = "dummy"

	aliasPrefix     = linkmark.AliasPrefix
	unfinishedGroup = linkmark.UnfinishedGroup
)

func aliasOf(name string) string { return aliasPrefix + name }

// link is a network interface on the host.
type link struct {
	name  string
	ours  bool // true if this manager created the interface for the named device
	index int
	mtu   int
	mac   string
}

// links creates and deletes interfaces on the host.
type links interface {
	// list returns the host's interfaces. Those that this manager created are listed under the name of their device,
	// even if they were renamed.
	list() ([]link, error)
	// create creates the device's interface. An existing interface stays only if its index equals keep. Otherwise it is
	// replaced, so that no earlier changes remain.
	create(name string, keep int) (link, error)
	// delete deletes the device's interface, whatever its current name is. It is not an error if the interface is gone.
	delete(name string) error
	// watch calls notify once it is subscribed to link events and whenever an interface appears or disappears. It
	// returns when the context ends or events were lost.
	watch(ctx context.Context, notify func()) error
}

// kernelLinks implements [links] for one network namespace.
type kernelLinks struct {
	log *slog.Logger
	// netns is the path of the network namespace, or empty for this process's namespace.
	netns string
	// kind is the link type of the interfaces to create.
	kind string
}

func (k kernelLinks) open() (*rtlink.Conn, error) { return rtlink.DialPath(k.log, k.netns) }

// ownerOf returns the name of the device that the interface was created for, or "" if it is not ours.
func (k kernelLinks) ownerOf(l netlink.Link) string {
	attrs := l.Attrs()
	if l.Type() != k.kind {
		return ""
	}
	if name, ok := strings.CutPrefix(attrs.Alias, aliasPrefix); ok && validName(name) {
		return name
	}
	if attrs.Group == unfinishedGroup && attrs.Alias == "" && validName(attrs.Name) {
		return attrs.Name
	}
	return ""
}

func (k kernelLinks) describe(l netlink.Link) link {
	attrs := l.Attrs()
	d := link{name: attrs.Name, index: attrs.Index, mtu: attrs.MTU, mac: attrs.HardwareAddr.String()}
	if owner := k.ownerOf(l); owner != "" {
		d.name = owner
		d.ours = true
	}
	return d
}

func (k kernelLinks) list() ([]link, error) {
	h, err := k.open()
	if err != nil {
		return nil, err
	}
	defer h.Close()
	all, err := h.List()
	if err != nil {
		return nil, err
	}
	found := make([]link, 0, len(all))
	for _, l := range all {
		found = append(found, k.describe(l))
	}
	return found, nil
}

// find returns the interface that was created for the device, or nil if it is not on the host.
func (k kernelLinks) find(h *rtlink.Conn, name string) (netlink.Link, error) {
	l, err := h.ByName(name)
	if err != nil || (l != nil && k.ownerOf(l) == name) {
		return l, err
	}
	all, err := h.List() // the interface may have returned from a pod under another name
	if err != nil {
		return nil, err
	}
	for _, l := range all {
		if k.ownerOf(l) == name {
			return l, nil
		}
	}
	return nil, nil
}

func (k kernelLinks) create(name string, keep int) (link, error) {
	h, err := k.open()
	if err != nil {
		return link{}, err
	}
	defer h.Close()
	l, err := k.find(h, name)
	if err != nil {
		return link{}, err
	}
	if l != nil {
		if l.Attrs().Index == keep {
			return k.describe(l), nil
		}
		if err := h.Delete(l.Attrs().Index); err != nil {
			return link{}, fmt.Errorf("delete link %s, left by a previous run: %w", l.Attrs().Name, err)
		}
	}
	l, err = k.add(h, name)
	if err != nil {
		return link{}, err
	}
	index := l.Attrs().Index
	alias := aliasOf(name)
	group := uint32(0)
	if err := h.Change(index, rtlink.Change{Alias: &alias, Group: &group}); err != nil {
		return link{}, fmt.Errorf("mark link %s: %w", name, errors.Join(err, h.Delete(index)))
	}
	l.Attrs().Alias = alias
	return k.describe(l), nil
}

// moduleDefaultLink is the interface that the dummy module creates when it is loaded (module parameter numdummies). The
// first request for a dummy interface loads the module.
const moduleDefaultLink = linkKind + "0"

func (k kernelLinks) add(h *rtlink.Conn, name string) (netlink.Link, error) {
	removeDefaultLink, err := k.watchModule(h)
	if err != nil {
		return nil, err
	}
	err = h.Add(k.kind, name, unfinishedGroup)
	if removeErr := removeDefaultLink(); removeErr != nil {
		return nil, removeErr
	}
	if errors.Is(err, unix.EEXIST) && name == moduleDefaultLink {
		err = h.Add(k.kind, name, unfinishedGroup)
	}
	switch {
	case errors.Is(err, unix.EEXIST):
		return nil, fmt.Errorf("create link %s: %s", name, foreignReason)
	case errors.Is(err, unix.EOPNOTSUPP):
		return nil, fmt.Errorf("create link %s: kernel has no %s link support: %w", name, k.kind, err)
	case err != nil:
		return nil, fmt.Errorf("create link %s: %w", name, err)
	}
	return h.RequireName(name)
}

// watchModule returns a function that deletes [moduleDefaultLink] if loading the dummy module has created it in the
// meantime.
func (k kernelLinks) watchModule(h *rtlink.Conn) (removeDefaultLink func() error, err error) {
	nothing := func() error { return nil }
	if _, err := os.Stat("/sys/module/dummy"); err == nil {
		return nothing, nil
	}
	if before, err := h.ByName(moduleDefaultLink); err != nil || before != nil {
		return nothing, err
	}
	return func() error {
		l, err := h.ByName(moduleDefaultLink)
		if err != nil || l == nil || l.Type() != linkKind || k.ownerOf(l) != "" {
			return err
		}
		if err := h.Delete(l.Attrs().Index); err != nil {
			return fmt.Errorf("remove link %s, which the dummy module created on load: %w", moduleDefaultLink, err)
		}
		return nil
	}, nil
}

func (k kernelLinks) delete(name string) error {
	h, err := k.open()
	if err != nil {
		return err
	}
	defer h.Close()
	l, err := k.find(h, name)
	if err != nil || l == nil {
		return err
	}
	if err := h.Delete(l.Attrs().Index); err != nil {
		return fmt.Errorf("delete link %s: %w", l.Attrs().Name, err)
	}
	return nil
}

func (k kernelLinks) watch(ctx context.Context, notify func()) error {
	return rtlink.Subscribe(ctx, k.netns, notify, func(l netlink.Link) {
		if validName(l.Attrs().Name) {
			notify()
		}
	})
}
