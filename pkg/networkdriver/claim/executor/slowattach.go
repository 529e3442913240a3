// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"errors"
	"fmt"
	"slices"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// ErrStillAttaching refuses a container that cannot wait in the gate hook for its pod's devices.
var ErrStillAttaching = errors.New("the network driver is still attaching them, and kubelet will retry")

// Caller describes who waits for an attach.
type Caller struct {
	// Exists reports whether the sandbox still exists. It runs when no [Executor.Detach] can be running for the sandbox.
	// It is nil if the runtime waits on the sandbox, which therefore exists.
	Exists func() bool
	// StopWaiting is called once Timeout has passed, and at once if the attach has to wait for the network. The pod's
	// containers can then wait in the gate hook, if they ever can. It is nil if the caller waits until the end.
	StopWaiting func()
	Timeout     time.Duration
}

// EarlyGate lets containers be created during an attach. They wait in the gate hook, where they delay no other pod.
// [cdi.Files] implements it.
type EarlyGate interface {
	// OpenEarly is like [Gate.OpenGate], but no container starts until that method is called too. It fails if the gate
	// hook is not installed.
	OpenEarly(cdi.Gate) error
	// WaitingHook returns the OCI hook that holds a container back until the claim's gate opens.
	WaitingHook(claim kubetypes.UID) *specs.Hook
}

// watchForDelay handles an attach that takes too long for its caller: it opens the gates early, shows the attach in the
// rows, and lets the caller go. A quick attach pays for none of that. Call stop before the gates open or the moves are
// committed. It reports whether a gate may be open.
func (e *Executor) watchForDelay(claims []kubetypes.UID, moves []*move, s types.Sandbox, caller Caller,
) (stop func() bool) {
	var gates []cdi.Gate
	if caller.StopWaiting != nil {
		gates = e.earlyGates(claims, s)
	}
	done := make(chan struct{})
	delayed := func() {
		defer close(done)
		e.markDelayed(gates, moves, s)
		if caller.StopWaiting != nil {
			caller.StopWaiting()
		}
	}
	switch {
	case slices.ContainsFunc(moves, func(m *move) bool { return e.waitsForNetwork(m.row) }):
		delayed()
		return func() bool { return len(gates) > 0 }
	case caller.StopWaiting == nil:
		return func() bool { return false }
	}
	timer := time.AfterFunc(caller.Timeout, panics.Guard(delayed))
	return func() bool {
		if timer.Stop() {
			return false
		}
		<-done
		return len(gates) > 0
	}
}

// earlyGates returns the gates of all of the pod's claims, or nil if its containers must not wait in the gate hook.
// Kubelet counts a hook that gives up as a failed container, so containers wait only for a first attempt. The
// network can take longer than a brief wait. Behind a closed gate, kubelet retries without counting a failure.
func (e *Executor) earlyGates(claims []kubetypes.UID, s types.Sandbox) (gates []cdi.Gate) {
	if !e.deps.Restarts(s.PodUID) {
		return nil
	}
	tried := func(r *tables.DRAAllocation) bool { return r.Attachment != nil || r.Error != "" || r.LostFrom == s.ID }
	// The RDMA variables of a container on a shared parent hold the pod's address.
	needsAddress := func(r *tables.DRAAllocation) bool {
		return r.Config.RDMAEnv && r.Inventoried() != r.DeviceName && e.waitsForNetwork(r)
	}
	if e.deps.HookGivesUp() && slices.ContainsFunc(e.RowsOfPod(s.PodUID), e.waitsForNetwork) {
		return nil
	}
	for _, claim := range claims {
		rows := e.rowsOf(claim, nil)
		gate, err := e.gateOf(claim, rows, inSandbox(s, &types.Attachment{}))
		if err != nil || slices.ContainsFunc(rows, tried) || slices.ContainsFunc(rows, needsAddress) {
			return nil // an error means that some device files exist only after the move
		}
		gates = append(gates, gate)
	}
	return gates
}

// canWaitForNetwork predicts whether [Executor.earlyGates] will let the pod's containers wait for an address step. The
// files and variables for RDMA may be known only after the attach.
func (e *Executor) canWaitForNetwork(pod kubetypes.UID) bool {
	return e.deps.Restarts(pod) && !e.deps.HookGivesUp() &&
		!slices.ContainsFunc(e.RowsOfPod(pod), func(r *tables.DRAAllocation) bool { return r.Config.RDMA || r.Error != "" })
}

func (e *Executor) markDelayed(gates []cdi.Gate, moves []*move, s types.Sandbox) {
	hookWaits := len(gates) > 0
	for _, gate := range gates {
		if err := e.deps.EarlyGate.OpenEarly(gate); err != nil {
			e.log.Info("The pod's containers cannot wait for its devices; kubelet will retry them",
				"pod", s.Pod(), "error", err)
			hookWaits = false
			break
		}
	}
	for _, m := range moves {
		e.editOrLog(m.row, func(r *tables.DRAAllocation) {
			r.Progress.AttachingTo = s.ID
			r.Progress.HookWaits = hookWaits
		})
	}
}

// HoldContainer returns the OCI hooks that a new container with this environment needs, so that it does not start
// before its pod has all devices. CDI has added the hooks of the claims that the container lists. If the container
// cannot wait, the error is that of the last attach, or else [ErrStillAttaching]. HoldContainer does not block.
func (e *Executor) HoldContainer(s types.Sandbox, environment []string) (hooks []*specs.Hook, _ error) {
	rows := e.RowsOfPod(s.PodUID)
	var awaited []*tables.DRAAllocation
	var err error
	for _, row := range rows {
		switch i := podinterface.Containing(row, rows); {
		case i.InPlace(s.ID):
		case i.Admits(s.ID):
			awaited = append(awaited, row)
		case row.Error != "":
			return nil, fmt.Errorf("%s: %s", row.Describe(), problem.Unmark(row.Error))
		default:
			err = ErrStillAttaching
		}
	}
	for _, claim := range claimsOf(awaited) {
		if !slices.Contains(cdi.MarkersIn(environment), cdi.Marker{Claim: claim, Sandbox: s.ID}) {
			hooks = append(hooks, e.deps.EarlyGate.WaitingHook(claim))
		}
	}
	return hooks, err
}
