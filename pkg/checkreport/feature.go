// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package checkreport

import (
	"fmt"
	"time"
)

// Outcome is the verdict on one feature.
type Outcome string

const (
	// Works means that the feature passed every check that was possible. [Result.Proved] says what that is worth.
	Works Outcome = "works"
	// Refused means that the driver, the card or the node lacks the feature. The device is unchanged.
	Refused Outcome = "refused"
	// Failed means that a request failed, that the feature did not work, or that the device was not restored.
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
	// Proved is true if frames have shown the feature's effect. Otherwise, the card has only accepted a feature that
	// works.
	Proved bool `json:"proved"`
	// Notes are findings that fail nothing.
	Notes []string `json:"notes,omitempty"`
	// Restored is false if the device or its peer may differ from its original state.
	Restored bool `json:"restored"`
	Timings
}

// The verdicts on a feature that [Works].
const (
	Proved   = "proved"
	Accepted = "accepted"
)

// Verdict returns the outcome for people, with [Proved] or [Accepted] in place of [Works].
func (r Result) Verdict() string {
	switch {
	case r.Outcome != Works:
		return string(r.Outcome)
	case r.Proved:
		return Proved
	}
	return Accepted
}

// Findings returns the reason and the notes as lines that name the feature.
func (r Result) Findings() (lines []string) {
	if r.Outcome != Works {
		lines = append(lines, fmt.Sprintf("%s %s: %s", r.Feature, r.Outcome, r.Reason))
	}
	for _, note := range r.Notes {
		lines = append(lines, r.Feature+": "+note)
	}
	return lines
}

// Legend explains the verdicts on a feature that [Works].
const Legend = "A feature is proved if frames have shown its effect, " +
	"and accepted if the card has only taken the request."

// Timings are the durations of the steps. A step that did not run has no duration.
type Timings struct {
	Prepare time.Duration `json:"prepare,omitempty"`
	Attach  time.Duration `json:"attach,omitempty"`
	Detach  time.Duration `json:"detach,omitempty"`
	Release time.Duration `json:"release,omitempty"`
}
