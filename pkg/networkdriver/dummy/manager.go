// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package dummy manages Linux dummy interfaces, dummy0 to dummy<count-1>. An interface is created when a claim is
// prepared and deleted when the device is released. The manager recognizes its interfaces by their alias,
// networkdriver:dummy<n>, so it never attaches or deletes one that someone else created.
package dummy

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// MaxCount is the highest number of dummy links.
	MaxCount = 1024

	foreignReason = "a link of that name exists on the host and was not created by this driver"
)

// Manager implements [device.Manager] for dummy links.
type Manager struct {
	device.ManagerDefaults
	log   *slog.Logger
	count int
	links links
}

var _ device.Manager = (*Manager)(nil)

// New returns a manager for the configured number of dummy interfaces in this process's network namespace. With a nil
// configuration, the manager publishes no devices but still decodes prepared ones.
func New(log *slog.Logger, cfg *v2alpha1.DummyDeviceManagerConfig) *Manager {
	m := &Manager{log: log, links: kernelLinks{log: log, kind: linkKind}}
	if cfg != nil && cfg.Enabled {
		m.count = int(cfg.Count)
	}
	return m
}

// Type implements [device.Manager].
func (m *Manager) Type() types.DeviceManagerType { return types.DeviceManagerTypeDummy }

// Run implements [device.Manager]. It skips a name for as long as another interface on the host has it.
func (m *Manager) Run(ctx context.Context, publish func(types.Snapshot)) error {
	return rescan.Loop[types.Snapshot]{
		Logger: m.log, What: "dummy interfaces", Watch: m.links.watch,
		Scan: func(*types.Snapshot) (types.Snapshot, error) { return m.scan() },
	}.Run(ctx, publish)
}

func (m *Manager) scan() (types.Snapshot, error) {
	var s types.Snapshot
	count := m.count
	if count < 0 || count > MaxCount {
		s.Problems = append(s.Problems, types.Problem{
			Field: "dummy.count", Message: fmt.Sprintf("%d is not in 0..%d, so no dummy link is published", count, MaxCount),
		})
		count = 0
	}
	foreign := map[string]bool{}
	if count > 0 {
		present, err := m.links.list()
		if err != nil {
			return types.Snapshot{}, err
		}
		for _, l := range present {
			if !l.ours {
				foreign[l.name] = true
			}
		}
	}
	for i := range count {
		name := nameOf(i)
		if foreign[name] {
			s.Skipped = append(s.Skipped, types.Skipped{Device: name, Reason: foreignReason})
			continue
		}
		s.Devices = append(s.Devices, &dummyDevice{links: m.links, name: name, mtu: defaultMTU})
	}
	return s, nil
}
