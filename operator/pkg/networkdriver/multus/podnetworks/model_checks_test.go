// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// nudgeInterval limits the writes of [model.checkStatus].
const nudgeInterval = 300 * time.Millisecond

func (m *model) check(s *snapshot) []error {
	return slices.Concat(m.checkStatus(s), m.checkAccess(s), m.checkNames(s), m.checkAdministrator(s),
		m.checkAddresses(), m.checkVerdicts(s), m.checkPolicies(s), m.checkClasses())
}

func (m *model) selects(n *network, namespace string) bool {
	selector, err := metav1.LabelSelectorAsSelector(n.Spec.NamespaceSelector.AsLabelSelector())
	require.NoError(m.t, err)
	return selector.Matches(labels.Set(m.labels[namespace]))
}

func cidrOf(n *network) (cidr netip.Prefix) {
	if len(n.Spec.Subnets) > 0 {
		cidr = netip.MustParsePrefix(n.Spec.Subnets[0].CIDR)
	}
	return cidr
}

// losesTo reports whether the other network is older, and has some of the same addresses on the same parent.
func losesTo(n, other *network) bool {
	return other.OlderThan(n) && slices.Equal(n.Spec.Pools, other.Spec.Pools) && cidrOf(n).Overlaps(cidrOf(other))
}

// isJoinable reports whether an agent may allocate the network's addresses.
func (m *model) isJoinable(s *snapshot, n *network) bool {
	return !slices.ContainsFunc(slices.Collect(maps.Values(s.networks)), func(o *network) bool { return losesTo(n, o) })
}

// leftovers returns the addresses of a network that pods have from another network.
func (m *model) leftovers(n *network) []*v2alpha1.CiliumNetworkDriverAddress {
	return slices.DeleteFunc(m.addresses(), func(a *v2alpha1.CiliumNetworkDriverAddress) bool {
		return a.Spec.Network == n.Name || !slices.Contains(n.Spec.Pools, a.Spec.Pool) ||
			!cidrOf(n).Contains(netip.MustParseAddr(a.Spec.Address))
	})
}

func saysConflicting(n *network) bool {
	return meta.IsStatusConditionTrue(n.Status.Conditions, v2alpha1.ConditionNetworkConflicting)
}

// checkStatus checks that the agents are told the truth about each network. The operator collects the changes of
// addresses for seconds, unless a network changes, so the check annotates the network instead of waiting.
func (m *model) checkStatus(s *snapshot) (problems []error) {
	isDue := time.Since(m.nudged) > nudgeInterval
	for name, n := range s.networks {
		used := len(slices.DeleteFunc(m.addresses(), func(a *v2alpha1.CiliumNetworkDriverAddress) bool {
			return a.Spec.Network != name
		}))
		if n.Status.ObservedGeneration != n.Generation || int(n.Status.UsedAddresses) != used ||
			meta.IsStatusConditionTrue(n.Status.Conditions, v2alpha1.ConditionReady) != m.isJoinable(s, n) ||
			saysConflicting(n) != (!m.isJoinable(s, n) || len(m.leftovers(n)) > 0) {
			problems = append(problems, fmt.Errorf("status: network %s has %d addresses, but says %+v", name, used, n.Status))
			if isDue {
				m.nudged = time.Now()
				m.merge(n, fmt.Sprintf(`{"metadata": {"annotations": {"changed": "%d"}}}`, m.nudged.UnixNano()))
			}
		}
	}
	return problems
}

// checkAccess checks that a namespace can use the operator's networks only through its own NAD or one in default.
func (m *model) checkAccess(s *snapshot) (problems []error) {
	entitled := map[string][]string{}
	for key, t := range s.templates {
		if !isLive(t) {
			continue
		}
		class := t.Spec.Spec.Devices.Requests[0].Exactly.DeviceClassName
		if _, exists := m.nads[key]; t.DeletionTimestamp == nil && (!exists || !slices.ContainsFunc(parentNames, func(parent string) bool {
			return classOf(parent, "").Name == class && m.mayUse(key.Namespace, parent)
		})) {
			problems = append(problems, fmt.Errorf("access: template %s has no NAD that may use its class", key))
		}
		entitled[parametersOf(t).Network] = append(entitled[parametersOf(t).Network], key.Namespace)
	}
	for name, n := range s.networks {
		for namespace := range m.labels {
			if m.networks[name] == nil && m.selects(n, namespace) && !slices.Contains(entitled[name], namespace) &&
				!slices.Contains(entitled[name], metav1.NamespaceDefault) {
				problems = append(problems, fmt.Errorf("access: network %s is open to %s", name, namespace))
			}
		}
	}
	return problems
}

