// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package conformance tests which features work on one network device. For each feature, it takes the device through
// the life of a claim and checks two rules: a prepared device passes frames, and the release restores the device. It
// judges a card only once that has had the time to answer.
//
// The same suite, with the same [Host], runs on real devices and on the models of package cardmodel.
package conformance

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// cleanupTimeout limits the release of a device, which runs even if the caller's context has ended.
	cleanupTimeout = 2 * time.Minute
	// linkTimeout is how long a link may take to train, or a switch to forward with spanning tree.
	linkTimeout = 45 * time.Second
	// pollInterval separates the looks at a card that is not ready.
	pollInterval = 250 * time.Millisecond
)

// Manager is the part of a [device.Manager] that watches prepared devices.
type Manager interface {
	Check(ctx context.Context, devices []types.Prepared) []error
	Examine(ctx context.Context, devices []types.Prepared, fresh bool) ([][]types.Fault, []error)
}

// Node is the machine that has the device.
type Node interface {
	// Attach moves a prepared device into a network namespace that stands for a pod.
	Attach(ctx context.Context, d device.Extended, cfg types.DeviceConfig) error
	// Detach returns a device to the host and restores its interface. It is idempotent.
	Detach(ctx context.Context, d device.Extended) error
	// Send waits for the carriers of two attached devices, and sends frames in both directions until they arrive. It
	// returns [ErrCannotSend] if it has no way to try, and so do the next two methods.
	Send(ctx context.Context, d, peer device.Extended) error
	// Hears reports whether a device gets frames from its peer, within a time that suits frames that must not arrive.
	Hears(ctx context.Context, d, peer device.Extended) (bool, error)
	// Overhears is Hears for the frames to an unused address, for which the device adds a MAC filter as a pod with
	// NET_RAW can.
	Overhears(ctx context.Context, d, peer device.Extended) (bool, error)
	// State reads a device on the host.
	State(ctx context.Context, d device.Extended) (State, error)
}

// ErrCannotSend means that a [Node] cannot test traffic, for example without an interface.
var ErrCannotSend = errors.New("traffic cannot be tested")

// Suite tests one device. The caller ensures that no claim gets the device or its peer in the meantime.
type Suite struct {
	Node    Node
	Manager Manager
	// Device is the unprepared device, as its manager published it.
	Device device.Extended
	// Peer is another unprepared VF of the same PF, which receives the test frames. It may be nil.
	Peer device.Extended
	// VLAN is the VLAN ID for the features that need one. The switch receives test frames both in this VLAN and
	// untagged.
	VLAN int
	// Journal, if not nil, stores each device's snapshot before the device changes. The suite calls forget after it has
	// released the device.
	Journal func(snapshot device.Extended, cfg types.DeviceConfig) (forget func() error, err error)
	// NoRebind refuses the feature that rebinds the driver, because the administrator has forbidden that.
	NoRebind bool
	// BeginRebind, if not nil, stores the device in the form that is valid after a driver rebind, before the rebind
	// begins.
	BeginRebind func(ctx context.Context, next device.Extended) error
}

// Run tests each feature. It stops early if the context ends or a device is not restored.
func (s Suite) Run(ctx context.Context) []checkreport.Result {
	var results []checkreport.Result
	lacksVLANs := false
	for _, f := range features(s.VLAN) {
		if ctx.Err() != nil {
			break
		}
		if f.name == defaultFeature && lacksVLANs {
			f = defaultPod(0)
		}
		r := s.test(ctx, f)
		results = append(results, r)
		if !r.Restored {
			break
		}
		if f.name == vlanFeature {
			lacksVLANs = r.Outcome == checkreport.Refused
		}
	}
	return results
}

func (s Suite) test(ctx context.Context, f feature) checkreport.Result {
	r := checkreport.Result{Feature: f.name, Outcome: checkreport.Works, Restored: true}
	if err := s.checkApplies(f); err != nil {
		r.Outcome = checkreport.Refused
		r.Reason = err.Error()
		return r
	}
	err := s.claim(ctx, s.Device, f, &r, &r.Timings, func(d device.Extended) error {
		return errors.Join(s.testFrames(ctx, d, f, &r), s.checkHealth(ctx, d, f.config))
	})
	if err == nil {
		return r
	}
	r.Outcome = checkreport.Failed
	r.Reason = err.Error()
	r.Proved = false
	// A card that refuses a default pod serves no pod.
	if _, isRefusal := errors.AsType[refusal](err); isRefusal && f.name != defaultFeature && r.Restored {
		r.Outcome = checkreport.Refused
	}
	return r
}

// checkApplies returns why the agent would not even try the feature on the device.
func (s Suite) checkApplies(f feature) error {
	if err := s.Device.Validate(f.config); err != nil {
		return err
	}
	switch info := s.Device.Info(); {
	case f.rebind && s.NoRebind:
		return errors.New("driver rebinds are disabled on this node")
	case f.rebind && (!info.Rebindable || s.Device.Link().IsZero()):
		return fmt.Errorf("%s has no interface that a driver rebind would recreate", info.Name)
	case f.name == macFilterFeature && info.VF.PFName == "":
		return fmt.Errorf("%s is not a VF", info.Name)
	}
	return nil
}

