// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package policies

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/events"

	"github.com/cilium/networkdriver/internal/netpolicy"
	"github.com/cilium/networkdriver/internal/util/truncate"
)

const (
	reasonNotEnforced = "PolicyNotEnforced"
	// repeatEvents keeps an event about a persistent problem from expiring.
	repeatEvents = 25 * time.Minute
	maxNoteLen   = 1024
)

// reporter records events, because a MultiNetworkPolicy has no status.
type reporter struct {
	events   events.EventRecorder
	reported map[warning]time.Time
}

type warning struct {
	policy          *netpolicy.Policy
	reason, message string
}

func (r *reporter) report(in *cluster, refused map[*netpolicy.Policy]error, now time.Time) {
	current := map[warning]time.Time{}
	warn := func(w warning) {
		if current[w] = r.reported[w]; now.Sub(current[w]) >= repeatEvents {
			current[w] = now
			// The recorder merges events that differ only in their message, so the action names the problem too.
			action, _, _ := strings.Cut(w.message, ":")
			r.events.Eventf(in.objects[w.policy], nil, corev1.EventTypeWarning, w.reason, truncate.UTF8(action, 128),
				"%s", truncate.UTF8(w.message, maxNoteLen))
		}
	}
	for p := range in.objects {
		for _, err := range []error{p.Invalid, refused[p]} {
			if err != nil {
				warn(warning{p, netpolicy.ReasonPolicyRefused, "The policy isolates its pods but allows nothing: " + err.Error()})
			}
		}
		if gap := in.gap(p); gap != "" {
			warn(warning{p, reasonNotEnforced, gap})
		}
	}
	r.reported = current
}

// gap describes the first place where the policy should apply but does not, or returns "".
func (in *cluster) gap(p *netpolicy.Policy) string {
	if len(p.For) == 0 {
		return "The policy names no network: set the annotation " + netpolicy.ForAnnotation
	}
	for _, entry := range p.For {
		enforced := false
		for i := range in.networks {
			network, enforcement := in.networks[i].Name, in.networks[i].Spec.Policy
			if enforcement == nil || !p.Means(entry, network, enforcement.Attachments) {
				continue
			}
			enforced = true
			var missed []string
			for _, m := range in.members[network][p.Namespace] {
				if (m.Policy == nil || !p.IsFor(network, m.Policy.Attachments)) && p.Selects(m.pod) {
					missed = append(missed, m.name)
				}
			}
			if len(missed) > 0 {
				return fmt.Sprintf("Pod %s joined network %s before the network or the node's agent could enforce this "+
					"policy: recreate the pod", slices.Min(missed), network)
			}
		}
		if !enforced {
			return fmt.Sprintf("No network enforces policy for %.320q: ask an administrator to set spec.policy in that "+
				"network, and to list a NetworkAttachmentDefinition in spec.policy.attachments", entry)
		}
	}
	return ""
}
