// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netpolicy

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Attachments decides what the entries of [ForAnnotation] mean. For each NetworkAttachmentDefinition, written as
// namespace/name, it has the sorted networks that list the definition in spec.policy.attachments.
type Attachments map[string][]string

// Add records that the network lists the definitions.
func (a Attachments) Add(network string, definitions ...string) {
	for _, definition := range definitions {
		if i, found := slices.BinarySearch(a[definition], network); !found {
			a[definition] = slices.Insert(a[definition], i, network)
		}
	}
}

// Attachment returns the namespace/name of the NetworkAttachmentDefinition that an entry of For can mean.
func (p *Policy) Attachment(entry string) string {
	if strings.Contains(entry, "/") {
		return entry
	}
	return p.Namespace + "/" + entry
}

// Networks returns the networks that an entry of a policy's For means. A name without a namespace is the definition in
// the policy's own namespace. It is also the network of that name, unless an administrator has listed the definition.
// The operator lists whatever a tenant creates, which must not take a policy away from a network.
func (a Attachments) Networks(p *Policy, entry string) []string {
	listing := a[p.Attachment(entry)]
	isAdministrators := func(network string) bool { return !multus.IsLiveNetworkName(network) }
	if strings.Contains(entry, "/") || slices.ContainsFunc(listing, isAdministrators) {
		return listing
	}
	return append(slices.Clip(listing), entry)
}

// peerNetworks returns the networks on which the selectors of a policy match, for its pods on one network. A name with
// two meanings does not connect them.
func (a Attachments) peerNetworks(p *Policy, from string) (networks []string) {
	for _, entry := range p.For {
		meant := a.Networks(p, entry)
		if listing := a[p.Attachment(entry)]; slices.Contains(listing, from) {
			meant = listing
		} else if slices.Contains(meant, from) {
			meant = []string{from}
		}
		networks = append(networks, meant...)
	}
	return networks
}

// IsFor reports whether the policy applies to the network.
func (a Attachments) IsFor(p *Policy, network string) bool {
	for _, entry := range p.For {
		if slices.Contains(a.Networks(p, entry), network) {
			return true
		}
	}
	return false
}

// Hides reports whether an entry of the policy is the network's name, but means a definition on another network.
func (a Attachments) Hides(p *Policy, network string) bool {
	return slices.Contains(p.For, network) && !slices.Contains(a.Networks(p, network), network)
}

// VisibleTo returns the settings without the definitions of other tenants, whose names a namespace must not learn.
func VisibleTo(namespace string, enforcement *v2alpha1.PolicyEnforcement) *v2alpha1.PolicyEnforcement {
	if enforcement == nil {
		return nil
	}
	visible := *enforcement
	visible.Attachments = nil
	for _, definition := range enforcement.Attachments {
		if owner, _, _ := strings.Cut(definition, "/"); owner == namespace || owner == metav1.NamespaceDefault {
			visible.Attachments = append(visible.Attachments, definition)
		}
	}
	return &visible
}

// Device is a prepared device of a pod.
type Device struct {
	// Network is empty if the device has joined none.
	Network string
	// Attachment is the result of [AttachmentOf].
	Attachment string
}

// AttachmentOf returns the definition in the pod's networks annotation that a device stands for, or "". bond is the
// name of the device's bond, if it has one.
func AttachmentOf(pod Pod, namespace, request, bond string) string {
	selections, _ := multus.ParseNetworks(pod.networks, namespace) // an invalid annotation has led to no device
	for _, s := range selections {
		if bond == s.Interface || (bond == "" && request == s.ID) {
			return s.Network.String()
		}
	}
	return ""
}

// Gap returns the cause and the fix if a policy is meant for a device of the pod but is not enforced there.
func (a Attachments) Gap(policies []*Policy, pod Pod, d Device) error {
	for _, p := range policies {
		named := slices.ContainsFunc(p.For, func(entry string) bool { return p.Attachment(entry) == d.Attachment })
		hidden := a.Hides(p, d.Network)
		if a.IsFor(p, d.Network) || (!named && !hidden) || !p.Selects(pod) {
			continue
		}
		var cause string
		switch {
		case hidden && !named:
			cause = problem.Sprintf("the name %s in it means NetworkAttachmentDefinition %s, which another network lists",
				d.Network, p.Attachment(d.Network)).
				Fix("write %s if you mean that; otherwise ask an administrator to remove it from that list",
					p.Attachment(d.Network))
		case d.Network == "":
			cause = problem.Sprintf("NetworkAttachmentDefinition %s had no network when the pod started", d.Attachment).
				Fix("recreate the pod, after giving the definition the annotation %s=%s",
					multus.PolicyAnnotation, multus.DefaultPolicyMode)
		default:
			cause = problem.Sprintf("network %s does not list NetworkAttachmentDefinition %s", d.Network, d.Attachment).
				Fix("ask an administrator to add it to the network's spec.policy.attachments, or name the " +
					"network in the policy")
		}
		return fmt.Errorf("policy %s selects the pod but is not enforced, because %s", p.Name, cause)
	}
	return nil
}
