// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
)

// Restore sets a link in this namespace to the wanted state, and sends no change if the link has that state already.
// After a failure, it continues with the remaining properties. taken lists the wanted names that other links use now,
// which is not an error. If the link's own name is taken, the link gets a temporary name, and Restore can be called
// again later.
func (p *Place) Restore(link netlink.Link, want State) (taken []string, err error) {
	attrs := link.Attrs()
	todo := Difference(link, want)
	var errs []error
	if err := p.removeXDP(link, want); errors.Is(err, unix.EBUSY) {
		p.log.Warn("An XDP program stays on the link until the process that holds it exits",
			"interface", attrs.Name, "error", err)
	} else {
		errs = append(errs, err)
	}
	for _, alt := range attrs.AltNames {
		// This also removes an alternative name that equals the name to restore, which would block the rename.
		if !slices.Contains(want.AltNames, alt) {
			errs = append(errs, p.RemoveAltName(attrs.Index, alt))
		}
	}
	if want.Name != "" && attrs.Name != want.Name {
		todo.Name, err = p.nameFor(link, want.Name)
		if err != nil {
			errs = append(errs, err)
		}
		if todo.Name != want.Name {
			taken = append(taken, want.Name)
		}
	}
	for _, err := range p.applyAll(link, todo) {
		if todo.Name == want.Name && errors.Is(err, unix.EEXIST) {
			// Another link has taken the name since nameFor checked.
			taken = append(taken, want.Name)
			err = nil
			if !IsTempName(attrs.Name) {
				up := (todo.Flags&todo.Mask | attrs.RawFlags&^todo.Mask) & unix.IFF_UP
				err = p.ChangeInPlace(attrs.Index, rtlink.Change{Name: TempNamePattern, Flags: up})
			}
		}
		errs = append(errs, err)
	}
	for _, alt := range want.AltNames {
		if slices.Contains(attrs.AltNames, alt) {
			continue
		}
		if err := p.AddAltName(attrs.Index, alt); errors.Is(err, unix.EEXIST) {
			taken = append(taken, alt)
		} else {
			errs = append(errs, err)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return taken, fmt.Errorf("restore link %q: %w", attrs.Name, err)
	}
	return taken, nil
}

// removeXDP detaches an XDP program other than the host's. The error wraps EBUSY if a process holds the program.
func (p *Place) removeXDP(link netlink.Link, want State) error {
	xdp := link.Attrs().Xdp
	if xdp == nil || !xdp.Attached || xdp.ProgId == want.XDP {
		return nil
	}
	return p.RemoveXDP(link)
}

// nameFor returns the new name for a link in this namespace. That is the wanted name if it is free. Otherwise it is
// [TempNamePattern], or "" if the link already has a temporary name.
func (p *Place) nameFor(link netlink.Link, want string) (string, error) {
	other, err := p.ByName(want)
	switch {
	case err != nil:
		return "", err
	case ValidateName(want) == nil && (other == nil || other.Attrs().Index == link.Attrs().Index):
		return want, nil
	case IsTempName(link.Attrs().Name):
		return "", nil
	}
	return TempNamePattern, nil
}

// ErrMACNotTaken means that a NIC has neither refused nor taken a MAC address, which is how iavf shows a PF's refusal.
var ErrMACNotTaken = errors.New("the card has not taken the MAC address")

// ChangeInPlace applies a change that some kernels and drivers refuse while the link is up. After a refusal, it sets
// the link down and tries again. It also waits for a NIC that is busy with a reset.
func (p *Place) ChangeInPlace(index int, ch rtlink.Change) error {
	apply := func(ch rtlink.Change) error { return p.Change(index, ch) }
	return changeInPlace(apply, func(mac net.HardwareAddr) error { return p.AwaitMAC(index, mac) }, ch)
}

func changeInPlace(apply func(rtlink.Change) error, awaitMAC func(net.HardwareAddr) error, ch rtlink.Change) error {
	down := false
	return nicdriver.Retry(context.Background(), func() error {
		sent := time.Now()
		err := apply(ch)
		if ch.MAC != nil && errors.Is(err, unix.EAGAIN) && nicdriver.IsPending(err, sent) {
			if err := awaitMAC(ch.MAC); err != nil {
				return err
			}
			ch.MAC = nil
			err = apply(ch) // The kernel has skipped the rest of the request.
		}
		if down || !errors.Is(err, unix.EBUSY) || apply(rtlink.Change{Mask: unix.IFF_UP}) != nil {
			return err
		}
		down = true
		ch.Mask |= unix.IFF_UP
		return apply(ch)
	})
}

// AwaitMAC waits until a link has the address of a request that is still pending (see [nicdriver.IsPending]).
func (p *Place) AwaitMAC(index int, mac net.HardwareAddr) error {
	err := nicdriver.Retry(context.Background(), func() error {
		link, err := p.RequireIndex(index)
		if err == nil && !slices.Equal(link.Attrs().HardwareAddr, mac) {
			return unix.EAGAIN
		}
		return err
	})
	if nicdriver.IsTransient(err) {
		return ErrMACNotTaken
	}
	return err
}

// applyAll applies a change with one request. If the kernel refuses that, applyAll applies each part separately.
func (p *Place) applyAll(link netlink.Link, ch rtlink.Change) []error {
	if ch.IsZero() {
		return nil
	}
	index := link.Attrs().Index
	// ChangeInPlace may set the link down, so the flags must say whether the link is up afterwards.
	ch.Flags |= link.Attrs().RawFlags & unix.IFF_UP &^ ch.Mask
	err := p.ChangeInPlace(index, ch)
	if err == nil {
		return nil
	}
	var errs []error
	if errors.Is(err, ErrMACNotTaken) { // Another request would stall the node again.
		errs = append(errs, fmt.Errorf("set MAC %s: %w", ch.MAC, err))
		ch.MAC = nil
	}
	for _, part := range []struct {
		what string
		rtlink.Change
	}{
		{"MAC " + ch.MAC.String(), rtlink.Change{MAC: ch.MAC}},
		{fmt.Sprint("MTU ", ch.MTU), rtlink.Change{MTU: ch.MTU}},
		{"name " + ch.Name, rtlink.Change{Name: ch.Name}},
		{"alias", rtlink.Change{Alias: ch.Alias}},
		{"group", rtlink.Change{Group: ch.Group}},
		{"transmit queue length", rtlink.Change{TxQLen: ch.TxQLen}},
		{"GSO and GRO sizes", rtlink.Change{Sizes: ch.Sizes}},
		{"flags", rtlink.Change{Flags: ch.Flags, Mask: ch.Mask}},
	} {
		if part.IsZero() {
			continue
		}
		part.Flags = ch.Flags
		if err := p.ChangeInPlace(index, part.Change); err != nil {
			errs = append(errs, fmt.Errorf("set %s: %w", part.what, err))
		}
	}
	return errs
}
