// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import "encoding/json"

// State is where a prepared device is in its life. It is not persisted: after a restart, every device begins as
// [StateUnlocated]. An [Event] changes it as follows:
//
//	           EnterPod          ReturnLink
//	Prepared ------------> Held ------------> Returned
//	  |   ^                ^  ^                  |
//	  |   | ChangeLink     |  +------------------+
//	  |   |                |  EnterPod, ChangeLink
//	  |   +---- Tried -----+
//	  |           ^   EnterPod
//	  +-----------+
//	   ReturnLink
//
//	             EnterPod, MissPod
//	Unlocated -----------------------> Held
//	    |
//	    +----------------------------> Returned
//	             ReturnLink
//
//	            BeginRelease
//	any state X ------------> ReleasingX ----> the row is deleted
//	            <------------
//	            CancelRelease
//
// A release has five states, because it skips the work on a link that has returned, and because a Prepare can cancel
// it. The events of the first two diagrams connect those five states in the same way.
//
// A failure is not a state. A step that fails sets [DRAAllocation.Error], and the agent retries it from the same state.
type State uint8

const (
	// StatePrepared means that the device is set up and has never been in its pod.
	StatePrepared State = iota
	// StateTried means that the device has never been in its pod, but its link is back on the host from a failed attach
	// or from the confirmation of its addresses.
	StateTried
	// StateHeld means that the device has entered its pod, or that a restarted agent has missed it there.
	// [DRAAllocation.Attachment] is set while the agent knows that the link is there.
	StateHeld
	// StateReturned means that the device has been in its pod, and its link is back on the host.
	StateReturned
	// StateUnlocated means that a previous run of the agent has prepared the device, and that this run has not looked for
	// it in its pod yet. The device may be in use, so nothing that serves it may be removed or changed. The state lasts
	// while the runtime lists no sandbox of the pod.
	StateUnlocated

	// StateReleasingPrepared is [StatePrepared] once the release has begun.
	StateReleasingPrepared
	// StateReleasingTried is [StateTried] once the release has begun.
	StateReleasingTried
	// StateReleasingHeld is [StateHeld] once the release has begun.
	StateReleasingHeld
	// StateReleasingReturned is [StateReturned] once the release has begun.
	StateReleasingReturned
	// StateReleasingUnlocated is [StateUnlocated] once the release has begun.
	StateReleasingUnlocated
)

// Event is something that the agent does to a prepared device, or learns about it.
type Event uint8

const (
	// EnterPod means that the device is in its pod.
	EnterPod Event = iota
	// MissPod means that the agent has looked for the device in its pod's sandboxes, and that it is not in place there.
	MissPod
	// ReturnLink means that the agent has returned the link to the host network namespace and restored its state.
	ReturnLink
	// ChangeLink means that the agent moves the link, sets the device up or rebinds its driver, so that the link may no
	// longer be as ReturnLink left it.
	ChangeLink
	// BeginRelease means that the device is to be released.
	BeginRelease
	// CancelRelease means that a Prepare keeps a device whose release has not finished.
	CancelRelease
)

// transitions has every change of state. An event that is not listed leaves the state as it is.
var transitions = map[State]map[Event]State{
	StatePrepared: {EnterPod: StateHeld, ReturnLink: StateTried, BeginRelease: StateReleasingPrepared},
	StateTried:    {EnterPod: StateHeld, ChangeLink: StatePrepared, BeginRelease: StateReleasingTried},
	StateHeld:     {ReturnLink: StateReturned, BeginRelease: StateReleasingHeld},
	StateReturned: {EnterPod: StateHeld, ChangeLink: StateHeld, BeginRelease: StateReleasingReturned},
	StateUnlocated: {
		EnterPod: StateHeld, MissPod: StateHeld, ReturnLink: StateReturned, BeginRelease: StateReleasingUnlocated,
	},

	StateReleasingPrepared: {EnterPod: StateReleasingHeld, ReturnLink: StateReleasingTried, CancelRelease: StatePrepared},
	StateReleasingTried:    {EnterPod: StateReleasingHeld, ChangeLink: StateReleasingPrepared, CancelRelease: StateTried},
	StateReleasingHeld:     {ReturnLink: StateReleasingReturned, CancelRelease: StateHeld},
	StateReleasingReturned: {EnterPod: StateReleasingHeld, ChangeLink: StateReleasingHeld, CancelRelease: StateReturned},
	StateReleasingUnlocated: {
		EnterPod: StateReleasingHeld, MissPod: StateReleasingHeld, ReturnLink: StateReleasingReturned,
		CancelRelease: StateUnlocated,
	},
}