var networkName = regexp.MustCompile(`network [-a-z0-9]+`)

// checkNames checks that a tenant reads another's name only in that of a network that the administrator has shared.
func (m *model) checkNames(s *snapshot) (problems []error) {
	check := func(namespace, text string) {
		for _, other := range tenants[1:] {
			if other != namespace && strings.Contains(text, other) {
				problems = append(problems, fmt.Errorf("names: %s can read %q", namespace, text))
			}
		}
	}
	for _, e := range m.events.sorted() {
		text := e.Message
		if e.Reason == "PolicyNotEnforced" || e.Reason == "NetworkNotReady" { // They name the network of the template.
			text = networkName.ReplaceAllString(text, "")
		}
		if e.InvolvedObject.Namespace != "" { // The events of a network are the administrator's.
			check(e.Namespace, text)
		}
	}
	for key, t := range s.templates {
		name := parametersOf(t).Network
		if n := m.networks[name]; isLive(t) && (n == nil || !m.selects(n.network, key.Namespace)) {
			check(key.Namespace, name)
		}
	}
	return problems
}

// checkAdministrator checks that the administrator's objects are unchanged. Only the edit of a converted NAD replaces
// its template, and the edit of all that use a converted network changes that network's settings.
func (m *model) checkAdministrator(s *snapshot) (problems []error) {
	inUse := map[string]bool{}
	for key, t := range m.templates {
		if spec, exists := m.nads[key]; t.hasEditedNAD || exists && spec != t.source {
			continue
		}
		if s.templates[key] == nil || s.templates[key].ResourceVersion != t.ResourceVersion {
			problems = append(problems, fmt.Errorf("administrator: template %s was changed", key))
		}
		name := parametersOf(t.ResourceClaimTemplate).Network
		inUse[name] = inUse[name] || m.networks[name] != nil &&
			strings.Contains(m.networks[name].Annotations[multus.DefinitionsAnnotation], key.String())
	}
	for name, applied := range m.networks {
		want := applied.DeepCopy()
		n := s.networks[name]
		if n != nil && applied.hasEditedNAD && !inUse[name] {
			want.Spec = *n.Spec.DeepCopy()
			want.Spec.NamespaceSelector = applied.Spec.NamespaceSelector
			want.Spec.DuplicateAddressDetection = applied.Spec.DuplicateAddressDetection
			if !applied.hasNamedOwner {
				want.Spec.AddressOwner = applied.Spec.AddressOwner
			}
			if strength(n.Spec.Policy) < strength(applied.Spec.Policy) {
				want.Spec.Policy = applied.Spec.Policy
			}
		}
		if n == nil || n.UID != want.UID || describe(n) != describe(want) {
			problems = append(problems,
				fmt.Errorf("administrator: network %s was %s, and is %s", name, describe(applied.network), describe(n)))
		}
	}
	return problems
}

func strength(p *v2alpha1.PolicyEnforcement) int {
	if p == nil {
		return 0
	}
	return map[string]int{"": 1, v2alpha1.PolicyBestEffort: 1, v2alpha1.PolicyStrict: 2}[p.Mode]
}

// checkAddresses checks that no address or prefix is given twice. [model.startPod] checks the capacity of parents.
func (m *model) checkAddresses() (problems []error) {
	taken := map[string]bool{}
	for _, a := range m.addresses() {
		if key := a.Spec.Pool + " " + a.Spec.Address; taken[key] {
			problems = append(problems, fmt.Errorf("addresses: %s is given twice", key))
		} else {
			taken[key] = true
		}
	}
	if m.networks["fabric"] == nil {
		return problems
	}
	sets := &v2alpha1.CiliumNetworkDriverPrefixSetList{}
	assigned := []netip.Prefix{}
	require.NoError(m.t, m.mirror.List(m.t.Context(), sets))
	for _, set := range sets.Items {
		for _, text := range set.Status.Assigned {
			prefix := netip.MustParsePrefix(text)
			require.False(m.t, slices.ContainsFunc(assigned, prefix.Overlaps), "prefix %s is given twice", prefix)
			assigned = append(assigned, prefix)
		}
	}
	return problems
}

