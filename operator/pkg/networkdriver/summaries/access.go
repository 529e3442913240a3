// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package summaries

import (
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// LastingRefusal is how long refusals must go on to count. An API server that starts refuses everything briefly.
const LastingRefusal = time.Minute

// Refusals times consecutive refusals. The zero value has seen none.
type Refusals struct{ since time.Time }

// Note takes the result of a request. Any other result than a refusal ends the series.
func (r *Refusals) Note(err error) {
	switch {
	case !apierrors.IsForbidden(err):
		r.since = time.Time{}
	case r.since.IsZero():
		r.since = time.Now()
	}
}

// HaveLasted reports whether the refusals count by now.
func (r *Refusals) HaveLasted() bool {
	return !r.since.IsZero() && time.Since(r.since) >= LastingRefusal
}

// Access is the result of the attempts to list one kind of object.
type Access int

const (
	// Unanswered means that the first list has not ended.
	Unanswered Access = iota
	// Listed means that a list has succeeded. Its result outlasts every error but a lasting refusal.
	Listed
	// Refused becomes Forbidden after [LastingRefusal].
	Refused
	// Forbidden means that the operator lacks the permission.
	Forbidden
	// Missing means that the API server does not have the resource.
	Missing
	// Failing stands for any other error, and for a first list that is late.
	Failing
)

// MayRecover reports whether there is no list for a cause that may end by itself.
func (a Access) MayRecover() bool { return a == Refused || a == Failing }

// IsSettled reports whether there is a list, or waiting will not bring one.
func (a Access) IsSettled() bool { return a != Unanswered && !a.MayRecover() }
