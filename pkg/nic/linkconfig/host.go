// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package linkconfig

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/statedir"
)

// nexthopCarrierTimeout is longer than carrierTimeout, because nexthop objects are lost without a carrier, and fast
// optical links train slowly.
const nexthopCarrierTimeout = 30 * time.Second

// Host records and restores the links of the host's network namespace. The calling thread must be in that namespace.
type Host struct {
	Place *nic.Place
	Log   *slog.Logger
	// Sysctls is a mount of /proc/sys/net.
	Sysctls string
	// Owners is the directory that all programs on the node share that move NICs into pods.
	Owners nicowner.Dir
}

// withRouting calls do while no other link leaves or joins a multipath route or a group.
func (h Host) withRouting(index int, do func(routing, hopFiles) error) error {
	files := hopFiles(h.Owners)
	return files.locked(func() error {
		t, err := readRouting(h.Place.Conn, index)
		if err != nil {
			return err
		}
		return do(t, files)
	})
}

// Read returns the configuration of a link.
func (h Host) Read(link netlink.Link) (*Config, error) {
	conn := h.Place.Conn
	attrs := link.Attrs()
	r := record{Name: attrs.Name, Time: nic.SinceBoot(), HasPrefixRoutes: attrs.RawFlags&unix.IFF_UP != 0}
	var errs [7]error
	r.Addresses, errs[0] = readAddresses(conn, attrs.Index)
	r.Qdiscs, errs[1] = readQdiscs(conn, attrs.Index)
	r.Neighbors, errs[2] = readNeighbors(conn, attrs)
	r.MACs, errs[3] = readMACs(conn, attrs)
	r.Token, errs[4] = readToken(conn, attrs.Index)
	r.Sysctls, errs[5] = readSysctls(h.Sysctls, attrs.Name)
	errs[6] = h.withRouting(attrs.Index, func(t routing, files hopFiles) error {
		absent, err := files.read()
		t.record(&r, absent)
		return err
	})
	if err := errors.Join(errs[:]...); err != nil {
		return nil, fmt.Errorf("read the configuration of interface %s: %w", attrs.Name, err)
	}
	return &Config{record: r}, nil
}

// RemoveHops takes a link out of its multipath routes and nexthop groups, so that the host keeps its other paths when
// the link moves. Store the configuration first. RemoveHops is idempotent, and undoes its changes if it fails.
func (h Host) RemoveHops(link netlink.Link, c *Config) error {
	if !c.HasHops() {
		return nil
	}
	index := link.Attrs().Index
	err := h.withRouting(index, func(t routing, files hopFiles) error {
		if err := files.write(c); err != nil {
			return err
		}
		return errors.Join(each(c.Multipath, t.removeHops), each(c.Nexthops, t.removeNexthop))
	})
	if err != nil {
		return errors.Join(fmt.Errorf("take interface %s out of the host's routes: %w", c.Name, err), h.addHops(index, c))
	}
	return nil
}

func (h Host) addHops(index int, c *Config) error {
	if !c.HasHops() {
		return nil
	}
	return h.withRouting(index, func(t routing, files hopFiles) error {
		return errors.Join(each(c.Nexthops, t.addNexthop), each(c.Groups, t.joinGroup),
			each(c.NexthopRoutes, t.addNexthopRoute), each(c.Multipath, t.addHops), statedir.Remove(files.fileOf(c)))
	})
}

// each continues after a failure.
func each[T any](items []T, do func(T) error) (err error) {
	for _, item := range items {
		err = errors.Join(err, do(item))
	}
	return err
}

// Restore gives a link that is back on the host its configuration and its ethtool settings. It is idempotent. The error
// is about addresses and required settings, and untuned is why the card has not taken its tuning back. Other failures
// are only logged, because they must not block the release: another interface may have taken over a route, the link may
// be down, and the kernel manages some sysctls itself.
func (h Host) Restore(ctx context.Context, link netlink.Link, c *Config, settings nic.Settings) (untuned, _ error) {
	required, tuning := settings.SplitTuning()
	conn := h.Place.Conn
	index := link.Attrs().Index
	warn := func(part string, err error) {
		if err != nil {
			h.Log.Warn("Cannot restore a part of the configuration of a NIC that returned from a pod",
				"nic", link.Attrs().Name, "part", part, "error", err)
		}
	}
	warn("sysctls", c.RestoreSysctls(ctx, conn, link, h.Sysctls))
	if err := c.AddAddresses(conn, link); err != nil {
		return nil, errors.Join(err, h.Place.RestoreSettings(link, required))
	}
	warn("routes", c.AddRoutes(conn, index))
	warn("neighbors and MAC addresses", errors.Join(c.AddNeighbors(conn, index), c.AddMACs(conn, index)))
	// Qdiscs depend on the number of channels, and a reset of the link would delete its nexthop objects again.
	err := h.Place.RestoreSettings(link, required)
	untuned = h.Place.RestoreSettings(link, tuning)
	warn("qdiscs", c.addQdiscs(conn, index))
	if len(c.Nexthops) > 0 {
		awaitCarrier(ctx, conn, index, nexthopCarrierTimeout)
		if ctx.Err() != nil {
			return untuned, errors.Join(err, fmt.Errorf("wait for the carrier, which nexthop objects need: %w", ctx.Err()))
		}
	}
	warn("next hops", h.addHops(index, c))
	return untuned, err
}