// MarshalYAML keeps the number out of the table's dump.
func (s State) MarshalYAML() (any, error) {
	return map[string]bool{
		"held": s.Held(), "returned": s.Returned(), "releasing": s.Releasing(), "unlocated": s.Unlocated(),
	}, nil
}

// After returns the state that follows the event.
func (s State) After(event Event) State {
	if next, changes := transitions[s][event]; changes {
		return next
	}
	return s
}

// Advance changes the row's state. Call it only on a row that is not in the table, such as that of [DRAAllocation.With].
func (a *DRAAllocation) Advance(event Event) { a.State = a.State.After(event) }

// Releasing reports whether the release has begun, even if it has failed. The agent does not move such a device into a
// pod.
func (s State) Releasing() bool { return s >= StateReleasingPrepared }

// Held reports whether the device has been in its pod, or may have been. The pod then keeps the device for as long as
// the claim is reserved for it.
func (s State) Held() bool {
	return s == StateHeld || s == StateReturned || s == StateReleasingHeld || s == StateReleasingReturned || s.Unlocated()
}

// Unlocated reports whether the device is restored, and may be in its pod without the agent having found it there.
func (s State) Unlocated() bool { return s == StateUnlocated || s == StateReleasingUnlocated }

// Returned reports whether the link is on the host as [ReturnLink] left it, so that the release can skip that work.
func (s State) Returned() bool {
	return s == StateTried || s == StateReturned || s == StateReleasingTried || s == StateReleasingReturned
}

// InService reports whether the link is in the pod's own network namespace and is to stay there.
func (a *DRAAllocation) InService() bool {
	return a.Attachment != nil && !a.Attachment.Moved && !a.State.Releasing()
}

// Leaving reports whether the device has left its pod or is being released, and nothing has failed.
func (a *DRAAllocation) Leaving() bool {
	return a.Error == "" && (a.State.Releasing() || a.State.Held() && a.Attachment == nil)
}

// WaitsOnHost reports whether a detach or a failed attach has left the device on the host, where it waits for its
// pod's next sandbox.
func (a *DRAAllocation) WaitsOnHost() bool {
	return !a.State.Releasing() && (a.State.Returned() || a.Attachment == nil && a.Error != "")
}

// NeedsSetup reports whether a Prepare must set the device up again, because its release or its attach has failed.
func (a *DRAAllocation) NeedsSetup() bool {
	return a.Attachment == nil && (a.Error != "" || a.State.Releasing())
}

// Summaries lists the results of [DRAAllocation.Summary].
var Summaries = []string{"Attached", "Failed", "Moved", "Prepared", "Releasing"}

// Summary is the word that users see as the device's state: Prepared, Attached, Moved (by the pod, into a network
// namespace of its own), Releasing or Failed.
func (a *DRAAllocation) Summary() string {
	switch {
	case a.Error != "":
		return "Failed"
	case a.State.Releasing():
		return "Releasing"
	case a.InService():
		return "Attached"
	case a.Attachment != nil:
		return "Moved"
	default:
		return "Prepared"
	}
}

// MarshalJSON shows the state as the properties that readers of cilium-dbg's output look for.
func (a *DRAAllocation) MarshalJSON() ([]byte, error) {
	type fields DRAAllocation // has no MarshalJSON
	return json.Marshal(struct {
		*fields
		Held, Returned, Releasing, Unlocated bool `json:",omitempty"`
	}{(*fields)(a), a.State.Held(), a.State.Returned(), a.State.Releasing(), a.State.Unlocated()})
}
