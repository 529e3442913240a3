// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
)

// This file returns a NIC to the host's network namespace. For example, a pod with a VF has stopped, and Fetch gets
// the path of the pod's namespace. It looks for the VF on the host first, and then in that namespace, from which it
// moves the VF back.
//
// If the namespace no longer exists, the kernel returns the VF by itself, so Fetch waits 300 milliseconds for that. If
// the VF has not appeared, the pod may have moved it to another namespace, so Fetch searches all that it can reach. It
// then waits 5 more seconds for the kernel, and fails with ErrUnreachable. A virtual link, such as a macvlan, is
// destroyed with its namespace. For such a link, Fetch does not wait, and finding it nowhere is no error.

const (
	// HostReturnTimeout is how long to wait for the kernel to move the hardware links of a destroyed namespace to the
	// host. That takes tens of milliseconds, or seconds on a node that is cleaning up many namespaces.
	HostReturnTimeout      = 5 * time.Second
	hostReturnPollInterval = 10 * time.Millisecond
	// usualReturnTime is how long to wait for such a link before searching the namespaces of all processes.
	usualReturnTime = 300 * time.Millisecond
)

// ErrUnreachable is returned by [Place.Fetch] when a device has a link but the link cannot be found.
var ErrUnreachable = errors.New("its link is in no namespace that can be reached")

// Search specifies which NIC [Place.Fetch] looks for, and where.
type Search struct {
	ID Identity
	// Want is the state that the NIC should have on the host.
	Want State
	// Named lists the paths of the namespaces to search first. A namespace that no longer exists, or that is the
	// host's, is skipped.
	Named []string
	// Accept, if not nil, must also approve a matching link that is found outside the host's namespace.
	Accept func(netnamespace.ID, netlink.Link) bool
	// Left is where a virtual NIC was last known to be, or zero if that is unknown. At that spot, the NIC is recognized
	// by its index and kind alone, whatever else the pod has changed.
	Left Spot
}

// Spot is an interface index in a network namespace.
type Spot struct {
	NS    netnamespace.ID
	Index int
}

// Fetch moves a NIC to the host and returns its link there. The move restores as much state as one request can; call
// [Place.Restore] for the rest. Fetch does not change a link that is already on the host. If the link no longer exists,
// Fetch logs that and returns nil without an error.
func (p *Place) Fetch(ctx context.Context, s Search) (netlink.Link, error) {
	if link, err := p.FindHinted(s.ID, nil); link != nil || err != nil {
		return link, err
	}
	// A failure to search a namespace is an error only if the NIC is found nowhere else.
	var unsearched error
	destroyed := false
	search := func(ns *netnamespace.Namespace) (netlink.Link, error) {
		link, searched, err := p.takeFrom(ns, s)
		if !searched {
			unsearched = errors.Join(unsearched, err)
			err = nil
		}
		return link, err
	}
	for _, path := range s.Named {
		if path == "" {
			continue
		}
		ns, err := p.kernel.OpenNamespace(path)
		if err != nil {
			if errors.Is(err, netnamespace.ErrNone) {
				destroyed = true
			} else {
				unsearched = errors.Join(unsearched, err)
			}
			continue
		}
		var link netlink.Link
		if ns.ID != p.NS.ID {
			link, err = search(ns)
		}
		ns.Close()
		if link != nil || err != nil {
			return link, err
		}
	}
	if link, err := p.Find(s.ID, nil); link != nil || err != nil {
		return link, err
	}
	if s.ID.Physical() {
		if why := p.linkless(s.ID); why != "" {
			p.log.Warn("The device has no link to return to the host", "nic", s.ID.String(), "reason", why)
			return nil, nil
		}
	}
	// CRI-O removes a pod's namespace before it reports the pod's stop, so this case is the usual one there.
	if destroyed && s.ID.Physical() {
		if link, err := p.awaitReturn(ctx, s.ID, usualReturnTime); !errors.Is(err, ErrUnreachable) {
			return link, err
		}
	}
	for ns, err := range netnamespace.Reachable(ctx, p.NS.ID) {
		if err != nil {
			unsearched = errors.Join(unsearched, err)
		} else if link, err := search(ns); link != nil || err != nil {
			return link, err
		}
	}
	switch {
	case ctx.Err() != nil:
		return nil, fmt.Errorf("%w so far: %w", ErrUnreachable, context.Cause(ctx))
	case unsearched != nil:
		return nil, fmt.Errorf("%w: %w", ErrUnreachable, unsearched)
	case !s.ID.Physical():
		p.log.Info("The link is gone with the network namespace that it was in", "nic", s.ID.String())
		return nil, nil
	}
	return p.awaitReturn(ctx, s.ID, HostReturnTimeout)
}

// awaitReturn waits for the kernel to move the link of a destroyed namespace to the host.
func (p *Place) awaitReturn(ctx context.Context, id Identity, timeout time.Duration) (netlink.Link, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		if link, err := p.Find(id, nil); link != nil || err != nil {
			return link, err
		}
		if !concurrency.Sleep(ctx, hostReturnPollInterval) {
			return nil, ErrUnreachable
		}
	}
}

