// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package conformance tests which features work on one network device. For each feature, it takes the device through
// the life of a claim and checks two rules: a prepared device passes a frame, and release restores the device exactly.
//
// The same suite runs on real devices, through [Host], and on the models of package cardmodel.
package conformance

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// cleanupTimeout limits the release of a device, which runs even if the caller's context has ended.
const cleanupTimeout = time.Minute

// Manager is the part of a [device.Manager] that watches prepared devices.
type Manager interface {
	Check(ctx context.Context, devices []types.Prepared) []error
	Examine(ctx context.Context, devices []types.Prepared, fresh bool) ([][]types.Fault, []error)
}

// Node is the machine that has the device.
type Node interface {
	// Attach moves a prepared device into a network namespace that stands for a pod.
	Attach(ctx context.Context, d device.Device, cfg types.DeviceConfig) error
	// Detach returns a device to the host and restores its interface. It is idempotent.
	Detach(ctx context.Context, d device.Device) error
	// Send sends a frame from an attached device to its attached peer, which may be nil. It returns [ErrCannotSend]
	// if it has no way to try.
	Send(ctx context.Context, from device.Device, cfg types.DeviceConfig, peer device.Device) error
	// Overhears adds a MAC filter for an unused address to an attached device, as a pod with NET_RAW can, and reports
	// whether the peer's frames for that address then arrive.
	Overhears(ctx context.Context, d, peer device.Device) (bool, error)
	// State returns everything about a device on the host that a claim must restore, by property.
	State(ctx context.Context, d device.Device) (map[string]string, error)
}

// ErrCannotSend means that a [Node] cannot test traffic, for example without a peer or without an interface.
var ErrCannotSend = errors.New("traffic cannot be tested")

// Suite tests one device. The caller ensures that no claim gets the device or its peer in the meantime.
type Suite struct {
	Node    Node
	Manager Manager
	// Device is the unprepared device, as its manager published it.
	Device device.Device
	// Peer is another unprepared VF of the same PF, which receives the test frames. It may be nil.
	Peer device.Device
	// VLAN is the VLAN ID for the features that need one. The switch receives test frames both in this VLAN and
	// untagged.
	VLAN int
	// Journal, if not nil, stores each device's snapshot before the device changes. The suite calls forget after it has
	// released the device.
	Journal func(snapshot device.Device, cfg types.DeviceConfig) (forget func() error, err error)
	// NoRebind refuses the feature that rebinds the driver, because the administrator has forbidden that.
	NoRebind bool
	// BeginRebind, if not nil, stores the device in the form that is valid after a driver rebind, before the rebind
	// begins.
	BeginRebind func(ctx context.Context, next device.Device) error
}

// Run tests the features in the order of [Features]. It stops early if the context ends or a device is not restored.
func (s Suite) Run(ctx context.Context) []checkreport.Result {
	var results []checkreport.Result
	for _, f := range features(s.VLAN) {
		if ctx.Err() != nil {
			break
		}
		r := s.test(ctx, f)
		results = append(results, r)
		if !r.Restored {
			break
		}
	}
	return results
}

func (s Suite) test(ctx context.Context, f feature) checkreport.Result {
	r := checkreport.Result{Feature: f.name, Outcome: checkreport.Works, Restored: true}
	err := s.claim(ctx, s.Device, f, &r, &r.Timings, func(d device.Device) error {
		send := func(peer device.Device) error {
			err := s.Node.Send(ctx, d, f.config, peer)
			r.FramePassed = err == nil
			if errors.Is(err, ErrCannotSend) {
				return nil
			}
			if err == nil && f.config.KeepsMAC {
				return s.checkMACFilter(ctx, d, peer)
			}
			return err
		}
		var err error
		if s.Peer == nil {
			err = send(nil)
		} else if err = s.claim(ctx, s.Peer, f.forPeer(), &r, &checkreport.Timings{}, send); errors.As(err, &refusal{}) {
			err = fmt.Errorf("the peer was refused: %v", err)
		}
		return errors.Join(err, s.checkHealth(ctx, d, f.config))
	})
	if err != nil {
		r.Outcome = checkreport.Failed
		r.Reason = err.Error()
		if r.Restored && errors.As(err, &refusal{}) && ctx.Err() == nil {
			r.Outcome = checkreport.Refused
		}
	}
	return r
}

// overhearer is a device that knows whether its pod can get other hosts' frames, and then returns the cause.
type overhearer interface {
	Overhears(types.DeviceConfig) string
}

