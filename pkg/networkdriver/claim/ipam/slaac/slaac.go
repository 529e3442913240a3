// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package slaac waits until the kernel has made an interface's IPv6 addresses from router advertisements. Package
// links turns that on, and the kernel keeps the addresses up to date, also while the agent is down.
package slaac

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// timeout limits the wait for a carrier, and then separately the wait for an address. The latter covers the 30 seconds
	// for which a switch port with spanning tree forwards nothing, a solicitation, the router's delay of up to 3.5 seconds
	// and the probe of the address.
	timeout      = 39 * time.Second
	pollInterval = 50 * time.Millisecond
)

var (
	errNoRouter = problem.NoRouter.Wrap(problem.Errorf("no IPv6 router has answered").
			Fix("check that a router sends advertisements on this network"))
	errNoAddress = problem.Errorf("a router has answered, but it offers no /64 for SLAAC, or another host has the address").
			Fix("check the router's prefixes, and that no earlier pod with this name still runs")
)

// Step is the executor's address step that keeps a pod's containers from starting without a usable address.
type Step struct {
	Logger *slog.Logger
	Links  Links
}

// Links reads the interfaces of pods.
type Links interface {
	// AdvertisedRoutes returns what an interface has learned, the best route to each destination first.
	AdvertisedRoutes(*types.Attachment) ([]types.AdvertisedRoute, error)
}

// Applies reports whether the device's network has slaac.
func (Step) Applies(row *tables.DRAAllocation) bool { return row.Config.SLAAC() != nil }

// Run saves what the interface has learned, once a program can bind to its addresses.
func (s Step) Run(ctx context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error {
	advertised, err := s.await(ctx, row)
	if err != nil {
		return fmt.Errorf("network %s: get an IPv6 address for interface %s: %w",
			row.Config.Network, row.Attachment.IfName, err)
	}
	return save(row.Config.WithSLAAC(func(s *types.SLAAC) { s.Advertised = advertised }).Joined)
}

// ValidUntil returns when the first of the row's addresses expires.
func (Step) ValidUntil(row *tables.DRAAllocation) time.Time {
	expiresEarlier := func(a, b types.AdvertisedAddress) int { return a.Valid.Compare(b.Valid) }
	return slices.MinFunc(row.Config.SLAAC().Advertised.Addresses, expiresEarlier).Valid
}

// Abandon forgets what the interface has learned. A router keeps no state about its hosts.
func (Step) Abandon(_ context.Context, row *tables.DRAAllocation) (*types.Network, error) {
	return row.Config.WithSLAAC(func(s *types.SLAAC) { s.Advertised = nil }).Joined, nil
}

func (s Step) await(ctx context.Context, row *tables.DRAAllocation) (*types.Advertised, error) {
	pod, err := rtlink.DialPath(s.Logger, row.Attachment.NetNS)
	if err != nil {
		return nil, err
	}
	defer pod.Close()
	link, err := packet.AwaitCarrier(ctx, pod, row.Attachment, timeout)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	index := link.Attrs().Index
	var solicited time.Time
	for ok := true; ok; ok = concurrency.Sleep(ctx, pollInterval) {
		addresses, err := usableAddresses(pod, index, row.Config.SLAAC())
		if err != nil {
			return nil, err
		}
		if len(addresses) > 0 {
			routes, err := s.Links.AdvertisedRoutes(row.Attachment)
			return &types.Advertised{Addresses: addresses, Routes: routes}, err
		}
		if time.Since(solicited) >= solicitInterval {
			solicited = time.Now()
			if err := solicit(pod, row.Attachment.NetNS, link.Attrs()); err != nil {
				return nil, fmt.Errorf("ask for routers: %w", err)
			}
		}
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil, context.Cause(ctx)
	}
	conf, err := pod.IPConf(index)
	if err != nil {
		return nil, err
	}
	if conf.HasHeardRouter {
		return nil, errNoAddress
	}
	return nil, errNoRouter
}

// usableAddresses returns none while the kernel still probes one, so that a pod starts with all of a router's prefixes.
func usableAddresses(pod *rtlink.Conn, index int, s *types.SLAAC) (usable []types.AdvertisedAddress, _ error) {
	addrs, err := pod.Addrs(index)
	if err != nil {
		return nil, err
	}
	after := func(seconds int) time.Time { return time.Now().Add(time.Duration(seconds) * time.Second) }
	for _, a := range addrs {
		prefix, _ := netipx.FromStdIPNet(a.IPNet)
		if !s.Gives(prefix) {
			continue
		}
		if a.Flags&unix.IFA_F_TENTATIVE != 0 {
			return nil, nil
		}
		usable = append(usable,
			types.AdvertisedAddress{Prefix: prefix, Preferred: after(a.PreferedLft), Valid: after(a.ValidLft)})
	}
	return usable, nil
}
