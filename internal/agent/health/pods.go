// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package health

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// carrierLossDelay is how long an interface in a pod must lack a carrier before that counts. An interface gets its
// carrier a few seconds after it is brought up. The host receives no link events from pods, so the agent cannot observe
// shorter losses.
const carrierLossDelay = 5 * time.Second

// Pods checks the interfaces in pods.
type Pods interface {
	// WithoutCarrier returns the rows whose interface is up in its pod but has no carrier.
	WithoutCarrier(rows []*tables.DRAAllocation) ([]*tables.DRAAllocation, error)
}

// Kernel implements [Pods] with netlink requests from the host network namespace.
type Kernel struct{ Logger *slog.Logger }

// WithoutCarrier implements [Pods].
func (k Kernel) WithoutCarrier(rows []*tables.DRAAllocation) ([]*tables.DRAAllocation, error) {
	return k.withoutCarrier("", rows)
}

func (k Kernel) withoutCarrier(host string, rows []*tables.DRAAllocation) (without []*tables.DRAAllocation, err error) {
	if len(rows) == 0 {
		return nil, nil
	}
	conn, err := rtlink.DialPath(k.Logger, host)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	var errs []error
	for _, row := range rows {
		link, _, err := conn.InNamespace(row.Attachment.NetNS, row.Attachment.DeviceIndex())
		if err != nil {
			errs = append(errs, fmt.Errorf("interface of device %s in pod %s: %w", row.DeviceName, row.Pod(), err))
			continue
		}
		// If the interface is missing or belongs to another device, the attachment is stale. Other components handle
		// that.
		if link == nil || link.Attrs().ParentDev != device.InfoOf(row.PreparedDevice).Link().Device {
			continue
		}
		if link.Attrs().RawFlags&(unix.IFF_UP|unix.IFF_LOWER_UP) == unix.IFF_UP {
			without = append(without, row)
		}
	}
	return without, errors.Join(errs...)
}

// attached identifies a device in one sandbox.
type attached struct{ device, sandbox string }

// carriers tracks the interfaces in pods that have no carrier.
type carriers struct {
	// lost records when each interface was first seen without a carrier.
	lost map[attached]time.Time
	// faults holds the conditions that have lasted for [carrierLossDelay], by device name.
	faults map[string]types.Fault
}

// refresh checks the carriers of the rows' interfaces.
func (c *carriers) refresh(now time.Time, pods Pods, rows []*tables.DRAAllocation) error {
	without, err := pods.WithoutCarrier(rows)
	before := c.lost
	c.lost, c.faults = map[attached]time.Time{}, map[string]types.Fault{}
	for _, row := range without {
		at := attached{row.DeviceName, row.Attachment.SandboxID}
		since, known := before[at]
		if !known {
			since = now
		}
		c.lost[at] = since
		if now.Sub(since) >= carrierLossDelay {
			c.faults[row.DeviceName] = types.Fault{Cause: types.CauseNoCarrier, Of: types.OfVF, Message: fmt.Sprintf(
				"its interface %s has no carrier in the pod: check the cable, the switch, and the kernel's log on the node",
				cmp.Or(row.Config.LinkName(), row.Attachment.IfName))}
		}
	}
	return err
}

// examinePods adds the conditions of interfaces in pods. It queries the kernel only if fresh is true. It reports a
// missing carrier only if no condition of the PF or the driver explains it.
func (m *Monitor) examinePods(s *observation, prepared map[string]*tables.DRAAllocation, fresh bool) {
	if fresh {
		var rows []*tables.DRAAllocation
		for _, row := range prepared {
			// A share has the carrier of the host interface below it, and the share's manager examines that interface.
			if a := row.Attachment; a != nil && !a.Moved && a.IfIndex != 0 && !row.Releasing && !isShare(row) &&
				m.Examiners[row.Manager] != nil {
				rows = append(rows, row)
			}
		}
		s.err = m.carriers.refresh(time.Now(), m.Pods, rows)
	}
	explained := []types.Cause{types.CauseLinkMissing, types.CauseDriverGone, types.CausePFDown, types.CauseNoCarrier}
	for name, fault := range m.carriers.faults {
		if prepared[name] != nil && s.unknown[name] == nil &&
			!slices.ContainsFunc(s.faults[name], func(f types.Fault) bool { return slices.Contains(explained, f.Cause) }) {
			s.add(name, fault)
		}
	}
}
