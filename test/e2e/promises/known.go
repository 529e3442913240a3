// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package promises

import "regexp"

// Situation is where a check runs.
type Situation struct {
	// Network is that of the pod that the check is about.
	Network Network
	// Beside has the other networks that have a pod on the NIC now.
	Beside []Network
}

// Failure is a broken promise that is not fixed yet.
type Failure struct {
	Description string
	Check       Check
	// When reports whether the check fails in a situation. The test fails if the check then passes.
	When func(Situation) bool
	// Symptom matches what the check reports. The test fails if it reports anything else.
	Symptom *regexp.Regexp
}

// KnownFailures lists the broken promises. Remove an entry together with its bug.
func KnownFailures() []Failure {
	return []Failure{}
}
