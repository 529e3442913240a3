// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

// This file runs the address steps before the pod has a sandbox, so that its attach need not wait for the network.
//
// A confirmation begins under its claim's lock, and then has the claim's devices to itself without the lock. It ends
// with a [confirmResult] for each device, and stores that in the table for a later attach. Executor.Lock waits for a
// running confirmation. An attach that finds one running first lets the runtime continue, then waits, and stores the
// results in the rows that it has already read.
//
// For example, a macvlan device is on a network with DHCP and with duplicate detection before the start:
//
//  1. During Prepare, the confirmation moves the link into a temporary network namespace, and gets the lease
//     192.168.1.50/24 there.
//  2. ConfirmAddresses returns, so kubelet can have the sandbox created. Meanwhile, the confirmation probes the
//     address.
//  3. No other host answers. The link returns to the host network namespace, and the result is valid for at most four
//     minutes.
//  4. An attach within that time applies the lease, and neither asks the server nor probes again.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// returnTime is the part of a caller's time that is kept for returning the devices and for the answer.
	returnTime = 5 * time.Second
	// confirmedTime is how long an attach relies on a confirmation. Kubelet waits as long for a sandbox.
	confirmedTime = 4 * time.Minute
	// forwardingTime is how long a bridge port may take to forward, unless spanning tree holds it back.
	forwardingTime = time.Second
)

// confirmResult is all that a confirmation has changed about one device.
type confirmResult struct {
	// row identifies the device.
	row *tables.DRAAllocation
	// device is the prepared device, which may have been set up again.
	device types.Device
	// network has the lease and the addresses that the steps have chosen.
	network *types.Network
	state   tables.State
	// validUntil is zero unless all steps have succeeded.
	validUntil time.Time
}

// storeIn is the only way by which a result reaches a row, whether that of the table or that of an attach.
func (c confirmResult) storeIn(row *tables.DRAAllocation) {
	row.PreparedDevice = c.device
	row.Config.Joined = c.network
	row.State = c.state
	row.Progress.ConfirmedUntil = c.validUntil
}

// ConfirmAddresses gets the leases of a prepared claim and probes its addresses, in a temporary network namespace. It
// returns once the devices have their addresses, and the probes go on while the runtime builds the sandbox. If the pod's
// containers cannot wait in the gate hook, it waits for the probes too.
//
// It fails if a device gets no lease or no router, or if the context ends. The claim then stays prepared, and kubelet
// creates no sandbox, so the pod costs the runtime nothing. After any other failure, the attach runs the steps again and
// reports the cause.
func (e *Executor) ConfirmAddresses(ctx context.Context, claim kubetypes.UID, sandboxesOf SandboxesOf) error {
	if !slices.ContainsFunc(e.rowsOf(claim, nil), e.confirmsAhead) {
		return nil
	}
	held, err := e.Lock(ctx, claim)
	if err != nil {
		return err
	}
	answers := e.beginConfirmation(ctx, held, sandboxesOf)
	held.Unlock()
	for range cap(answers) {
		select {
		case answer := <-answers:
			if err == nil {
				err = answer
			}
		case <-ctx.Done():
			if err != nil {
				return err
			}
			return ctx.Err()
		}
	}
	return err
}

// beginConfirmation returns a channel with room for one answer from each device that it works on.
func (e *Executor) beginConfirmation(ctx context.Context, held *Claim, sandboxesOf SandboxesOf) <-chan error {
	rows := held.Rows()
	if len(rows) == 0 || e.mayHaveSandbox(rows[0].PodUID, sandboxesOf) {
		return nil
	}
	var moves []*move
	for _, row := range rows {
		if e.confirmsAhead(row) {
			moves = append(moves, e.forPod(begin(row)))
		}
	}
	if len(moves) == 0 {
		return nil
	}
	podWaits := e.canWaitForNetwork(rows[0].PodUID)
	limit := MoveTimeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)-returnTime)
	}
	ctx, cancel := e.deps.Clock.WithTimeout(context.WithoutCancel(ctx), limit)
	ctx, running := e.attempts.begin(ctx, podOf(rows[0]), held.uid)
	answers := make(chan error, len(moves))
	go panics.Guard(func() {
		defer cancel()
		defer e.attempts.end(running)
		concurrently(moves, func(m *move) {
			var once sync.Once
			answer := func(err error) { once.Do(func() { answers <- err }) }
			result, err := e.confirm(ctx, m, podWaits, func() { answer(nil) })
			e.attempts.addResult(running, result)
			answer(err)
		})
	})()
	return answers
}

