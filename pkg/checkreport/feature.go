// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package checkreport

import "time"

// Outcome is the verdict on one feature.
type Outcome string

const (
	// Works means that the feature passed every check.
	Works Outcome = "works"
	// Refused means that the driver or the card refused the feature and left the device unchanged.
	Refused Outcome = "refused"
	// Failed means that the feature was accepted and did not work, or that the device was not restored.
	Failed Outcome = "FAILED"
)

// Result is the result for one feature.
type Result struct {
	Feature string  `json:"feature"`
	Outcome Outcome `json:"outcome"`
	// Reason explains any outcome but [Works].
	Reason string `json:"reason,omitempty"`
	// FramePassed is true if a frame reached the peer. A feature can count as working without a frame if traffic cannot
	// be tested.
	FramePassed bool `json:"framePassed"`
	// Restored is false if the device or its peer may differ from its original state.
	Restored bool `json:"restored"`
	Timings
}

// Timings are the durations of the steps. A step that did not run has no duration.
type Timings struct {
	Prepare time.Duration `json:"prepare,omitempty"`
	Attach  time.Duration `json:"attach,omitempty"`
	Detach  time.Duration `json:"detach,omitempty"`
	Release time.Duration `json:"release,omitempty"`
}
