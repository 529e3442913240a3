// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package subinterface

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"strings"

	"github.com/cilium/networkdriver/internal/agent/device/rescan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Manager implements [types.DeviceManager] for one kind of links.
type Manager struct {
	log     *slog.Logger
	kernel  kernel
	kind    types.DeviceManagerType
	parents []Parent
}

var _ types.DeviceManager = (*Manager)(nil)

// Type implements [types.DeviceManager].
func (m *Manager) Type() types.DeviceManagerType { return m.kind }

// Run implements [types.DeviceManager].
func (m *Manager) Run(ctx context.Context, publish func(types.Snapshot)) error {
	var last *types.Snapshot
	return rescan.Run(ctx, m.log, m.watch, func() error {
		switch snapshot, err := m.scan(); {
		case err != nil && last == nil:
			return fmt.Errorf("look for the parents of %s links: %w", m.kind, err)
		case err != nil:
			m.log.Warn("Parents of links could not be looked for, the last inventory stays", "deviceManager", m.kind, "error", err)
		case last == nil || !reflect.DeepEqual(snapshot, *last):
			publish(snapshot)
			last = &snapshot
		}
		return nil
	})
}

func (m *Manager) watch(ctx context.Context, notify func()) error {
	return m.kernel.watch(ctx, notify, func(name string) bool {
		for _, p := range m.parents {
			if p.IfName == name {
				return true
			}
		}
		return false
	})
}

// scan finds the parents. One that is away, down or without a carrier is left out with a cause: what was seen of it last stays then.
func (m *Manager) scan() (types.Snapshot, error) {
	var s types.Snapshot
	nics, err := m.kernel.nics()
	if err != nil {
		return s, err
	}
	for i, p := range m.parents {
		name := nameOf(m.kind, p.IfName)
		problem := func(format string, args ...any) {
			s.Problems = append(s.Problems, types.Problem{
				Field: fmt.Sprintf("%s.parents[%d].ifName", m.kind, i), Message: p.IfName + " " + fmt.Sprintf(format, args...),
			})
		}
		found, ok := nics[p.IfName]
		switch {
		case !ok:
			problem("is no interface of the node")
			s.Skipped = append(s.Skipped, types.Skipped{Device: name, Cause: types.CauseLinkMissing, Of: types.OfPF,
				Reason: fmt.Sprintf("its parent %s is not there", p.IfName)})
		case found.unfit != "":
			problem("%s, so that it cannot have %s links", found.unfit, m.kind)
			s.Skipped = append(s.Skipped, types.Skipped{Device: name, Reason: fmt.Sprintf("its parent %s %s", p.IfName, found.unfit)})
		case !found.up:
			s.Skipped = append(s.Skipped, types.Skipped{Device: name, Cause: types.CausePFDown, Of: types.OfPF,
				Reason: fmt.Sprintf("its parent %s is down: ip link set %s up", p.IfName, p.IfName)})
		case !found.carrier:
			s.Skipped = append(s.Skipped, types.Skipped{Device: name, Cause: types.CauseNoCarrier, Of: types.OfPF,
				Reason: fmt.Sprintf("its parent %s has no carrier: look at the cable and the switch", p.IfName)})
		default:
			s.Devices = append(s.Devices, &parent{kernel: m.kernel, Parent: p, manager: m.kind, mtu: found.mtu, ports: found.ports})
		}
	}
	return s, nil
}

// nameOf is the name of the device that the NIC is as a parent. Names of interfaces may have what names of devices may not.
// None ends in a dash and a number, as those of shares do ([types.NumberedShareName]): bond0.7 is not link 7 of bond0.
func nameOf(kind types.DeviceManagerType, ifName string) string {
	name := kind.String() + "-" + strings.Trim(strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z' || r >= '0' && r <= '9':
			return r
		case r >= 'A' && r <= 'Z':
			return r - 'A' + 'a'
		default:
			return '-'
		}
	}, ifName), "-")
	if stem := strings.TrimRight(name, "0123456789"); strings.HasSuffix(stem, "-") {
		return stem + "v" + name[len(stem):]
	}
	return name
}

// DevicesOn returns the names that a NIC has as a parent of links.
func DevicesOn(ifName string) []string {
	return []string{nameOf(types.DeviceManagerTypeMacvlan, ifName), nameOf(types.DeviceManagerTypeIPvlan, ifName)}
}

// RestoreDevice implements [types.DeviceManager].
func (m *Manager) RestoreDevice(data []byte) (types.Device, error) {
	l, err := m.decode(data)
	if err != nil {
		return nil, err
	}
	if err := l.checkMade(); err != nil {
		return nil, err
	}
	return l, nil
}

var _ types.Unfinished = (*Manager)(nil)

// RestoreUnfinished implements [types.Unfinished]: a link is found by its name, and has nothing to go back to.
func (m *Manager) RestoreUnfinished(data []byte) (types.Device, error) {
	l, err := m.decode(data)
	if err != nil {
		return nil, err
	}
	return l, nil
}
