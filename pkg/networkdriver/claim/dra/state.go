// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"errors"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/dynamic-resource-allocation/resourceslice"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
)

// State is the driver's state with kubelet and the API server. Readers share it and must not modify it.
type State struct {
	// Registered is true while kubelet knows the driver and its sockets are in place.
	Registered bool
	// Attempts counts the registration attempts since the last successful one.
	Attempts int
	// RegistrationError is why the last attempt failed or the registration was lost; nil while registered.
	RegistrationError error
	// GaveUp is true after all configured attempts have failed, until the driver is registered.
	GaveUp bool

	// Features is the zero value until the API server has been probed.
	Features Features
	// Publication describes the desired ResourceSlices. It is nil before the first publication.
	Publication *Publication
	// Syncs counts how often a pool's ResourceSlices were found or made up to date on the API server.
	Syncs uint64
	// PublicationProblem is why the actual ResourceSlices differ from the desired ones, or nil.
	PublicationProblem *PublicationProblem
}

// Features lists the optional device fields that the API server stores.
type Features struct {
	// Sharing depends on the feature gate DRAConsumableCapacity, and Taints on DRADeviceTaints.
	Sharing, Taints bool
}

// Publication describes a set of ResourceSlices.
type Publication struct {
	// Pools maps the configured name of each published pool to its number of devices.
	Pools map[string]int
	// Free maps each published pool to the number of its devices that can still be prepared.
	Free map[string]int
	// PFs maps each pool to the PFs of its devices, including unusable devices. A PF whose devices have all disappeared
	// stays listed until the pools are reconfigured, because its port is still connected.
	PFs map[string][]string
	// Conflicts lists the devices that match more than one pool.
	Conflicts []pools.Conflict
	// Omissions lists the pools and attributes that ResourceSlices cannot express.
	Omissions []pools.Omission
}

// The reasons of a [PublicationProblem].
const (
	// ReasonForbidden means that an RBAC permission is missing. The message names the verb and the resource.
	ReasonForbidden = "Forbidden"
	// ReasonInvalid means that the API server or a webhook rejected a slice.
	ReasonInvalid = "Invalid"
	// ReasonFieldsDropped means that the API server dropped a field because a feature gate is off.
	ReasonFieldsDropped = "FieldsDropped"
	// ReasonFailed is any other error.
	ReasonFailed = "Failed"
)

// PublicationProblem explains why ResourceSlices are out of date. The driver retries with back-off.
type PublicationProblem struct {
	// Reason is one of the Reason constants.
	Reason string
	// Message is the error's text.
	Message string
}

// problemOf classifies a publication error. It returns nil for a nil error.
func problemOf(err error) *PublicationProblem {
	if err == nil {
		return nil
	}
	reason := ReasonFailed
	var dropped *resourceslice.DroppedFieldsError
	switch {
	case errors.As(err, &dropped):
		reason = ReasonFieldsDropped
	case apierrors.IsForbidden(err), apierrors.IsUnauthorized(err):
		reason = ReasonForbidden
	case apierrors.IsInvalid(err), apierrors.IsBadRequest(err), apierrors.IsRequestEntityTooLargeError(err):
		reason = ReasonInvalid
	}
	return &PublicationProblem{Reason: reason, Message: err.Error()}
}

// tracker holds the [State] and wakes its watchers. The zero value is ready to use.
type tracker struct {
	mu    sync.Mutex // serializes updates
	state concurrency.Watchable[State]
}

func (t *tracker) get() (State, <-chan struct{}) { return t.state.Get() }

func (t *tracker) update(change func(*State)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	state, _ := t.state.Get()
	change(&state)
	t.state.Set(state)
}

// setProblem sets the publication problem, which may be nil, and reports whether it changed.
func (t *tracker) setProblem(p *PublicationProblem) bool {
	state, _ := t.get()
	if old := state.PublicationProblem; (p == nil) == (old == nil) && (p == nil || *p == *old) {
		return false
	}
	t.update(func(s *State) { s.PublicationProblem = p })
	return true
}
