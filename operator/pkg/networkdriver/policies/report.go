// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/events"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	reasonNotEnforced = "PolicyNotEnforced"
	reasonAmbiguous   = "PolicyAmbiguous"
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

func (r *reporter) report(in *cluster, planned plan, now time.Time) {
	current := map[warning]time.Time{}
	warn := func(w warning) {
		current[w] = r.reported[w]
		if now.Sub(current[w]) >= repeatEvents {
			current[w] = now
			// The recorder merges events that differ only in their message, so the action names the problem too.
			action, _, _ := strings.Cut(w.message, ":")
			r.events.Eventf(in.objects[w.policy], nil, corev1.EventTypeWarning, w.reason, problem.Truncate(action, 128),
				"%s", problem.Truncate(w.message, maxNoteLen))
		}
	}
	definitions := in.definitions()
	for p := range in.objects {
		for _, err := range []error{p.Invalid, planned.refused[p]} {
			if err != nil {
				warn(warning{p, netpolicy.ReasonPolicyRefused, "The policy isolates its pods but allows nothing: " + err.Error()})
			}
		}
		attachments := planned.attachments[p.Namespace]
		for _, w := range []warning{
			{p, reasonNotEnforced, in.unenforcedEntry(p, attachments, definitions)},
			{p, reasonNotEnforced, in.unenforcedPod(p, attachments)},
			{p, reasonAmbiguous, in.ambiguousEntry(p, attachments)},
		} {
			if w.message != "" {
				warn(w)
			}
		}
	}
	r.reported = current
}

// definitions returns the NetworkAttachmentDefinitions that networks or pods refer to, each with its network or "".
func (in *cluster) definitions() map[string]string {
	all := map[string]string{}
	for _, members := range in.members {
		for _, m := range members {
			all[m.attachment] = max(all[m.attachment], m.Network)
		}
	}
	for name, network := range in.networks {
		for definition := range strings.SplitSeq(network.Annotations[multus.DefinitionsAnnotation], ",") {
			all[definition] = name
		}
	}
	return all
}

// unenforcedEntry describes the first entry of the policy's annotation that does not lead to the network
// which it is meant for, or returns "".
func (in *cluster) unenforcedEntry(p *netpolicy.Policy, attachments netpolicy.Attachments,
	definitions map[string]string) string {
	if len(p.For) == 0 {
		return "The policy names no network: set the annotation " + netpolicy.ForAnnotation
	}
	admits := func(name string) bool { return in.admits(name, p.Namespace) }
	isNetwork := func(name string) bool { return in.networks[name] != nil }
	for _, entry := range p.For {
		definition := p.Attachment(entry)
		enforced := slices.ContainsFunc(attachments.Networks(p, entry), isNetwork)
		network, exists := definitions[definition]
		switch {
		case exists && len(attachments[definition]) == 0 && network != entry:
			fix := "ask an administrator to list it in spec.policy.attachments of its network"
			if network == "" {
				fix = "give it a network with the annotation " + multus.PolicyAnnotation + "=" + multus.DefaultPolicyMode
			}
			if enforced {
				fix += "; until then, the policy applies to the network " + entry + " instead"
			}
			return fmt.Sprintf("NetworkAttachmentDefinition %s does not enforce policy: %s", definition, fix)
		case !enforced:
			return fmt.Sprintf("No network enforces policy for %.320q: correct the name, or ask an administrator to "+
				"list that NetworkAttachmentDefinition in spec.policy.attachments of its network", entry)
		case !slices.ContainsFunc(attachments.Networks(p, entry), admits):
			return fmt.Sprintf("The network of %.320q does not select this namespace, so no selector matches its pods: "+
				"use ipBlock, or ask an administrator to extend its namespaceSelector", entry)
		}
	}
	return ""
}

// unenforcedPod describes the first pod that the policy selects without effect, or returns "".
func (in *cluster) unenforcedPod(p *netpolicy.Policy, attachments netpolicy.Attachments) (first string) {
	for _, m := range in.members[p.Namespace] {
		device := netpolicy.Device{Network: m.Network, Attachment: m.attachment}
		if err := attachments.Gap([]*netpolicy.Policy{p}, m.pod, device); err != nil {
			message := fmt.Sprintf("Pod %s is not protected: %v", m.name, err)
			if first == "" || message < first {
				first = message
			}
		}
	}
	return first
}

// ambiguousEntry describes the first entry that names both a definition and a network other than the definition's, or
// returns "".
func (in *cluster) ambiguousEntry(p *netpolicy.Policy, attachments netpolicy.Attachments) string {
	for _, entry := range p.For {
		switch listing := attachments[p.Attachment(entry)]; {
		case in.networks[entry] == nil || len(listing) == 0 || slices.Contains(listing, entry):
		case !attachments.Hides(p, entry):
			return fmt.Sprintf("The name %[1]s means both the network %[1]s and NetworkAttachmentDefinition %[2]s: "+
				"write %[2]s for the definition alone; for the network alone, rename %[2]s", entry, p.Attachment(entry))
		default:
			return fmt.Sprintf("The name %[1]s means NetworkAttachmentDefinition %[2]s, and not the network %[1]s: "+
				"write %[2]s to confirm that; for the network, name one of its own definitions or rename %[2]s",
				entry, p.Attachment(entry))
		}
	}
	return ""
}
