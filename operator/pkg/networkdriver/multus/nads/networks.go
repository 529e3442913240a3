// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/convert"
)

type (
	network     = v2alpha1.CiliumNetworkDriverNetwork
	networkSpec = v2alpha1.CiliumNetworkDriverNetworkSpec
)

func digest(text string) string {
	hash := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", hash[:8])
}

// isOwn reports whether the operator has created the network. All others are the administrator's. One of those has the
// label too once the operator has changed its settings.
func isOwn(n *network) bool { return isLive(n) && multus.IsLiveNetworkName(n.Name) }

// listed returns the NADs that use one of the operator's networks, or from which the administrator has converted one.
func listed(n *network) []string {
	return multus.SplitList(n.Annotations[multus.DefinitionsAnnotation])
}

func lists(n *network, nad client.ObjectKey) bool { return slices.Contains(listed(n), nad.String()) }

func subnetsOf(spec *networkSpec) (subnets []netip.Prefix) {
	for i := range spec.Subnets {
		subnets = append(subnets, spec.Subnets[i].Prefix())
	}
	return subnets
}

// liveNetwork returns a network with the settings of a form.
func liveNetwork(name string, d *convert.Definition) *network {
	n := &network{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: *d.Network}
	metav1.SetMetaDataLabel(&n.ObjectMeta, v2alpha1.LiveNADLabel, "true")
	return n
}

func countsAddresses(n *network) bool { return n.Status.UsedAddresses+n.Status.ReservedAddresses > 0 }

func isConflicting(n *network) bool {
	return meta.IsStatusConditionTrue(n.Status.Conditions, v2alpha1.ConditionNetworkConflicting)
}

func refusesClaims(n *network) bool {
	return meta.IsStatusConditionFalse(n.Status.Conditions, v2alpha1.ConditionReady)
}

// sameSettings compares all but the namespaces, the pools and the policy, which have their own rules.
func sameSettings(a, b networkSpec) bool {
	a.NamespaceSelector = b.NamespaceSelector
	a.Pools = b.Pools
	a.Policy = b.Policy
	return equality.Semantic.DeepEqual(a, b)
}

// enforcement orders the values of spec.policy. The default mode and BestEffort rank alike.
type enforcement int

const (
	unenforced enforcement = iota
	lenient
	strict
)

func enforcementOf(spec *networkSpec) enforcement {
	switch {
	case spec == nil || spec.Policy == nil:
		return unenforced
	case spec.Policy.Mode == v2alpha1.PolicyStrict:
		return strict
	}
	return lenient
}

// annotation returns the value with which a NAD asks for the enforcement.
func (e enforcement) annotation() string {
	switch e {
	case lenient:
		return multus.DefaultPolicyMode
	case strict:
		return v2alpha1.PolicyStrict
	}
	return ""
}

func isBestEffort(spec *networkSpec) bool {
	return spec != nil && spec.Policy != nil && spec.Policy.Mode == v2alpha1.PolicyBestEffort
}

// ownEnforcement returns how one of the operator's networks with this spec enforces policies.
func (s Settings) ownEnforcement(spec *networkSpec) enforcement {
	if s.Policies {
		return max(enforcementOf(spec), lenient)
	}
	return enforcementOf(spec)
}

// newPolicy returns a network's spec.policy with as many of the NADs as fit, in their order.
func newPolicy(e enforcement, nads []string) *v2alpha1.PolicyEnforcement {
	if e == unenforced {
		return nil
	}
	attachments := sets.New[string]()
	for _, name := range nads {
		if attachments.Len() < v2alpha1.MaxPolicyAttachments {
			attachments.Insert(name)
		}
	}
	policy := &v2alpha1.PolicyEnforcement{Attachments: sets.List(attachments)}
	if e == strict {
		policy.Mode = v2alpha1.PolicyStrict
	}
	return policy
}

func attachmentsOf(n *network) []string {
	if n == nil {
		return nil
	}
	return cmp.Or(n.Spec.Policy, &v2alpha1.PolicyEnforcement{}).Attachments
}

// forNADs returns one of the operator's networks as it is for exactly these NADs. Without any, it admits no namespace.
func (s Settings) forNADs(n *network, nads []client.ObjectKey) *network {
	n = n.DeepCopy()
	var names []string
	namespaces := sets.New[v2alpha1.LabelValue]()
	for _, nad := range nads {
		names = append(names, nad.String())
		namespaces = namespaces.Insert(v2alpha1.LabelValue(nad.Namespace))
	}
	// A new NAD never takes the place of one for which policies are enforced.
	kept := sets.List(sets.New(attachmentsOf(n)...).Intersection(sets.New(names...)))
	n.Spec.Policy = newPolicy(s.ownEnforcement(&n.Spec), append(kept, names...))

	requirement := v2alpha1.LabelSelectorRequirement{
		Key: corev1.LabelMetadataName, Operator: metav1.LabelSelectorOpIn, Values: sets.List(namespaces),
	}
	if len(nads) == 0 {
		requirement.Operator = metav1.LabelSelectorOpDoesNotExist
	}
	n.Spec.NamespaceSelector = &v2alpha1.LabelSelector{}
	if len(nads) == 0 || (s.Isolation && !namespaces.Has(metav1.NamespaceDefault)) {
		n.Spec.NamespaceSelector.MatchExpressions = []v2alpha1.LabelSelectorRequirement{requirement}
	}
	slices.Sort(names)
	metav1.SetMetaDataAnnotation(&n.ObjectMeta, multus.DefinitionsAnnotation, strings.Join(names, ","))
	return n
}
