// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cilium/networkdriver/test/e2e/promises"
)

// symptomTime is how long a known failure must last. It could otherwise be a state that is about to end.
const symptomTime = 2 * time.Second

// await waits until read returns no problem for a pod, and reports whether it did. A failure does not end the test.
func (s *promiseSite) await(check promises.Check, m *member, read func() string) bool {
	s.Helper()
	known := s.knownFailure(check, m)
	deadline := time.Now().Add(patience)
	var firstSymptom time.Time
	for ; ; time.Sleep(poll) {
		problem := read()
		hasSymptom := known != nil && known.Symptom.MatchString(problem)
		if hasSymptom && firstSymptom.IsZero() {
			firstSymptom = time.Now()
		}
		if problem == "" || hasSymptom && time.Since(firstSymptom) > symptomTime || time.Now().After(deadline) {
			return s.judge(check, m, problem)
		}
	}
}

// judge compares the final result of a check with the known failures, and reports whether there is no problem.
func (s *promiseSite) judge(check promises.Check, m *member, problem string) bool {
	s.Helper()
	switch known := s.knownFailure(check, m); {
	case known != nil && problem == "":
		s.Errorf("A known failure has not occurred for pod %s. If it is fixed, remove it from promises/known.go: %s",
			m.Name, known.Description)
	case known != nil && known.Symptom.MatchString(problem):
		_, isLogged := s.seen.LoadOrStore(known.Description, true)
		if !isLogged {
			s.Logf("Known failure for pod %s: %s It reports: %s", m.Name, known.Description, problem)
		}
	case problem != "":
		assert.Fail(s, fmt.Sprintf("Broken promise for pod %s: %s: %s", m.Name, check, problem))
	}
	return problem == ""
}

func (s *promiseSite) knownFailure(check promises.Check, m *member) *promises.Failure {
	situation := promises.Situation{Network: m.network}
	for _, other := range s.members {
		if other != m {
			situation.Beside = append(situation.Beside, other.network)
		}
	}
	for _, known := range promises.KnownFailures() {
		if known.Check == check && known.When(situation) {
			return &known
		}
	}
	return nil
}
