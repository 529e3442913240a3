// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package problem

import "errors"

type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// Refusal marks an error for [IsRefusal]. Its message stays the same.
func Refusal(err error) error { return refusal{err} }

// IsRefusal reports whether a pod has asked for something that it cannot have. Any tenant can cause such an error on a
// healthy node, so it must raise no alert.
func IsRefusal(err error) bool {
	_, isMarked := errors.AsType[refusal](err)
	return isMarked || reasonOf(err).IsRefusal()
}

// IsRefusal is [IsRefusal] for an error that [Report] has turned into text.
func (r Reason) IsRefusal() bool {
	switch r {
	case Refused, InvalidClaim, InvalidAnnotation, CapabilityRefused, NoNetwork, NamespaceRefused, PoolRefused,
		InterfaceNameTaken, RouteConflict:
		return true
	}
	return false
}
