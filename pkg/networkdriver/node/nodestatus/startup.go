// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"slices"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

// slowStartupStep is how long one step of the agent's start may take before it is a problem.
const slowStartupStep = time.Minute

// startupReasons are the reasons of the Ready condition during a normal start.
var startupReasons = []string{
	ReasonStarting, ReasonRestoring, ReasonDiscovering, ReasonWaitingForNRI, ReasonRegistering,
}

// startup separates the steps of a normal start from problems that have the same reasons.
type startup struct {
	mu sync.Mutex // guards the fields below
	// finished is true once the agent has been ready.
	finished bool
	overdue  *time.Timer
}

// isStep reports whether the changed condition is a step of the start. If so, it calls warn unless the Ready condition
// changes again in time.
func (s *startup) isStep(c metav1.Condition, warn func()) bool {
	if c.Type != v2alpha1.ConditionReady {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.overdue != nil {
		s.overdue.Stop()
	}
	s.finished = s.finished || c.Status == metav1.ConditionTrue
	if s.finished || !slices.Contains(startupReasons, c.Reason) {
		return false
	}
	s.overdue = time.AfterFunc(slowStartupStep, panics.Guard(warn))
	return true
}
