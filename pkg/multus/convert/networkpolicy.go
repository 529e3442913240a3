// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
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
		for _, a := range c.attachments {
			if a.policyName() == p.Attachment(entry) {
				a.policyMode = cmp.Or(a.policyMode, multus.DefaultPolicyMode)
			}
		}
	}
	c.networkPolicies = append(c.networkPolicies, networkPolicy{p, root.source})
}

// networkPolicy is a MultiNetworkPolicy of the input.
type networkPolicy struct {
	*netpolicy.Policy
	source *source
}

// notePolicyNames reports the entries of policies that do not simply lead to the network of their definition.
func (c *converter) notePolicyNames(objects []runtime.Object) {
	attachments := netpolicy.Attachments{}
	isNetwork := map[string]bool{}
	for _, object := range objects {
		if n, ok := object.(*v2alpha1.CiliumNetworkDriverNetwork); ok {
			isNetwork[n.Name] = true
			attachments.Add(n.Name, ptr.Deref(n.Spec.Policy, v2alpha1.PolicyEnforcement{}).Attachments...)
		}
	}
	isRefused := map[string]bool{}
	for _, a := range c.attachments {
		isRefused[a.policyName()] = isRefused[a.policyName()] || a.source.failed()
	}
	for _, p := range c.networkPolicies {
		for _, entry := range p.For {
			switch definition := p.Attachment(entry); {
			case len(attachments[definition]) == 0 && isRefused[definition]:
				p.source.notef("not carried: its definition %s is not converted", definition)
			case len(attachments[definition]) == 0 && isNetwork[entry]:
				p.source.notef("changed: %s means the network of that name, because the input does not define %q; "+
					"convert both together", entry, definition)
			case len(attachments[definition]) == 0:
				p.source.notef("not carried: the input does not define %.320q; convert both together", definition)
			case isNetwork[entry] && attachments.Hides(p.Policy, entry):
				p.source.remarkf("changed: it gets a warning, because %s is also the name of another definition's "+
					"network; it still means %s, so write that instead", entry, definition)
			}
		}
	}
}

// policyModes are the values of an attachment's policyMode, from the weakest to the strictest.
var policyModes = []string{"", v2alpha1.PolicyBestEffort, multus.DefaultPolicyMode, v2alpha1.PolicyStrict}

// readPolicyMode lets a definition opt in without a policy in the input.
func (a *attachment) readPolicyMode(definition manifest.Object) {
	a.policyMode = definition.Text("metadata", "annotations", multus.PolicyAnnotation)
	if !slices.Contains(policyModes, a.policyMode) {
		a.source.failf("the annotation %s must be %s, %s or %s",
			multus.PolicyAnnotation, multus.DefaultPolicyMode, v2alpha1.PolicyBestEffort, v2alpha1.PolicyStrict)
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
		e.Attachments = append(e.Attachments, a.policyName())
		if slices.Index(policyModes, a.policyMode) > slices.Index(policyModes, e.Mode) {
			e.Mode = a.policyMode
		}
	}
	switch e.Mode {
	case "":
		return nil
	case multus.DefaultPolicyMode:
		e.Mode = ""
	}
	return &e
}
