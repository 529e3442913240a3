// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/kernel/bridgeport"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall/hostfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// bridgeManager is the manager of bridges. It checks the ports from the host, and enters a pod only if its MTU differs.
type bridgeManager struct{ *Manager }

// observedPort is a port together with its current state in the kernel.
type observedPort struct {
	port
	own bridgeport.Port
	end netlink.Link
	// bridge is nil unless end is a port of the right bridge.
	bridge *netlink.Bridge
	// uplinks are those of bridge.
	uplinks []netlink.Link
}

// eachPort calls visit for each device whose veth pair exists, and returns the errors by device. The executor recreates
// a missing pair.
func (m bridgeManager) eachPort(devices []types.Prepared, visit func(i int, o observedPort) error) []error {
	errs := make([]error, len(devices))
	h, err := m.kernel.open()
	if err == nil {
		defer h.Close()
	}
	uplinks := sync.OnceValues(func() (map[int][]netlink.Link, error) {
		links, err := h.List()
		return uplinksOf(links), err
	})
	for i, d := range devices {
		l, ok := d.Device.(*link)
		errs[i] = err
		if !ok || err != nil {
			continue
		}
		o := observedPort{port: port{l, d.Config}}
		errs[i] = o.read(h, uplinks)
		if errs[i] == nil && o.end != nil {
			errs[i] = visit(i, o)
		}
	}
	return errs
}

func (o *observedPort) read(h *rtlink.Conn, uplinks func() (map[int][]netlink.Link, error)) (err error) {
	o.end, err = o.hostEnd(h)
	if o.end == nil || o.end.Attrs().MasterIndex == 0 {
		return err
	}
	o.own = bridgeport.Port{Conn: h, Index: o.end.Attrs().Index}
	var bridge netlink.Link
	if o.placement == nil {
		bridge, err = h.ByIndex(o.end.Attrs().MasterIndex)
	} else {
		bridge, err = o.findBridge(h, o.end)
	}
	if b, ok := bridge.(*netlink.Bridge); ok && b.Index == o.end.Attrs().MasterIndex {
		var byBridge map[int][]netlink.Link
		byBridge, err = uplinks()
		o.bridge = b
		o.uplinks = byBridge[b.Index]
	}
	return err
}

// Check implements [device.Manager]. A port that cannot be read counts as drifted, because a repair does no harm.
func (m bridgeManager) Check(_ context.Context, devices []types.Prepared) []error {
	drifts := m.eachPort(devices, func(_ int, o observedPort) error { return o.drift() })
	for i, drift := range drifts {
		if l, ok := devices[i].Device.(*link); ok && drift != nil {
			p := port{l, devices[i].Config}
			drifts[i] = device.RepairableDrift{Reason: drift.Error(), Cause: drift, Repair: p.repair}
		}
	}
	return drifts
}

// drift returns how the port differs from its claim, or nil.
func (o observedPort) drift() error {
	if o.bridge == nil {
		reason := "its port has left the bridge " + o.parentName()
		if o.end.Attrs().MasterIndex != 0 {
			return types.WrongVLANError{Reason: reason}
		}
		return errors.New(reason)
	}
	if err := o.vlanDrift(); err != nil {
		return err
	}
	flags, _, err := o.own.Flags()
	checked := false
	if err == nil && o.settings().SpoofCheck {
		checked, err = o.own.HasSpoofCheck()
	}
	switch {
	case err != nil:
		return fmt.Errorf("its bridge port cannot be read: %w", err)
	case flags != o.flags() || checked != o.settings().SpoofCheck:
		return errors.New("its port has lost the settings of bridgePort")
	case !isUp(o.end.Attrs()), isOurBridge(o.bridge.Attrs()) && !isUp(o.bridge.Attrs()):
		return errors.New("its port or bridge is down")
	case o.end.Attrs().MTU == o.bridge.MTU && o.bridge.MTU < min(lowestMTU(o.uplinks), maxVethMTU):
		return errors.New("its port keeps the bridge's MTU below that of the uplinks")
	}
	return nil
}

func (o observedPort) vlanDrift() error {
	wanted, err := o.vlans(o.bridge)
	if err != nil {
		return types.WrongVLANError{Reason: err.Error()}
	}
	if wanted == nil {
		return nil
	}
	present, err := o.own.VLANs()
	if err == nil && *present != *wanted {
		return types.WrongVLANError{Reason: "its bridge port has other VLANs than its claim"}
	}
	return err
}

func (p port) repair(ctx context.Context) error {
	return p.onBridge(ctx, func(h *rtlink.Conn, bridge *netlink.Bridge, end netlink.Link) error {
		if end == nil {
			return nil
		}
		return p.connect(h, bridge, end)
	})
}

// Examine implements [device.Manager]. It reports what the driver cannot repair.
func (m bridgeManager) Examine(_ context.Context, devices []types.Prepared, _ bool) ([][]types.Fault, []error) {
	faults := make([][]types.Fault, len(devices))
	watched := map[int]bool{}
	lastMTUs := ptr.Deref(m.kernel.state.podMTUs.Load(), nil)
	mtus := podMTUs{}
	var firewall *hostfilter.Rules
	if slices.ContainsFunc(devices, func(d types.Prepared) bool { return d.Attachment != nil }) {
		firewall = m.kernel.openFirewall()
		if firewall != nil {
			defer m.kernel.closeFirewall(firewall)
		}
	}
	errs := m.eachPort(devices, func(i int, o observedPort) (err error) {
		watched[o.end.Attrs().Index] = true
		if o.bridge == nil {
			return nil // Check reports this.
		}
		watched[o.bridge.Index] = true
		for _, uplink := range o.uplinks {
			watched[uplink.Attrs().Index] = true
		}
		faults[i], err = o.faults()
		if firewall != nil {
			faults[i] = append(faults[i], o.firewallFaults(firewall)...)
		}
		lost, mtuErr := o.lostMTUFault(devices[i].Attachment, lastMTUs, mtus)
		faults[i] = append(faults[i], lost...)
		if err != nil {
			return err
		}
		return mtuErr
	})
	for i, err := range errs {
		if errors.Is(err, unix.ENODEV) {
			errs[i] = nil // the kernel deletes a port some time after its pod's namespace, also between two reads
		}
	}
	m.kernel.state.watched.Store(&watched)
	m.kernel.state.podMTUs.Store(&mtus)
	return faults, errs
}

func (o observedPort) faults() (faults []types.Fault, err error) {
	_, state, err := o.own.Flags()
	if err != nil {
		return nil, fmt.Errorf("read a port of %s: %w", o.bridge.Name, err)
	}
	if fault, found := bridgeFault(o.bridge.Attrs(), o.uplinks); found {
		faults = append(faults, fault)
	} else if state == bridgeport.Blocking { // listening and learning end by themselves
		faults = append(faults, types.Fault{Cause: types.CauseNoCarrier, Of: types.OfVF, Message: problem.Sprintf(
			"the spanning tree of %s blocks its port", o.bridge.Name).
			Fix("remove the loop")})
	}
	if fault, found := o.mtuFault(o.bridge); found {
		faults = append(faults, fault)
	}
	more, err := o.uplinkFaults()
	return append(faults, more...), err
}

// mtuFault ignores the driver's bridges, whose MTU limits no port.
func (p port) mtuFault(bridge *netlink.Bridge) (_ types.Fault, found bool) {
	fault, found := sizeFault("bridge", bridge.Attrs(), p.config.MTU())
	return fault, found && !isOurBridge(bridge.Attrs())
}
