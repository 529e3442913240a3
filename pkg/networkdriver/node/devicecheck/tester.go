// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package devicecheck runs the conformance suite on a free device of a running agent.
//
// A check acts like a claim that does not exist in the API. It holds its devices in admission, so that no real claim
// gets them, and it writes uncommitted journal entries. If the agent crashes, its next run therefore releases the
// devices like those of any deleted claim.
package devicecheck

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/cilium/statedb"
	"k8s.io/apimachinery/pkg/util/uuid"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/conformance"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// turnTimeout is how long a check waits for the previous one to end.
	turnTimeout = time.Second
	// ownerNamespace and ownerName stand for the claim and the pod in the journal and in messages. The UID is random, so
	// a real claim of that name is never mistaken for the check.
	ownerNamespace, ownerName = "kube-system", "cilium-dbg-check"
)

// OpenedNode is the [conformance.Node] of one check.
type OpenedNode interface {
	conformance.Node
	Close() error
}

// Params are the dependencies of a [Tester].
type Params struct {
	Logger    *slog.Logger
	DB        *statedb.DB
	Devices   statedb.Table[*tables.DRADevice]
	Faults    statedb.Table[*tables.DeviceHealth]
	Managers  []device.Manager
	Admission *admission.Checker
	// Executor takes over the devices that a check cannot release.
	Executor *executor.Executor
	Journal  Journal
	// HostIndex is the method of the same name in [executor.Links].
	HostIndex func(context.Context, types.Device) (int, error)
	OpenNode  func() (OpenedNode, error)
	// NoRebind is [conformance.Suite.NoRebind].
	NoRebind bool
	// Unpublish replaces the list of devices that are kept out of ResourceSlices.
	Unpublish func(devices []string)
}

// Tester runs one check at a time.
type Tester struct {
	Params
	work chan func(context.Context)
}

// New returns a Tester. Checks need [Tester.Run].
func New(p Params) *Tester { return &Tester{Params: p, work: make(chan func(context.Context))} }

// Run runs the checks until the context ends. It then interrupts the current check and waits for its clean-up.
func (t *Tester) Run(ctx context.Context) error {
	for {
		select {
		case work := <-t.work:
			work(ctx)
		case <-ctx.Done():
			return nil
		}
	}
}

// Test checks a device. If the context ends, Test restores the device and fails.
func (t *Tester) Test(caller context.Context, r checkreport.DeviceRequest) (report checkreport.DeviceReport, err error) {
	if err := checkreport.CheckVLAN(r.VLAN); err != nil {
		return report, err
	}
	done := make(chan struct{})
	work := func(ctx context.Context) {
		defer close(done)
		ctx, cancel := context.WithTimeout(ctx, checkreport.DeviceTimeout)
		defer cancel()
		defer context.AfterFunc(caller, panics.Guard(cancel))()
		report, err = t.test(ctx, r)
	}
	select {
	case t.work <- work:
		<-done
		return report, err
	case <-time.After(turnTimeout):
		return report, errors.New("another check is running on this node; try again when it has ended")
	}
}

func (t *Tester) test(ctx context.Context, r checkreport.DeviceRequest) (checkreport.DeviceReport, error) {
	report := checkreport.DeviceReport{Device: r.Device}
	owner := tables.ClaimRef{Namespace: ownerNamespace, Name: ownerName, UID: uuid.NewUUID()}
	held, err := t.hold(owner, r.Device)
	if err != nil {
		return report, err
	}
	defer held.Done()
	entries := &entries{Params: t.Params, owner: owner, pool: held.Pool, rows: map[string]*tables.DRAAllocation{}}
	suite := conformance.Suite{
		Device: device.From(held.Dev), VLAN: r.VLAN, NoRebind: t.NoRebind,
		Journal: entries.save, BeginRebind: entries.beginRebind,
		Manager: t.Managers[slices.IndexFunc(t.Managers, func(m device.Manager) bool { return m.Type() == held.Manager })],
	}
	report.Driver = suite.Device.Info().PCI.Driver
	names := []string{held.Name}
	if peer, found := t.holdPeer(owner, held); found {
		defer peer.Done()
		suite.Peer = device.From(peer.Dev)
		report.Peer = peer.Name
		names = append(names, peer.Name)
	}
	node, err := t.OpenNode()
	if err != nil {
		return report, err
	}
	suite.Node = node

	t.Logger.Info("Devices are out of service for a check", "devices", names)
	t.Unpublish(names)
	defer t.Unpublish(nil)
	report.Results = suite.Run(ctx)
	err = errors.Join(node.Close(), entries.releaseInBackground(context.WithoutCancel(ctx)))
	t.Logger.Info("The check has ended", "devices", names, "failed", report.Failed(), "restored", report.Restored())
	if err == nil && ctx.Err() != nil && report.Restored() {
		err = fmt.Errorf("the check was interrupted, and the device is restored: %w", ctx.Err())
	}
	return report, err
}

// hold holds a device that the suite can test.
func (t *Tester) hold(owner tables.ClaimRef, name string) (admission.Held, error) {
	held, err := t.Admission.Hold(owner, name)
	if err != nil {
		return held, err
	}
	if info := device.InfoOf(held.Dev); !device.IsHardware(info.Traits) {
		err = problem.Errorf("device %s is %s", name, info.Noun).Fix("choose a VF or a physical NIC")
	} else if health, _, found := t.Faults.Get(t.DB.ReadTxn(), tables.HealthByDevice(name)); found {
		err = fmt.Errorf("device %s is unhealthy, so every feature would fail: %s", name, health.Message())
	}
	if err != nil {
		held.Done()
	}
	return held, err
}

// holdPeer holds a free VF that can receive the device's frames. It starts with the VF that the scheduler would
// allocate last.
func (t *Tester) holdPeer(owner tables.ClaimRef, of admission.Held) (peer admission.Held, found bool) {
	pf := device.InfoOf(of.Dev).VF.PFName
	for _, row := range slices.Backward(statedb.Collect(t.Devices.All(t.DB.ReadTxn()))) {
		info := device.InfoOf(row.Dev)
		if pf == "" || info.VF.PFName != pf || row.Name == of.Name || row.Dev.Link().IsZero() {
			continue
		}
		peer, err := t.hold(owner, row.Name)
		if err != nil {
			continue
		}
		if peer.Pool == of.Pool {
			return peer, true
		}
		peer.Done()
	}
	return admission.Held{}, false
}
