// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package stage labels an error with the stage of the work that failed, for metrics.
package stage

import "errors"

// [Of] returns None for a nil error, and Other for an error without a label.
const (
	None  = "none"
	Other = "other"
)

type marked struct {
	error
	stage string
}

func (m marked) Unwrap() error { return m.error }

// In labels an error without changing its text. It returns nil for a nil error. An existing label is kept, because it
// is closer to the cause.
func In(stage string, err error) error {
	var m marked
	if err == nil || errors.As(err, &m) {
		return err
	}
	return marked{err, stage}
}

// Of returns the error's stage.
func Of(err error) string {
	var m marked
	switch {
	case err == nil:
		return None
	case errors.As(err, &m):
		return m.stage
	}
	return Other
}