// confirmsAhead reports whether the device needs an answer from the network, and is worth two more moves for it.
func (e *Executor) confirmsAhead(row *tables.DRAAllocation) bool {
	kind := devicekind.Of(row.Manager)
	switch {
	case !e.waitsForNetwork(row), row.Attachment != nil, row.State.Releasing(), row.Config.AllocateOnly:
		return false
	case kind.OwnsPort, row.Config.Bond != nil:
		// A physical NIC would lose its link, and a bond its LACP partner.
		return false
	case row.Config.BringsAddresses() && !row.Config.UsesDHCP():
		// Only the probe keeps two pods from bringing the same address, so it must directly precede the address's use.
		return false
	case kind.IsHardware:
		// A card resets a VF for each move and each change of its VLAN, which takes longer than the probe. A VF goes
		// ahead only if its pod would otherwise get a sandbox without an address, or fail its first start.
		return len(sourcesAmong(e.addressSteps(row))) > 0 || !e.canWaitForNetwork(row.PodUID)
	}
	return true
}

func (e *Executor) isConfirmed(row *tables.DRAAllocation) bool {
	return e.deps.Clock.Now().Before(row.Progress.ConfirmedUntil)
}

func (e *Executor) mayHaveSandbox(pod kubetypes.UID, sandboxesOf SandboxesOf) bool {
	sandboxes, err := sandboxesOf(pod)
	return err != nil || slices.ContainsFunc(sandboxes, e.Alive)
}

// confirm runs the steps of one device, and returns the result that it has stored in the table. It calls letGo, perhaps
// several times, once the pod may get its sandbox. It also returns an error if the pod must not.
func (e *Executor) confirm(ctx context.Context, m *move, podWaits bool, letGo func()) (confirmResult, error) {
	steps := e.addressSteps(m.now)
	lacksAddress := len(sourcesAmong(steps)) > 0
	addressed := func() {
		lacksAddress = false
		if podWaits {
			letGo()
		}
	}
	if !lacksAddress {
		addressed()
	}
	var validUntil time.Time
	var stepErr error
	err := e.outsidePod(ctx, m, func() {
		if !e.canConfirm(ctx, m.now, lacksAddress) {
			return
		}
		validUntil, stepErr = e.runAhead(ctx, m, steps, addressed)
		if stepErr == nil {
			letGo()
		}
	})
	if err != nil {
		e.log.Info("Cannot confirm a device's addresses before the pod has a sandbox",
			"device", m.row.DeviceName, "pod", m.row.Pod(), "error", err)
	}
	if m.err == nil {
		m.err = stepErr
	}
	result := confirmResult{
		row: m.row, device: m.now.PreparedDevice, network: m.now.Config.Joined, state: m.now.State,
		validUntil: validUntil,
	}
	e.editOrLog(m.row, func(r *tables.DRAAllocation) {
		result.storeIn(r)
		setError(r, m.err)
		r.PodFault = isPodFault(m.err)
	})
	if lacksAddress {
		return result, firstError([]*move{m})
	}
	return result, nil
}