// testFrames tests the traffic of an attached device, if that is possible, and notes in r what the frames have shown.
func (s Suite) testFrames(ctx context.Context, d device.Extended, f feature, r *checkreport.Result) error {
	if s.Peer == nil {
		return nil
	}
	withPeer := func(its feature, use func(peer device.Extended) error) error {
		err := s.claim(ctx, s.Peer, its, r, &checkreport.Timings{}, use)
		if _, isRefusal := errors.AsType[refusal](err); isRefusal {
			return fmt.Errorf("the peer was refused: %v", err) // not wrapped, because the device was not refused
		}
		return err
	}
	err := withPeer(f.forPeer(), func(peer device.Extended) error {
		err := s.Node.Send(ctx, d, peer)
		if err != nil {
			return unlessUntestable(err)
		}
		r.FramePassed = true
		r.Proved = f.isProvable
		if !f.config.KeepsMAC || whyOverhears(d, f.config) != "" {
			return nil
		}
		heard, err := s.Node.Overhears(ctx, d, peer)
		if heard {
			return errors.New("the device has received a frame for another MAC address")
		}
		if err != nil && f.name == macFilterFeature {
			r.Proved = false
		}
		return unlessUntestable(err)
	})
	if err != nil || !r.Proved || f.config.VLAN() == 0 {
		return err
	}
	// Two VFs would also reach each other on a card that ignores their VLAN.
	return withPeer(feature{}, func(untagged device.Extended) error {
		heard, err := s.Node.Hears(ctx, d, untagged)
		if heard {
			return fmt.Errorf("the device has received an untagged frame although it is in VLAN %d", f.config.VLAN())
		}
		return err
	})
}

func unlessUntestable(err error) error {
	if errors.Is(err, ErrCannotSend) {
		return nil
	}
	return err
}

// overhearer is a device that knows whether its pod can get other hosts' frames, and then returns the cause.
type overhearer interface {
	Overhears(types.DeviceConfig) string
}

// whyOverhears returns why the claim would say that its pod can get the frames for other addresses, or "".
func whyOverhears(d types.Device, cfg types.DeviceConfig) string {
	if o, ok := d.(overhearer); ok {
		return o.Overhears(cfg)
	}
	return ""
}

// refusal means that a device was not prepared because it lacks a feature.
type refusal struct{ error }

// refusalIfUnsupported returns any other error as it is, because a card that does not answer has refused nothing.
func refusalIfUnsupported(err error) error {
	if problem.IsUnsupported(err) {
		return refusal{err}
	}
	return err
}

// claim prepares and attaches a device, calls use, and then releases the device and compares its state.
func (s Suite) claim(
	ctx context.Context, free device.Extended, f feature, r *checkreport.Result, t *checkreport.Timings,
	use func(device.Extended) error,
) (err error) {
	before, err := s.Node.State(ctx, free)
	if err != nil {
		return fmt.Errorf("read the state of %s: %w", free.Info().Name, err)
	}
	start := time.Now()
	found, err := free.Remember(ctx, f.config)
	if err != nil {
		return refusalIfUnsupported(err)
	}
	if why := whyOverhears(found, f.config); why != "" && f.name == macFilterFeature {
		return refusal{errors.New(why)}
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
			cleanupErr = errors.Join(forget(), s.compare(ctx, free, before, r))
		}
		r.Restored = r.Restored && cleanupErr == nil
		err = errors.Join(err, cleanupErr)
	}()
	prepared, err := d.Setup(ctx, f.config)
	t.Prepare = time.Since(start)
	if err != nil {
		return refusalIfUnsupported(err)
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

func (s Suite) release(ctx context.Context, d device.Extended, f feature, t *checkreport.Timings) error {
	detach := func(d device.Extended) error { return s.Node.Detach(ctx, d) }
	if err := timed(&t.Detach, func() error { return detach(d) }); err != nil {
		return err
	}
	return timed(&t.Release, func() error {
		if f.rebind {
			opts := device.RebindOptions{Releasing: &f.config}
			opts.Checkpoint = func(next device.Extended) error {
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

// checkHealth returns an error if the agent would keep repairing or tainting the prepared device.
func (s Suite) checkHealth(ctx context.Context, d device.Extended, cfg types.DeviceConfig) error {
	// A virtual switch may set a representor up only for a real pod, as the CNI plugin of such a pool does.
	examined := cfg
	examined.AllocateOnly = d.Info().VF.Representor != ""
	return eventually(ctx, linkTimeout, func() error {
		faults, errs := s.Manager.Examine(ctx, []types.Prepared{{Device: d, Config: examined}}, true)
		for _, fault := range faults[0] {
			errs = append(errs, fmt.Errorf("the device is unhealthy (%s): %s", fault.Cause, fault.Message))
		}
		return errors.Join(append(errs, s.Manager.Check(ctx, []types.Prepared{{Device: d, Config: cfg}})...)...)
	})
}

// eventually repeats a check until it passes, the timeout has passed or the context ends. It returns the last result.
func eventually(ctx context.Context, timeout time.Duration, check func() error) error {
	deadline := time.Now().Add(timeout)
	for {
		err := check()
		if err == nil || time.Now().After(deadline) || !concurrency.Sleep(ctx, pollInterval) {
			return err
		}
	}
}

func timed(took *time.Duration, step func() error) error {
	start := time.Now()
	defer func() { *took = time.Since(start) }()
	return step()
}
