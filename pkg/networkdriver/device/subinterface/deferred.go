// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

// This file creates macvlan subinterfaces inside their pods. The other kinds are created on the host: a new ipvlan can
// switch the mode of its neighbors, so it needs a search of all namespaces, and a veth must be a port before it is used.

import (
	"context"
	"errors"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// deferredIndex is the stored index of a subinterface that is created in its pod. A record must have a valid index,
// and no interface has this one.
const deferredIndex = 1<<31 - 1

var _ device.Deferrable = (*link)(nil)

// segment is a VLAN of the parent with that index, or the parent itself for VLAN 0.
type segment struct{ parent, vlan int }

func (p path) segment(cfg types.DeviceConfig) segment {
	return segment{p.parent.Attrs().Index, cfg.VLAN()}
}

// acceptsMacvlan reports whether the last creation of a macvlan interface on the path has succeeded. Only an attempt
// shows that, so the first subinterface is created on the host, and a path that cannot work fails in Setup.
func (k kernel) acceptsMacvlan(p path, cfg types.DeviceConfig) bool {
	_, accepted := k.state.accepting.Load(p.segment(cfg))
	return accepted && p.lower().Attrs().MasterIndex == 0
}

// SetupDeferred implements [device.Deferrable].
func (l *link) SetupDeferred(ctx context.Context, cfg types.DeviceConfig) (types.Device, error) {
	return l.prepare(ctx, cfg, func(ctx context.Context, h *nic.Place, p path) (location, error) {
		if l.manager != types.DeviceManagerTypeMacvlan {
			return l.createOnHost(ctx, h, p, cfg)
		}
		if l.kernel.acceptsMacvlan(p, cfg) {
			return location{index: deferredIndex, lower: p.lower().Attrs().Index}, nil
		}
		at, err := l.createOnHost(ctx, h, p, cfg)
		if err == nil {
			l.kernel.state.accepting.Store(p.segment(cfg), struct{}{})
		}
		return at, err
	})
}

// IsDeferred implements [device.Deferrable]. A subinterface whose parent is unknown could not be created again, so it
// returns to the host like any other.
func (l *link) IsDeferred() bool { return l.index == deferredIndex && l.placement != nil }

// CanCreate implements [device.Deferrable].
func (l *link) CanCreate() bool { return l.lower != 0 }

// CreateIn implements [device.Deferrable].
func (l *link) CreateIn(pod *nic.Place, cfg types.DeviceConfig) (netlink.Link, error) {
	// An agent may have been killed before it could configure the interface.
	leftover, err := pod.ByName(hostName(l.name))
	if leftover != nil && isOurs(leftover, hostName(l.name), aliasOf(l.name)) {
		err = pod.Delete(leftover.Attrs().Index)
	}
	if err != nil {
		return nil, err
	}
	h, err := l.kernel.open()
	if err != nil {
		return nil, err
	}
	defer h.Close()
	p, err := pathFrom(h, sharedLinks{}, l.lower, cfg)
	if p.parent == nil {
		return nil, errors.Join(err, errors.New("the interface below it is gone, or the agent has restarted since Prepare"))
	}
	if err := p.check(cfg); err != nil {
		return nil, err
	}
	attrs := l.newAttrs(p, cfg)
	attrs.Namespace = netlink.NsFd(pod.NS.FD)
	if err := l.addMacvlan(h, attrs); err != nil {
		l.kernel.state.accepting.Delete(p.segment(cfg))
		return nil, err
	}
	return pod.RequireName(attrs.Name)
}

// observeDeferred reads the path of a subinterface that waits to be created in its pod.
func (s share) observeDeferred(h *rtlink.Conn, below sharedLinks) (*observed, error) {
	p, err := pathFrom(h, below, s.location.lower, s.config)
	if p.parent == nil {
		return nil, err
	}
	return &observed{share: s, path: p}, nil
}
