// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/manifest"
	"github.com/cilium/networkdriver/internal/multus"
	"github.com/cilium/networkdriver/internal/netpolicy"
)

// readNetworkPolicy marks the attachments that a MultiNetworkPolicy names. The policy itself stays as it is.
func (c *converter) readNetworkPolicy(root *fields, name types.NamespacedName) {
	root.ignore("spec")
	root.source.notes = nil // Its labels and annotations stay too.
	p := netpolicy.Parse(&unstructured.Unstructured{Object: root.values})
	p.Namespace = cmp.Or(name.Namespace, metav1.NamespaceDefault)
	if p.Invalid != nil {
		root.source.notef("changed: it isolates its pods but allows nothing: %v", p.Invalid)
	}
	if len(p.For) == 0 {
		root.source.notef("ignored: it lacks the annotation %s", netpolicy.ForAnnotation)
	}
	for _, entry := range p.For {
		found := false
		for _, a := range c.attachments {
			if a.policyName() == p.Attachment(entry) {
				a.policyMode, found = cmp.Or(a.policyMode, v2alpha1.PolicyBestEffort), true
			}
		}
		if !found {
			root.source.notef("not carried: the input does not define %.320q; convert both together", p.Attachment(entry))
		}
	}
}

// readPolicyMode lets a definition opt in without a policy in the input.
func (a *attachment) readPolicyMode(definition manifest.Object) {
	a.policyMode = definition.Text("metadata", "annotations", multus.PolicyAnnotation)
	if !slices.Contains([]string{"", v2alpha1.PolicyBestEffort, v2alpha1.PolicyStrict}, a.policyMode) {
		a.source.failf("the annotation %s must be %s or %s",
			multus.PolicyAnnotation, v2alpha1.PolicyBestEffort, v2alpha1.PolicyStrict)
	}
}

func (a *attachment) policyName() string {
	return cmp.Or(a.name.Namespace, metav1.NamespaceDefault) + "/" + a.name.Name
}

// enforcement returns the network's spec.policy, or nil if none of its attachments has a policy.
func (c *converter) enforcement(n *network) *v2alpha1.PolicyEnforcement {
	var e v2alpha1.PolicyEnforcement
	for _, a := range n.attachments {
		switch {
		case a.policyMode == "":
			continue
		case len(e.Attachments) == v2alpha1.MaxPolicyAttachments:
			a.source.failf("policies name more than %d definitions of network %s; name that network in %s instead",
				v2alpha1.MaxPolicyAttachments, n.name, netpolicy.ForAnnotation)
			continue
		case a.name.Namespace == "":
			a.source.notef("changed: policies find it only in the namespace default; pass --namespace")
		}
		if len(n.attachments) > 1 {
			a.source.notef("changed: its policies apply to all definitions that share the network %s", n.name)
		}
		if e.Attachments = append(e.Attachments, a.policyName()); e.Mode != v2alpha1.PolicyStrict {
			e.Mode = a.policyMode
		}
	}
	if e.Mode == "" {
		return nil
	}
	c.general["MultiNetworkPolicies stay as they are. They need the Helm value networkPolicy.enabled."] = true
	return &e
}
