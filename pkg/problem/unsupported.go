// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package problem

import "errors"

type unsupported struct{ error }

func (u unsupported) Unwrap() error { return u.error }

// Unsupported marks an error for [IsUnsupported]. Its message stays the same, and nil stays nil.
func Unsupported(err error) error {
	if err == nil {
		return nil
	}
	return unsupported{err}
}

// IsUnsupported reports whether a card lacks a feature, or its node is not set up for it. The other errors of a
// request, such as a timeout, say nothing about what the card can do.
func IsUnsupported(err error) bool {
	_, isMarked := errors.AsType[unsupported](err)
	return isMarked
}
