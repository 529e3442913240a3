// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package balancers

import (
	"cmp"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/objects/problem"
)

// Reasons of the condition LoadBalancerConflict.
const (
	reasonAddressShared    = "AddressShared"
	reasonAddressesSkipped = "AddressesSkipped"
	reasonTooManyAddresses = "TooManyAddresses"
	reasonCannotList       = "CannotList"
	reasonOutdatedCRD      = "OutdatedCRD"
)

const (
	// maxSkipped is the schema's limit of status.loadBalancerAddresses. Agents read the network for each claim.
	maxSkipped = 1024
	// maxNamed keeps a message within the 1,024 bytes of an event.
	maxNamed = 10

	poolFix = "add the load balancer's pool to spec.keepOnEth0, or exclude it from the subnets"
)

// finding is one thing that the condition reports. It names no Service and no pod, because tenants read networks.
type finding struct {
	status          metav1.ConditionStatus
	reason, message string
}

// report sets the network's loadBalancerAddresses and its condition. allocated yields the addresses of the network's
// Address objects, and whether each is in use. canStore is false if the cluster's CRD lacks the field.
func (v view) report(n *network, allocated iter.Seq2[netip.Addr, bool], canStore bool) {
	findings := slices.Concat(v.findConflicts(n, allocated), v.findBlindSpots(n), v.skip(n, canStore))
	if v.needsClaims(n) && v.claims == unanswered {
		return // A restart of the operator must not hide a conflict.
	}
	if len(findings) == 0 {
		meta.RemoveStatusCondition(&n.Status.Conditions, v2alpha1.ConditionLoadBalancerConflict)
		return
	}
	var messages []string
	for _, f := range findings {
		messages = append(messages, f.message)
	}
	meta.SetStatusCondition(&n.Status.Conditions, metav1.Condition{
		Type: v2alpha1.ConditionLoadBalancerConflict, Status: findings[0].status, Reason: findings[0].reason,
		Message: problem.Join(messages), ObservedGeneration: n.Generation,
	})
}

func (v view) findConflicts(n *network, allocated iter.Seq2[netip.Addr, bool]) []finding {
	if len(v.balancers) == 0 {
		return nil
	}
	var shared []netip.Addr
	if v.needsClaims(n) {
		shared = slices.Clone(v.inClaims[n.Name])
	}
	managed := n.Spec.ManagedAddresses()
	for addr, inUse := range allocated {
		// A pod does not get a retained address back that the network no longer has.
		if v.has(addr) && (inUse || managed.Contains(addr)) {
			shared = append(shared, addr)
		}
	}
	if len(shared) == 0 {
		return nil
	}
	slices.SortFunc(shared, netip.Addr.Compare)
	fix := poolFix
	if n.Spec.DHCP != nil {
		fix = "keep the load balancer's pool out of the DHCP server's range and the subnets"
	} else if len(n.Spec.Subnets) == 0 {
		fix = "request addresses outside the load balancer's pool"
	}
	message := problem.Sprintf("a pod and a LoadBalancer Service both have %s", describe(slices.Compact(shared))).
		Fix("%s, and recreate those pods", fix)
	return []finding{{metav1.ConditionTrue, reasonAddressShared, message}}
}

// findBlindSpots reports the objects that the operator cannot list.
func (v view) findBlindSpots(n *network) []finding {
	state, what := v.services, "Services, so pods may get the addresses of LoadBalancer Services"
	if state == listed && v.needsClaims(n) {
		state, what = v.claims, "ResourceClaims, so it cannot compare their addresses with those of LoadBalancer Services"
	}
	var message string
	switch state {
	case forbidden:
		message = problem.Sprintf("the operator may not list %s", what).Fix("set the Helm value services.enabled=true")
	case failing:
		message = problem.Sprintf("the operator fails to list %s", what).Fix("check the operator's log")
	default:
		return nil
	}
	return []finding{{metav1.ConditionUnknown, reasonCannotList, message}}
}

// skip lists the addresses that agents must not allocate automatically.
func (v view) skip(n *network, canStore bool) []finding {
	if v.services == failing {
		return nil // The stored list is the best that is known.
	}
	n.Status.LoadBalancerAddresses = nil
	all := v.automatic(n)
	if len(all) == 0 {
		return nil
	}
	if !canStore {
		return []finding{{metav1.ConditionUnknown, reasonOutdatedCRD, problem.Sprintf(
			"the CRD is outdated, so pods may get what LoadBalancer Services have: %s", describe(addressesOf(all))).
			Fix("upgrade the driver's CRDs")}}
	}
	skipped := addressesOf(fairShare(all))
	for _, addr := range skipped {
		n.Status.LoadBalancerAddresses = append(n.Status.LoadBalancerAddresses, addr.String())
	}
	if len(skipped) < len(all) {
		return []finding{{metav1.ConditionUnknown, reasonTooManyAddresses, problem.Sprintf(
			"LoadBalancer Services have %d of the network's addresses, and automatic allocation skips only %d",
			len(all), len(skipped)).Fix(poolFix)}}
	}
	return []finding{{metav1.ConditionFalse, reasonAddressesSkipped, fmt.Sprintf(
		"LoadBalancer Services have %d of the network's addresses, which automatic allocation skips", len(all))}}
}

// fairShare returns at most maxSkipped of the sorted entries. Namespaces take turns, so that the Services of one tenant
// cannot displace those of the others.
func fairShare(all []entry) []entry {
	if len(all) <= maxSkipped {
		return all
	}
	turns, counts := make(map[netip.Addr]int, len(all)), map[string]int{}
	for _, e := range all {
		turns[e.addr] = counts[e.group]
		counts[e.group]++
	}
	byTurn := slices.SortedFunc(slices.Values(all), func(a, b entry) int {
		return cmp.Or(cmp.Compare(turns[a.addr], turns[b.addr]), a.addr.Compare(b.addr))
	})
	return sortedByAddress(byTurn[:maxSkipped])
}

func addressesOf(entries []entry) (addrs []netip.Addr) {
	for _, e := range entries {
		addrs = append(addrs, e.addr)
	}
	return addrs
}

func describe(addrs []netip.Addr) string {
	var texts []string
	for _, addr := range addrs[:min(len(addrs), maxNamed)] {
		texts = append(texts, addr.String())
	}
	if len(addrs) > maxNamed {
		texts = append(texts, fmt.Sprintf("and %d more", len(addrs)-maxNamed))
	}
	return strings.Join(texts, ", ")
}