// runAhead runs the steps in a temporary network namespace, and returns until when the attach can rely on them. It
// calls addressed once no source is left to run. The table shows its progress at once, because an attach may begin
// before the device is back, and must know whether it has to wait for the network.
func (e *Executor) runAhead(ctx context.Context, m *move, steps []AddressStep, addressed func()) (time.Time, error) {
	save := func(network *types.Network) error {
		next := m.now.With(func(r *tables.DRAAllocation) { r.Config.Joined = network })
		if err := e.deps.Journal.Save(next, true); err != nil {
			return err
		}
		m.now = next
		e.editOrLog(m.row, func(r *tables.DRAAllocation) { r.Config.Joined = network })
		return nil
	}
	for n, step := range steps {
		if err := step.Run(ctx, m.now, save); err != nil {
			e.abandon(ctx, m, sourcesAmong(steps))
			return time.Time{}, addressStepError{err}
		}
		if len(sourcesAmong(steps[n+1:])) == 0 {
			addressed()
		}
	}
	limits := []time.Time{e.deps.Clock.Now().Add(confirmedTime)}
	for _, source := range sourcesAmong(steps) {
		limits = append(limits, source.ValidUntil(m.now))
	}
	validUntil := slices.MinFunc(limits, time.Time.Compare)
	e.editOrLog(m.row, func(r *tables.DRAAllocation) {
		setError(r, nil)
		r.Progress.ConfirmedUntil = validUntil
	})
	return validUntil, nil
}

func (e *Executor) abandon(ctx context.Context, m *move, sources []AddressSource) {
	for _, source := range sources {
		network, err := source.Abandon(context.WithoutCancel(ctx), m.now)
		if err != nil {
			e.log.Info("Cannot release an address that no pod has used; it will expire",
				"device", m.row.DeviceName, "pod", m.row.Pod(), "error", err)
		}
		m.now = m.now.With(func(r *tables.DRAAllocation) { r.Config.Joined = network })
	}
}

// canConfirm reports whether the steps can tell anything about the network. Behind spanning tree, the attach would wait
// for the forward delay again. Without a carrier, a probe finds nobody, but a source's answer proves that it has come.
func (e *Executor) canConfirm(ctx context.Context, row *tables.DRAAllocation, hasSource bool) bool {
	ctx, cancel := e.deps.Clock.WithTimeout(ctx, forwardingTime)
	defer cancel()
	err := e.deps.Leases.AwaitCarrier(ctx, row.Attachment)
	return !packet.IsNotReady(err) || (errors.Is(err, packet.ErrNoCarrier) && hasSource)
}

// awaitConfirmations waits for the confirmations that were running when the moves began, and stores their results in
// the moves. The end of the context cancels them.
func awaitConfirmations(ctx context.Context, running []*attempt, moves []*move) {
	if len(running) == 0 {
		return
	}
	defer context.AfterFunc(ctx, panics.Guard(func() { cancelAll(running) }))()
	for _, a := range running {
		<-a.done
		for _, result := range a.results {
			if m := moveOf(result.row, moves); m != nil {
				result.storeIn(m.now)
			}
		}
	}
}

// EndConfirmations cancels what [Executor.ConfirmAddresses] has left running, and waits until the devices are back.
func (e *Executor) EndConfirmations() {
	running := e.attempts.find(func(a *attempt) bool { return a.confirms != "" })
	cancelAll(running)
	for _, a := range running {
		<-a.done
	}
}

// outsidePod calls use while a device from the host is in a temporary network namespace, because the host must not
// receive the frames of a tenant's VLAN. It returns an error if the device did not get there, and sets m.err if the
// device did not return. The kernel then returns it when it deletes the namespace.
func (e *Executor) outsidePod(ctx context.Context, m *move, use func()) error {
	// Some sysctls change the whole namespace, and the claims of one network can have different ones.
	settings := m.now.Config.LinkSettings()
	purpose := fmt.Sprint(m.now.Config.Network, settings.SysctlIPv4, settings.SysctlIPv6)
	return e.deps.Interfaces.InTemporaryNetNS(purpose, func(netns string) error {
		e.verifyBeforeMove(ctx, []*move{m})
		if m.err == nil {
			e.moveIn(ctx, m, types.Sandbox{NetNS: netns})
		}
		if m.err != nil {
			// The attach makes the same move and reports its own failure, so the row does not get this one.
			err := m.err
			m.err = nil
			return err
		}
		use()
		ctx, cancel := e.deps.Clock.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		e.leaveVLAN(ctx, netns, m.now)
		m.err = e.detachLink(ctx, netns, m.now)
		m.recordReturn()
		if m.err != nil {
			m.now.Advance(tables.ChangeLink)
		}
		return nil
	})
}
