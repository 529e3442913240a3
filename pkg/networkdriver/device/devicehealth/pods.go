// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/lacp"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// carrierLossDelay is how long an interface in a pod must lack a carrier before that counts. An interface gets its
// carrier a few seconds after it is brought up. The monitor polls, and so cannot observe shorter losses.
const carrierLossDelay = 5 * time.Second

// lacpDelay replaces carrierLossDelay for a member of a bond that has not agreed with its partner. A new bond needs up
// to 10 seconds for that.
const lacpDelay = 15 * time.Second

// Pods checks the interfaces in pods.
type Pods interface {
	// FailedLinks returns the interfaces that are up in their pods but do not work.
	FailedLinks(rows []*tables.DRAAllocation) ([]FailedLink, error)
}

// FailedLink is an interface that is up in its pod but does not work.
type FailedLink struct {
	row *tables.DRAAllocation
	// problem follows the interface's name in a message, as in "its interface net1 has no carrier in the pod".
	problem error
}

var errNoCarrier = problem.Errorf("has no carrier in the pod").
	Fix("check the cable, the switch, and the kernel's log on the node")

// Kernel implements [Pods] with netlink requests from the host network namespace.
type Kernel struct{ Logger *slog.Logger }

// FailedLinks implements [Pods].
func (k Kernel) FailedLinks(rows []*tables.DRAAllocation) ([]FailedLink, error) {
	return k.examine("", rows)
}

func (k Kernel) examine(host string, rows []*tables.DRAAllocation) (failed []FailedLink, err error) {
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
		if link == nil || link.Attrs().ParentDev != row.PreparedDevice.Link().Device {
			continue
		}
		if problem := problemOf(link, row.Config); problem != nil {
			failed = append(failed, FailedLink{row, problem})
		}
	}
	return failed, errors.Join(errs...)
}

// problemOf returns nil for an interface that works, or that its pod has set down.
func problemOf(link netlink.Link, config types.DeviceConfig) error {
	switch flags := link.Attrs().RawFlags; {
	case flags&unix.IFF_UP == 0:
		return nil
	case flags&unix.IFF_LOWER_UP == 0:
		return errNoCarrier
	case config.Bond != nil && config.Bond.Mode == types.Bond8023AD:
		return lacp.Check(link)
	}
	return nil
}

// attached identifies a device in one sandbox.
type attached struct{ device, sandbox string }

// carriers tracks the interfaces in pods that do not work.
type carriers struct {
	// lost records when each interface was first seen to fail.
	lost map[attached]time.Time
	// faults holds the conditions that have lasted for their delay, by device name.
	faults map[string]types.Fault
}

// refresh checks the rows' interfaces.
func (c *carriers) refresh(now time.Time, pods Pods, rows []*tables.DRAAllocation) error {
	failed, err := pods.FailedLinks(rows)
	before := c.lost
	c.lost = map[attached]time.Time{}
	c.faults = map[string]types.Fault{}
	for _, f := range failed {
		at := attached{f.row.DeviceName, f.row.Attachment.SandboxID}
		since, known := before[at]
		if !known {
			since = now
		}
		c.lost[at] = since
		delay := lacpDelay
		if errors.Is(f.problem, errNoCarrier) {
			delay = carrierLossDelay
		}
		if now.Sub(since) >= delay {
			c.faults[f.row.DeviceName] = types.Fault{Cause: types.CauseNoCarrier, Of: types.OfVF, Message: fmt.Sprintf(
				"its interface %s %v", cmp.Or(f.row.Config.LinkName(), f.row.Attachment.IfName), f.problem)}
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
			if a := row.Attachment; row.InService() && a.IfIndex != 0 && !isShare(row) &&
				m.Examiners[row.Manager] != nil {
				rows = append(rows, row)
			}
		}
		s.err = m.carriers.refresh(time.Now(), m.Pods, rows)
	}
	explained := []types.Cause{types.CauseLinkMissing, types.CauseDriverGone, types.CausePFDown, types.CauseNoCarrier}
	explains := func(f types.Fault) bool { return slices.Contains(explained, f.Cause) }
	for name, fault := range m.carriers.faults {
		if prepared[name] != nil && s.unknown[name] == nil && !slices.ContainsFunc(s.faults[name], explains) {
			s.add(name, fault)
		}
	}
}