// isManaged reports whether the operator has to convert a NAD.
func (m *model) isManaged(s *snapshot, key client.ObjectKey) bool {
	isApplied := s.templates[key] != nil && !isLive(s.templates[key]) && m.templates[key].source == m.nads[key]
	return m.labels[key.Namespace]["nads"] == "live" && !isApplied
}

func (m *model) saysConverted(s *snapshot, key client.ObjectKey) bool {
	return m.isManaged(s, key) && s.verdicts[key].reason == "Converted"
}

// checkVerdicts checks that each NAD says whether it is in effect, and that new pods then get what it asks for.
func (m *model) checkVerdicts(s *snapshot) (problems []error) {
	for key, spec := range m.nads {
		if !m.isManaged(s, key) {
			continue
		}
		problem := ""
		p := parametersOf(s.templates[key])
		n := s.networks[p.Network]
		reason := s.verdicts[key].reason
		switch {
		case reason == "":
			problem = "has no event"
		case reason == "NotConverted":
			if s.templates[key] == nil && m.mayUse(key.Namespace, spec.parent) && m.hasConvertedCopy(s, spec) &&
				!m.hasNamesake(s, key) {
				problem = "is refused, although an equal NAD is converted"
			}
		case !isLive(s.templates[key]) || !m.mayUse(key.Namespace, spec.parent) ||
			s.templates[key].Spec.Spec.Devices.Requests[0].Exactly.DeviceClassName != classOf(spec.parent, "").Name:
			problem = "has no template for its parent"
		case n == nil:
			if p.Network != "" || spec.cidr != "" || spec.policy != "" || p.MTU != spec.mtu {
				problem = "has no network"
			}
		case cidrOf(n).String() != cmp.Or(spec.cidr, netip.Prefix{}.String()) || cmp.Or(p.MTU, int(n.Spec.MTU)) != spec.mtu ||
			!slices.Equal(n.Spec.Pools, []string{"macvlan-" + spec.parent}) ||
			spec.policy != "" && strength(n.Spec.Policy) < strength(&v2alpha1.PolicyEnforcement{Mode: spec.policy}):
			problem = "has a network with other settings"
		case spec.owner != "" && spec.owner != cmp.Or(n.Spec.AddressOwner, v2alpha1.AddressOwnerPod):
			problem = "has a network with another addressOwner"
		case !m.selects(n, key.Namespace):
			problem = "has a network that does not select its namespace"
		case m.isJoinable(s, n) != (reason == "Converted"):
			problem = fmt.Sprint("has a network that is joinable: ", m.isJoinable(s, n))
		}
		if problem != "" {
			problems = append(problems, fmt.Errorf("verdict: NAD %s says %q and %s", key, s.verdicts[key].reason, problem))
		}
	}
	return problems
}

// hasConvertedCopy reports whether a NAD with the spec is on one of the operator's networks.
func (m *model) hasConvertedCopy(s *snapshot, spec nadSpec) bool {
	return slices.ContainsFunc(sortedKeys(m.nads), func(key client.ObjectKey) bool {
		return m.nads[key] == spec && m.saysConverted(s, key) && m.networks[parametersOf(s.templates[key]).Network] == nil
	})
}

// checkPolicies checks that a policy for a NAD is enforced on the operator's networks, and that other NADs say if not.
func (m *model) checkPolicies(s *snapshot) (problems []error) {
	for key := range m.nads {
		if !m.policies || !m.saysConverted(s, key) {
			continue
		}
		n := s.networkOf(key)
		isEnforced := n != nil && n.Spec.Policy != nil && slices.Contains(n.Spec.Policy.Attachments, key.String())
		if isEnforced == s.verdicts[key].isUnenforced || !isEnforced && n != nil && m.networks[n.Name] == nil {
			problems = append(problems, fmt.Errorf("policy: NAD %s says %+v on %s", key, s.verdicts[key], describe(n)))
		}
	}
	return problems
}
