// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Manager implements [device.Manager] for either macvlan or ipvlan.
type Manager struct {
	device.ManagerDefaults
	log     *slog.Logger
	kernel  kernel
	kind    types.DeviceManagerType
	parents []Parent
}

var _ device.Manager = (*Manager)(nil)

// Type implements [device.Manager].
func (m *Manager) Type() types.DeviceManagerType { return m.kind }

// Run implements [device.Manager].
func (m *Manager) Run(ctx context.Context, publish func(types.Snapshot)) error {
	defer m.kernel.state.managers.Report(m.kernel.kind)
	defer m.kernel.reportCilium(nil)
	return rescan.Loop[types.Snapshot]{
		Logger: m.log, What: m.kind.String() + " parents", Watch: m.watch,
		Scan: func(*types.Snapshot) (types.Snapshot, error) { return m.scan() },
		After: func() {
			if err := errors.Join(m.sweep(ctx), m.kernel.checkIsolation(m.resolvedParents())); err != nil && ctx.Err() == nil {
				m.log.Warn("Cannot check or remove the driver's VLAN interfaces or bridges, retrying", "error", err)
			}
		},
	}.Run(ctx, publish)
}

func (m *Manager) sweep(ctx context.Context) error {
	if m.kernel.isForBridges() {
		return m.kernel.sweepBridges(ctx)
	}
	return m.kernel.sweepVLANs(ctx, m.resolvedParents())
}

// RemoveUnused deletes the driver's bridges or VLAN interfaces that nothing uses, on any parent. No other manager may
// run meanwhile, because the kinds share no lock.
func (m *Manager) RemoveUnused(ctx context.Context) error {
	if m.kernel.isForBridges() {
		return m.kernel.sweepBridges(ctx)
	}
	h, err := m.kernel.openHost()
	if err != nil {
		return err
	}
	defer h.Close()
	links, err := h.List()
	for _, l := range links {
		if v, ok := l.(*netlink.Vlan); ok {
			err = errors.Join(err, m.kernel.sweepVLAN(ctx, h, v))
		}
	}
	return err
}

// scan finds the parents. A parent that is missing, down or without a carrier is skipped with a cause, so that the
// inventory keeps its last known state.
func (m *Manager) scan() (types.Snapshot, error) {
	var s types.Snapshot
	nics, err := m.kernel.nics()
	if err != nil {
		return s, err
	}
	configured := map[int]string{} // the first name under which the configuration lists each interface
	var published []scannedParent
	for i, p := range m.parents {
		ifName := p.IfName
		subject := p.IfName
		isDefault := m.followsDefaultRoute(p, nics)
		listed := cmp.Or(p.listedAs, p.IfName)
		unmet := func(field, message string) {
			s.Problems = append(s.Problems, types.Problem{
				Field: fmt.Sprintf("%s.parents[%d].%s", m.kind, i, field), Message: subject + " " + message,
				Interface: listed,
			})
		}
		skip := func(f types.Fault) {
			s.Skipped = append(s.Skipped,
				types.Skipped{Device: nameOf(m.kind, p.IfName), Cause: f.Cause, Of: f.Of, Reason: f.Message})
		}
		if isDefault {
			choice, refusal, err := m.kernel.chooseDefault(nics)
			if err != nil {
				return s, err
			}
			if refusal != "" {
				unmet("ifName", refusal)
				skip(types.Fault{Message: "its parent " + p.IfName + " " + refusal})
				continue
			}
			ifName = choice.inUse
			subject += " (" + ifName + ")"
			if wrong := m.kernel.wrongParentProblem(choice); wrong != "" {
				unmet("ifName", wrong)
			}
		}
		found, ok := nics[ifName]
		if name := m.podsElsewhere(p, found, nics); name != "" {
			// The device gets no cause, because its pods would report that and be evicted.
			unmet("ifName", problem.Sprintf("no longer names the interface that has its pods, which keep running on %s", name).
				Fix("correct the name"))
			skip(types.Fault{Message: "its parent " + subject + " is now named " + name})
			continue
		}
		if p.Mode == modeCreate && (!ok || isOurBridge(found.attrs)) {
			// The device does not change when its bridge is created or deleted.
			s.Devices = append(s.Devices, &parent{
				kernel: m.kernel, Parent: p, manager: m.kind, kernelName: p.IfName, mtu: maxVethMTU, ports: found.ports,
			})
			continue
		}
		if !ok {
			unmet("ifName", "is not an interface of the node "+device.Candidates(candidatesOf(nics)))
			skip(types.Fault{Cause: types.CauseLinkMissing, Of: types.OfPF,
				Message: "its parent " + subject + " is not there"})
			continue
		}
		if first := configured[found.attrs.Index]; first != "" && first != listed && !isDefault {
			unmet("ifName", problem.Sprintf("is the same interface as %s", first).Fix("remove one of the two entries"))
			skip(types.Fault{Message: fmt.Sprintf("its parent %s is the same interface as %s", p.IfName, first)})
			continue
		}
		if !isDefault {
			configured[found.attrs.Index] = listed
		}
		if found.unsuitable != "" {
			unmet("ifName", fmt.Sprintf("%s, so that it cannot have %s links %s", found.unsuitable, m.kind,
				device.Candidates(candidatesOf(nics))))
			skip(types.Fault{Message: fmt.Sprintf("its parent %s %s", p.IfName, found.unsuitable)})
			continue
		}
		dev := &parent{
			kernel: m.kernel, Parent: p, manager: m.kind, kernelName: found.attrs.Name, altNames: found.attrs.AltNames,
			mtu: found.attrs.MTU, ports: found.ports, vlanFiltering: found.vlanFiltering, isDefault: isDefault,
			isNodeNIC: found.isNodeNIC, isBelowNodeNIC: found.isBelowNodeNIC,
		}
		if listed == found.attrs.Alias { // A pool's parentIfNames must match it too.
			dev.altNames = append(slices.Clip(dev.altNames), listed)
		}
		if refusal := dev.refusal(); refusal != "" {
			unmet("ifName", refusal)
			skip(types.Fault{Message: "its parent " + subject + " " + refusal})
			continue
		}
		if pending := m.kernel.pendingMode(found, mode{m.kind, p.Mode}); pending != "" {
			unmet("mode", pending)
		}
		if fault, faulty := m.kernel.faultOf(found); faulty {
			skip(fault)
			continue
		}
		scanned := scannedParent{listed, found.link, found.link}
		if trunk := trunkAmong(nics, found); isDefault && trunk.attrs != found.attrs {
			dev.ports = append([]string{trunk.attrs.Name}, trunk.ports...) // claims with a VLAN are on its L2 segments
			scanned.trunk = trunk.link
		}
		published = append(published, scanned)
		p.IfName = found.attrs.Name // sysfs does not know alternative names
		dev.hardware = m.kernel.hardwareOf(p, found.cards)
		if p.RDMA && dev.hardware.rdma.Name == "" {
			unmet("rdma", problem.Sprintf("has no RDMA device").Fix("load the NIC's RDMA kernel module on the node"))
		}
		s.Devices = append(s.Devices, dev)
	}
	m.kernel.reportCilium(published) // The status thus never has the devices without the verdict.
	return s, nil
}

func nameOf(kind types.DeviceManagerType, ifName string) string {
	return poolfilter.Port{Manager: kind.String(), NIC: ifName}.ParentDevice()
}
