// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package problem

import "errors"

// [StageOf] returns NoStage for a nil error, and OtherStage for an error without a label.
const (
	NoStage    = "none"
	OtherStage = "other"
)

type staged struct {
	error
	stage string
}

func (m staged) Unwrap() error { return m.error }

// InStage labels an error with the stage of the work that failed, for metrics. It returns nil for a nil error. An
// existing label is kept, because it is closer to the cause.
func InStage(stage string, err error) error {
	var m staged
	if err == nil || errors.As(err, &m) {
		return err
	}
	return staged{err, stage}
}

// StageOf returns the error's stage.
func StageOf(err error) string {
	var m staged
	switch {
	case err == nil:
		return NoStage
	case errors.As(err, &m):
		return m.stage
	}
	return OtherStage
}
