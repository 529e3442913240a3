// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package serving

import (
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/problem"
)

// StallDelay is how long an object must fail on every node before it is stalled. A GitOps tool gives up on a stalled
// object at once, and the devices of a new PF or a link that comes up can take some seconds.
const StallDelay = 20 * time.Second

// BatchDelay is how long changes of verdicts are collected, so that a rollout does not write a status for each node.
func BatchDelay(nodes int) time.Duration { return time.Duration(200+5*nodes) * time.Millisecond }

// Reasons of the conditions Serving, Reconciling and Stalled.
const (
	reasonServing     = "Serving"
	reasonNoNodes     = "NoNodes"
	reasonNoPool      = "NoPool"
	reasonPending     = "Pending"
	reasonNodesFailed = "NodesFailed"
	reasonAgentGone   = "AgentGone"
)

// Tally sums up the verdicts on one network or ClusterConfig.
type Tally struct {
	counts [Gone + 1]int32
	// first has the verdict of the alphabetically first node in each state.
	first [Gone + 1]nodeVerdict
	// warned is the first node with a warning.
	warned nodeVerdict

	// NoPool names a network's pools that no config has. NeedsPool is true if it cannot work without them.
	NoPool    string
	NeedsPool bool
	// Pending says what the operator has yet to do before the nodes can report. It may be empty.
	Pending string
}

type nodeVerdict struct {
	node string
	Verdict
}

// Add counts one or more nodes with the same verdict. They must be sorted.
func (t *Tally) Add(v Verdict, nodes ...string) {
	node := nodes[0]
	if t.counts[v.State] == 0 || node < t.first[v.State].node {
		t.first[v.State] = nodeVerdict{node, v}
	}
	t.counts[v.State] += int32(len(nodes))
	if v.Warning != "" && (t.warned.node == "" || node < t.warned.node) {
		t.warned = nodeVerdict{node, v}
	}
}

// Nodes returns the number of all counted nodes.
func (t *Tally) Nodes() int32 {
	return t.counts[Serves] + t.counts[Waiting] + t.counts[Failed] + t.counts[Gone]
}

// cause returns the node that the message names as one that does not serve, or zero if all serve.
func (t *Tally) cause() nodeVerdict {
	for _, state := range []State{Failed, Waiting, Gone} {
		if t.counts[state] > 0 {
			return t.first[state]
		}
	}
	return nodeVerdict{}
}

// judge returns the reason and the message of the condition Serving.
func (t *Tally) judge() (reason, message string) {
	message = fmt.Sprintf("%d of %d nodes serve it", t.counts[Serves], t.Nodes())
	if cause := t.cause(); cause.node != "" {
		if cause.State == Waiting && cause.Cause == Unmet {
			// The agent names the pods that a PF waits for, so each pod's start would cause a write of every network.
			cause.Detail = "a PF is changing or waits for its pods; the NodeConfig has the details"
		}
		message += fmt.Sprintf("; %s: %s", cause.node, cause.Verdict)
	}
	if t.warned.node != "" {
		message += fmt.Sprintf("; %s: %s", t.warned.node, t.warned.Warning)
	}
	switch {
	case t.counts[Serves] > 0 && t.NoPool != "":
		return reasonServing, message + "; " + t.NoPool
	case t.counts[Serves] > 0:
		return reasonServing, message
	case t.NeedsPool:
		return reasonNoPool, t.NoPool
	case t.counts[Waiting] > 0:
		return reasonPending, message
	case t.Pending != "":
		return reasonPending, t.Pending
	case t.counts[Failed] > 0:
		return reasonNodesFailed, message
	case t.counts[Gone] > 0:
		return reasonAgentGone, message
	}
	return reasonNoNodes, "It is configured for no existing node"
}

// IsDown reports whether the conditions show an outage. A rollout, a conflict and a cluster without nodes are none.
func IsDown(conditions []metav1.Condition) bool {
	c := meta.FindStatusCondition(conditions, v2alpha1.ConditionServing)
	return meta.IsStatusConditionTrue(conditions, v2alpha1.ConditionStalled) ||
		(c != nil && (c.Reason == reasonNoPool || c.Reason == reasonAgentGone))
}

// HasNoNodes reports whether the conditions show an object that is configured for no existing node.
func HasNoNodes(conditions []metav1.Condition) bool {
	c := meta.FindStatusCondition(conditions, v2alpha1.ConditionServing)
	return c != nil && c.Reason == reasonNoNodes
}

// Status is the conditions of an object, with its generation and the present time.
type Status struct {
	Conditions *[]metav1.Condition
	Generation int64
	Now        time.Time
}

// Report sets the conditions Serving, Reconciling and Stalled of an object that is in effect. It returns the number of
// serving nodes, and the time after which the conditions change by themselves, or 0.
func (s Status) Report(t *Tally) (nodes int32, changesIn time.Duration) {
	reason, message := t.judge()
	abnormal := ""
	switch reason {
	case reasonNoPool, reasonPending:
		abnormal = v2alpha1.ConditionReconciling
	case reasonNodesFailed:
		abnormal = v2alpha1.ConditionStalled
		changesIn = s.timeUntilStalled()
		if changesIn > 0 {
			abnormal = v2alpha1.ConditionReconciling
		}
	}
	s.set(abnormal, reason, message)
	return t.counts[Serves], changesIn
}

// ReportInvalid sets the conditions of an object whose spec is invalid.
func (s Status) ReportInvalid(reason, message string) {
	s.set(v2alpha1.ConditionStalled, reason, message)
}

// ReportConflict sets the conditions of an object that another keeps from taking effect. It is not stalled, because the
// other may be a tenant's, or about to be pruned.
func (s Status) ReportConflict(reason, message string) { s.set("", reason, message) }

// timeUntilStalled reads the start of a failure from the conditions, so that it survives a restart of the operator.
func (s Status) timeUntilStalled() time.Duration {
	if s.present(v2alpha1.ConditionStalled, reasonNodesFailed) != nil {
		return 0
	}
	if c := s.present(v2alpha1.ConditionReconciling, reasonNodesFailed); c != nil {
		return max(0, c.LastTransitionTime.Add(StallDelay).Sub(s.Now))
	}
	return StallDelay
}

// present returns the condition if it has that reason for the present generation, and otherwise nil.
func (s Status) present(kind, reason string) *metav1.Condition {
	c := meta.FindStatusCondition(*s.Conditions, kind)
	if c == nil || c.Reason != reason || c.ObservedGeneration != s.Generation {
		return nil
	}
	return c
}

// set writes the condition Serving. Of Reconciling and Stalled it keeps only the abnormal one, which may be neither.
func (s Status) set(abnormal, reason, message string) {
	c := metav1.Condition{
		Type: v2alpha1.ConditionServing, Status: metav1.ConditionFalse, Reason: reason, ObservedGeneration: s.Generation,
		Message: problem.Truncate(message, 2*v2alpha1.MaxReasonLength), LastTransitionTime: metav1.NewTime(s.Now).Rfc3339Copy(),
	}
	if reason == reasonServing {
		c.Status = metav1.ConditionTrue
	}
	meta.SetStatusCondition(s.Conditions, c)
	for _, kind := range []string{v2alpha1.ConditionReconciling, v2alpha1.ConditionStalled} {
		if kind != abnormal || s.present(kind, reason) == nil {
			meta.RemoveStatusCondition(s.Conditions, kind)
		}
	}
	if abnormal != "" {
		c.Type = abnormal
		c.Status = metav1.ConditionTrue
		meta.SetStatusCondition(s.Conditions, c)
	}
}
