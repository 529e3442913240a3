// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	reasonConverted   = "Converted"
	reasonChanged     = "ConvertedWithChanges"
	reasonFailed      = "NotConverted"
	reasonNotReady    = "NetworkNotReady"
	reasonNotEnforced = "PolicyNotEnforced"
	// maxEventLen is the API's limit for the message of an event.
	maxEventLen = 1024
	// repeatProblems keeps the event of a NAD that is not in effect from expiring.
	repeatProblems = 25 * time.Minute
)

// reporter records events, because a NAD has no status. The newest events of a NAD describe its present state.
type reporter struct {
	events   events.EventRecorder
	reported map[types.UID]report
}

type report struct {
	// generation and digest identify the NAD's spec and template.
	generation int64
	digest     string
	notes      []note
	at         time.Time
}

type note struct{ reason, message string }

func (r *reporter) report(s Settings, p *plan, now time.Time) {
	reported := make(map[types.UID]report, len(p.outcomes))
	isIncomplete := slices.ContainsFunc(p.outcomes, func(o *outcome) bool { return o.network != nil && errors.Is(o.refusal, errWaiting) })
	for _, o := range p.outcomes {
		uid := o.uid
		last := r.reported[uid]
		next := report{o.generation, digestOf(o.template), s.notesOf(o), now}
		isDue := now.Sub(last.at) >= repeatProblems && slices.ContainsFunc(next.notes, func(n note) bool {
			return n.reason == reasonFailed || n.reason == reasonNotReady
		})
		// The next pass can resolve these refusals by itself.
		isTransient := errors.Is(o.refusal, errWaiting) || isOutdated(o.refusal) ||
			(isIncomplete && errors.Is(o.refusal, errOverlap))
		isKnown := last.generation == next.generation && last.digest == next.digest && slices.Equal(last.notes, next.notes)
		if isTransient || (isKnown && !isDue) {
			reported[uid] = last
			continue
		}
		reported[uid] = next
		for _, n := range next.notes {
			eventType := corev1.EventTypeWarning
			if n.reason == reasonConverted {
				eventType = corev1.EventTypeNormal
			}
			// The recorder would merge events with the same action, and leave an outdated one as the newest.
			r.events.Eventf(o.object, nil, eventType, n.reason, "Convert-"+digest(now.String()), "%s",
				problem.Truncate(n.message, maxEventLen))
		}
	}
	r.reported = reported
}

func (s Settings) notesOf(o *outcome) (notes []note) {
	switch {
	case o.refusal != nil:
		notes = append(notes, note{reasonFailed, "This version has no effect: " + o.refusal.Error()})
	case o.form == nil: // The administrator has converted it.
	case o.network != nil && refusesClaims(o.network):
		notes = append(notes, note{reasonNotReady, fmt.Sprintf("New pods cannot join network %s, for example because "+
			"another network has some of its addresses; ask an administrator to read its condition Ready",
			o.network.Name)})
	default:
		notes = append(notes, note{reasonConverted, fmt.Sprintf("New pods get generation %d", o.generation)})
	}
	if o.refusal == nil && o.form != nil && len(o.form.Notes) > 0 {
		notes = append(notes, note{reasonChanged, strings.Join(o.form.Notes, "\n")})
	}
	isExpected := s.Policies || (o.form != nil && enforcementOf(o.form.Network) != unenforced)
	if isExpected && o.template != nil && !slices.Contains(attachmentsOf(o.network), o.name) {
		notes = append(notes, note{reasonNotEnforced, "A MultiNetworkPolicy that names it has no effect, because " + gapOf(o)})
	}
	return notes
}

// gapOf says why a NAD is not among its network's attachments, and how to change that.
func gapOf(o *outcome) string {
	switch n := o.network; {
	case n == nil:
		return fmt.Sprintf("it has no network; add the annotation %s=%s", multus.PolicyAnnotation, multus.DefaultPolicyMode)
	case len(attachmentsOf(n)) == v2alpha1.MaxPolicyAttachments:
		return fmt.Sprintf("%d other NetworkAttachmentDefinitions share its network; name the network %s in the policy "+
			"instead, or use a separate range", v2alpha1.MaxPolicyAttachments, n.Name)
	default:
		return fmt.Sprintf("an administrator manages its network %s; ask for %s to be added to that network's "+
			"spec.policy.attachments", n.Name, o.key)
	}
}
