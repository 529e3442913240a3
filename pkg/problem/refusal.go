// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package problem

import "errors"

type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// Refusal marks an error for [IsRefusal]. Its message and its reason stay the same.
func Refusal(err error) error { return refusal{err} }

// IsRefusal reports whether a pod has asked for something that it cannot have. Any tenant can cause such an error on a
// healthy node, so it must raise no alert.
func IsRefusal(err error) bool {
	switch reasonOf(err) {
	case InvalidClaim, InvalidAnnotation, CapabilityRefused, NoNetwork, NamespaceRefused, PoolRefused,
		InterfaceNameTaken, RouteConflict:
		return true
	}
	_, isMarked := errors.AsType[refusal](err)
	return isMarked
}
