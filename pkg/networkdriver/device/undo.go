// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import "errors"

// NotUndone marks the error of a Setup that has changed the device and could not undo that. The caller must keep the
// device's journal entry and release the device.
func NotUndone(err error) error { return notUndoneError{err} }

// IsNotUndone reports whether the error has the mark of [NotUndone].
func IsNotUndone(err error) bool {
	_, found := errors.AsType[notUndoneError](err)
	return found
}

type notUndoneError struct{ error }

func (e notUndoneError) Unwrap() error { return e.error }
