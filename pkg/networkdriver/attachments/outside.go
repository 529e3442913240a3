// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package attachments

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/cilium/networkdriver/internal/agent/device/ownership"
	"github.com/cilium/networkdriver/internal/agent/podnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nicowner"
)

// errHostNetwork refuses a pod on the host network: attaching to it would rename and move the node's own interfaces.
var errHostNetwork = errors.New("the pod runs on the host network, where a device cannot be attached; " +
	"remove hostNetwork or the claim from the pod")

// WhyRenew says why the link of the row's device is to be made anew after its pod, empty if it need not be.
type WhyRenew func(context.Context, *tables.DRAAllocation) string

// Outside is the real [World].
type Outside struct {
	*podnet.Mover
	*podnet.Announcer
	// StatusWriter is set before the room is used: it goes by the driver's name, which the node config says.
	StatusWriter
	// Gate, Metadata and ClaimReader go by the driver's name too.
	Gate
	Metadata
	ClaimReader
	Events
	// Addresses go by the journal.
	Addresses
	// Journal is set before the room is used, and Checkers, the device managers that check their devices, too.
	Journal
	Checkers map[types.DeviceManagerType]types.Checker
	// WhyRenew is set before the room is used.
	WhyRenew WhyRenew
	// Owners says which programs of the node have NICs.
	Owners    ownership.NICs
	hostNetNS os.FileInfo
}

var _ World = (*Outside)(nil)

// NewOutside takes the namespace of the process for the host's. It is asked for once, since a thread may be in a pod's
// namespace later on.
func NewOutside(mover *podnet.Mover, announcer *podnet.Announcer, events Events) (*Outside, error) {
	host, err := os.Stat("/proc/thread-self/ns/net")
	if err != nil {
		return nil, fmt.Errorf("look up the host's network namespace: %w", err)
	}
	return &Outside{Mover: mover, Announcer: announcer, Events: events, Owners: ownership.NICs{Dir: nicowner.Default}, hostNetNS: host}, nil
}

// CheckNetNS implements [World].
func (o *Outside) CheckNetNS(path string) error {
	if path == "" {
		return errHostNetwork
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("network namespace %s of the pod is gone", path)
	case err != nil:
		return fmt.Errorf("network namespace of the pod: %w", err)
	case os.SameFile(info, o.hostNetNS):
		return errHostNetwork
	}
	return nil
}

// Validate implements [World].
func (o *Outside) Validate(dev types.Device, config types.DeviceConfig) error {
	if config.AllocateOnly {
		return checkTakeable(dev)
	}
	return dev.Validate(config)
}

// Remember implements [World].
func (o *Outside) Remember(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error) {
	if r, ok := dev.(types.Rememberer); ok {
		return r.Remember(ctx, config)
	}
	return dev, nil
}

// Setup implements [World].
func (o *Outside) Setup(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error) {
	if config.AllocateOnly {
		return dev, o.checkGivenBack(ctx, dev)
	}
	return dev.Setup(ctx, config)
}

// Renew implements [World].
func (o *Outside) Renew(ctx context.Context, row *tables.DRAAllocation, spend func(*tables.DRAAllocation, string) error) (*tables.DRAAllocation, error) {
	dev, ok := row.PreparedDevice.(types.Renewable)
	if !ok || dev.Link().IsZero() {
		return row, nil
	}
	var why string
	if row.Spent == 0 {
		if why = o.WhyRenew(ctx, row); why == "" {
			return row, nil
		}
	}
	if row.Config.AllocateOnly {
		if err := o.takeOver(ctx, dev); err != nil {
			return nil, err
		}
	}
	index, err := o.HostIndex(ctx, dev)
	if err != nil {
		return nil, fmt.Errorf("look for the link on the host: %w", err)
	}
	if row.Spent == 0 {
		if index == 0 {
			return row, nil // what was stacked on it has ended with it
		}
		if dev, err = dev.Spend(ctx); err != nil {
			return nil, err
		}
		row = row.With(func(r *tables.DRAAllocation) { r.PreparedDevice, r.Spent = dev, index })
		if err := spend(row, why); err != nil {
			return nil, err
		}
	}
	if err := dev.Renew(ctx, index != row.Spent); err != nil {
		return nil, err
	}
	return row, o.Detach(ctx, "", dev)
}

// Free implements [World]. A device that had another driver has its link back before.
func (o *Outside) Free(ctx context.Context, dev types.Device, config types.DeviceConfig) error {
	if config.AllocateOnly {
		if err := o.takeOver(ctx, dev); err != nil {
			return err
		}
	}
	if r, ok := dev.(types.Rebindable); ok {
		home, err := r.BindBack(ctx)
		if err == nil && home != dev {
			err = o.Detach(ctx, "", home)
		}
		if err != nil {
			return err
		}
		dev = home
	}
	return dev.Free(ctx, config)
}

// Check implements [World]: each manager is asked once.
func (o *Outside) Check(ctx context.Context, rows []*tables.DRAAllocation) []error {
	errs := make([]error, len(rows))
	for manager, checker := range o.Checkers {
		var devices []types.Prepared
		var places []int
		for i, row := range rows {
			if row.Manager == manager && !row.Config.AllocateOnly {
				devices, places = append(devices, types.Prepared{Device: row.PreparedDevice, Config: row.Config}), append(places, i)
			}
		}
		if len(devices) == 0 {
			continue
		}
		for i, err := range checker.Check(ctx, devices) {
			errs[places[i]] = err
		}
	}
	return errs
}

// Now implements [World].
func (o *Outside) Now() time.Time { return time.Now() }

// WithTimeout implements [World].
func (o *Outside) WithTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, limit)
}
