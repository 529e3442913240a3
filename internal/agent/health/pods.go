// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package health

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// settled is how long the interface in a pod has to be without a carrier: it gets one some seconds after it is set up. The host hears of no
// link event in a pod, so that nothing tells a shorter loss from one that lasts.
const settled = 5 * time.Second

// Pods are the interfaces in pods.
type Pods interface {
	// WithoutCarrier returns those of the rows whose interface is up in its pod and has no carrier there.
	WithoutCarrier(rows []*tables.DRAAllocation) ([]*tables.DRAAllocation, error)
}

// Kernel is the kernel, asked from the host's network namespace.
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
		link, _, err := conn.InNamespace(row.Attachment.NetNS, row.Attachment.IfIndex)
		if err != nil {
			errs = append(errs, fmt.Errorf("interface of device %s in pod %s: %w", row.DeviceName, row.Pod(), err))
			continue
		}
		// Without a link, or with another device's, the attachment is out of date, which is for others to find.
		if link == nil || link.Attrs().ParentDev != row.PreparedDevice.Link().Device {
			continue
		}
		if link.Attrs().RawFlags&(unix.IFF_UP|unix.IFF_LOWER_UP) == unix.IFF_UP {
			without = append(without, row)
		}
	}
	return without, errors.Join(errs...)
}

// attached is one attachment of a device.
type attached struct{ device, sandbox string }

// carriers is what is known of the carriers of interfaces in pods.
type carriers struct {
	// lost is since when interfaces were seen without one.
	lost map[attached]time.Time
	// faults are those that last, by the device.
	faults map[string]types.Fault
}

// look asks about the rows' interfaces.
func (c *carriers) look(now time.Time, pods Pods, rows []*tables.DRAAllocation) error {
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
		if now.Sub(since) >= settled {
			c.faults[row.DeviceName] = types.Fault{Cause: types.CauseNoCarrier, Of: types.OfVF, Message: fmt.Sprintf(
				"its interface %s has no carrier in the pod: look at the cable, the switch, and the kernel's log on the node",
				row.Attachment.IfName)}
		}
	}
	return err
}

// examinePods adds what is wrong with interfaces in pods, of which only a fresh look asks the kernel. That of a VF follows from what is
// wrong with its PF or its driver, and is said where nothing else is.
func (r *Room) examinePods(s *sight, prepared map[string]*tables.DRAAllocation, fresh bool) {
	if fresh {
		var rows []*tables.DRAAllocation
		for _, row := range prepared {
			if a := row.Attachment; a != nil && !a.Moved && a.IfIndex != 0 && !row.Releasing && r.Examiners[row.Manager] != nil {
				rows = append(rows, row)
			}
		}
		s.err = r.carriers.look(time.Now(), r.Pods, rows)
	}
	explained := []types.Cause{types.CauseLinkMissing, types.CauseDriverGone, types.CausePFDown, types.CauseNoCarrier}
	for name, fault := range r.carriers.faults {
		if prepared[name] != nil && s.unknown[name] == nil &&
			!slices.ContainsFunc(s.faults[name], func(f types.Fault) bool { return slices.Contains(explained, f.Cause) }) {
			s.add(name, fault)
		}
	}
}