// checkMACFilter returns an error if a device gets the frames for another address, although its claim would not say so.
func (s Suite) checkMACFilter(ctx context.Context, d, peer device.Device) error {
	heard, err := s.Node.Overhears(ctx, d, peer)
	if heard {
		return errors.New("the device has received a frame for another MAC address")
	}
	return err
}

// refusal is an error from before a device was prepared.
type refusal struct{ error }

// claim prepares and attaches a device, calls use, and then releases the device and compares its state.
func (s Suite) claim(
	ctx context.Context, free device.Device, f feature, r *checkreport.Result, t *checkreport.Timings, use func(device.Device) error,
) (err error) {
	if err := free.Validate(f.config); err != nil {
		return refusal{err}
	}
	if f.rebind && s.NoRebind {
		return refusal{errors.New("driver rebinds are disabled on this node")}
	}
	if info := free.Info(); f.rebind && (!info.Rebindable || free.Link().IsZero()) {
		return refusal{fmt.Errorf("%s has no interface that a driver rebind would recreate", info.Name)}
	}
	if f.config.KeepsMAC && free.Info().VF.PFName == "" {
		return refusal{fmt.Errorf("%s is not a VF", free.Info().Name)}
	}
	before, err := s.Node.State(ctx, free)
	if err != nil {
		return fmt.Errorf("read the state of %s: %w", free.Info().Name, err)
	}
	start := time.Now()
	found, err := free.Remember(ctx, f.config)
	if err != nil {
		return refusal{err}
	}
	if o, ok := found.(overhearer); ok && f.config.KeepsMAC && o.Overhears(f.config) != "" {
		return refusal{errors.New(o.Overhears(f.config))}
	}
	d := device.From(found)
	forget := func() error { return nil }
	if s.Journal != nil {
		forget, err = s.Journal(d, f.config)
		if err != nil {
			return fmt.Errorf("write the journal: %w", err)
		}
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		cleanupErr := s.release(ctx, d, f, t)
		if cleanupErr == nil {
			cleanupErr = errors.Join(forget(), s.compare(ctx, free, before))
		}
		r.Restored = r.Restored && cleanupErr == nil
		err = errors.Join(err, cleanupErr)
	}()
	prepared, err := d.Setup(ctx, f.config)
	t.Prepare = time.Since(start)
	if err != nil {
		return refusal{err}
	}
	d = device.From(prepared)
	if _, err := device.ExposureOf(d, f.config); err != nil {
		return err
	}
	if err := timed(&t.Attach, func() error { return s.Node.Attach(ctx, d, f.config) }); err != nil {
		return err
	}
	return use(d)
}

func (s Suite) release(ctx context.Context, d device.Device, f feature, t *checkreport.Timings) error {
	detach := func(d device.Device) error { return s.Node.Detach(ctx, d) }
	if err := timed(&t.Detach, func() error { return detach(d) }); err != nil {
		return err
	}
	return timed(&t.Release, func() error {
		if f.rebind {
			opts := device.RebindOptions{Releasing: &f.config}
			opts.Checkpoint = func(next device.Device) error {
				d = next
				if s.BeginRebind == nil {
					return nil
				}
				return s.BeginRebind(ctx, next)
			}
			err := d.Rebind(ctx, opts)
			if err = errors.Join(err, detach(d)); err != nil {
				return err
			}
		}
		return device.Free(ctx, d, f.config, detach)
	})
}

// checkHealth returns an error if the agent would repair or taint the prepared device.
func (s Suite) checkHealth(ctx context.Context, d device.Device, cfg types.DeviceConfig) error {
	prepared := []types.Prepared{{Device: d, Config: cfg}}
	faults, errs := s.Manager.Examine(ctx, prepared, true)
	for _, fault := range faults[0] {
		errs = append(errs, fmt.Errorf("the device is unhealthy (%s): %s", fault.Cause, fault.Message))
	}
	return errors.Join(append(errs, s.Manager.Check(ctx, prepared)...)...)
}

// compare returns an error that lists how the device's state differs from before.
func (s Suite) compare(ctx context.Context, d device.Device, before map[string]string) error {
	after, err := s.Node.State(ctx, d)
	if err != nil {
		return fmt.Errorf("read the state of %s: %w", d.IfName(), err)
	}
	all := maps.Clone(before)
	maps.Copy(all, after)
	var changes []string
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if before[key] != after[key] {
			changes = append(changes, fmt.Sprintf("%s was %q and is %q", key, before[key], after[key]))
		}
	}
	if len(changes) > 0 {
		return fmt.Errorf("%s is not restored: %s", d.IfName(), strings.Join(changes, "; "))
	}
	return nil
}

func timed(took *time.Duration, step func() error) error {
	start := time.Now()
	defer func() { *took = time.Since(start) }()
	return step()
}