// takeFrom moves the NIC from another namespace to the host. It returns nil if the NIC is not in that namespace.
// searched is false if the namespace could not be searched.
func (p *Place) takeFrom(ns *netnamespace.Namespace, s Search) (onHost netlink.Link, searched bool, err error) {
	conn, err := p.kernel.Dial(p.log, ns)
	if err != nil {
		return nil, false, err
	}
	defer conn.Close()
	from := &Place{Conn: conn, NS: ns, log: p.log}
	link, err := from.Find(s.ID, func(link netlink.Link) bool { return s.Accept == nil || s.Accept(ns.ID, link) })
	if err == nil && link == nil && ns.ID == s.Left.NS {
		link, err = from.findLeft(s)
	}
	if err != nil || link == nil {
		return nil, err == nil, err
	}
	onHost, err = p.MoveToHost(from, link, s.ID, s.Want)
	return onHost, true, err
}

// findLeft returns the link at the spot where a virtual NIC was last known to be.
func (p *Place) findLeft(s Search) (netlink.Link, error) {
	if s.Left.Index <= 0 || s.ID.Physical() || s.ID.Device != "" {
		return nil, nil
	}
	link, err := p.ByIndex(s.Left.Index)
	if err != nil || link == nil || kindOf(link) != s.ID.Kind || link.Attrs().ParentDev != "" {
		return nil, err
	}
	return link, nil
}

// MoveToHost moves a link from another namespace to the host, and restores as much state as that request can. Call
// [Place.Restore] for the rest.
func (p *Place) MoveToHost(from *Place, link netlink.Link, id Identity, want State) (netlink.Link, error) {
	attrs := link.Attrs()
	if err := from.removeStacked(attrs.Index); err != nil {
		return nil, err
	}
	// Alternative names that the pod added must neither block the move nor appear on the host.
	for _, alt := range attrs.AltNames {
		if !slices.Contains(want.AltNames, alt) {
			if err := from.RemoveAltName(attrs.Index, alt); err != nil {
				return nil, err
			}
		}
	}
	// Restore logs a program that could not be removed.
	if err := from.removeXDP(link, want); err != nil && !errors.Is(err, unix.EBUSY) {
		return nil, err
	}
	renamed, err := p.renameBeforeMove(from, link, want.Name)
	if err != nil {
		return nil, err
	}
	move := Difference(link, want)
	if renamed.Attrs().Name != want.Name && ValidateName(want.Name) == nil {
		if other, err := p.ByName(want.Name); other == nil && err == nil {
			move.Name = want.Name // Only the pod has that name.
		}
	}
	move.To = p.NS
	move.Mask |= unix.IFF_UP // the kernel sets a link down when it moves
	sent := time.Now()
	err = from.Change(attrs.Index, move)
	if errors.Is(err, unix.EEXIST) {
		if _, altErr := from.RemoveTakenAltNames(p, renamed); altErr != nil {
			return nil, altErr
		}
	}
	if err != nil {
		// The kernel stops at the first attribute that it refuses. If the link has not moved, move it without the other
		// changes, which Restore makes on the host.
		here, lookErr := from.ByIndex(attrs.Index)
		if lookErr == nil && here != nil && id.MatchesInKnownNamespace(here) {
			if err := from.Change(attrs.Index, rtlink.Change{To: p.NS, Name: TempNamePattern}); err != nil {
				return nil, fmt.Errorf("move link %q from %s to the host: %w", attrs.Name, from.NS.Path, err)
			}
		}
	}
	isMACPending := move.MAC != nil && errors.Is(err, unix.EAGAIN) && nicdriver.IsPending(err, sent)
	onHost, err := p.Find(id, nil)
	if onHost != nil && isMACPending && p.AwaitMAC(onHost.Attrs().Index, move.MAC) == nil {
		onHost, err = p.Find(id, nil)
	}
	if err == nil && onHost == nil {
		err = fmt.Errorf("link %q is not on the host after its move from %s", attrs.Name, from.NS.Path)
	}
	return onHost, err
}

// renameBeforeMove sets a link down and gives it the wanted name, or a temporary one if either namespace uses that name.
// A request that does both moves first. udev and network managers would then see the name that the pod has chosen, and
// rules would not find the link in sysfs.
func (p *Place) renameBeforeMove(from *Place, link netlink.Link, name string) (netlink.Link, error) {
	attrs := link.Attrs()
	if err := from.ChangeInPlace(attrs.Index, rtlink.Change{Mask: unix.IFF_UP}); err != nil {
		return nil, fmt.Errorf("set link %q down in %s: %w", attrs.Name, from.NS.Path, err)
	}
	for i := 0; ; name, i = fmt.Sprintf(TempNamePattern, i), i+1 {
		if ValidateName(name) != nil {
			continue
		}
		other, err := p.ByName(name)
		if other == nil && err == nil {
			err = from.ChangeInPlace(attrs.Index, rtlink.Change{Name: name})
		}
		switch {
		case other != nil, errors.Is(err, unix.EEXIST):
		case err != nil:
			return nil, fmt.Errorf("rename link %q in %s: %w", attrs.Name, from.NS.Path, err)
		default:
			return from.RequireIndex(attrs.Index)
		}
	}
}

// RemoveTakenAltNames removes each alternative name of a link in this namespace if another link uses that name in the
// target namespace, which the parameter there specifies.
func (p *Place) RemoveTakenAltNames(there *Place, link netlink.Link) (removed bool, err error) {
	index := link.Attrs().Index
	if here, err := p.ByIndex(index); err != nil || here == nil || here.Attrs().Name != link.Attrs().Name {
		return false, err // the link has moved, so a lookup there would find the link itself
	}
	for _, alt := range link.Attrs().AltNames {
		other, err := there.ByName(alt)
		if err != nil {
			return removed, err
		}
		if other == nil {
			continue
		}
		if err := p.RemoveAltName(index, alt); err != nil {
			return removed, err
		}
		removed = true
	}
	return removed, nil
}
