// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/summaries"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Reasons of the condition LoadBalancerConflict.
const (
	reasonAddressShared    = "AddressShared"
	reasonNoAddressLeft    = "NoAddressLeft"
	reasonAddressesSkipped = "AddressesSkipped"
	reasonTooManyAddresses = "TooManyAddresses"
	reasonCannotList       = "CannotList"
)

const (
	// maxSkipped is the schema's limit of status.loadBalancerAddresses. Agents read the network for each claim.
	maxSkipped = 1024
	// maxNamed keeps a message within the 1,024 bytes of an event.
	maxNamed = 10

	grant   = "set the Helm value services.enabled=true"
	poolFix = "add the load balancer's pool to spec.keepOnEth0, or exclude it from the subnets"
)

// finding is one thing that the condition reports. It names no Service and no pod, because tenants read networks.
type finding struct {
	status          metav1.ConditionStatus
	reason, message string
}

// conflicts is what makes the condition True.
type conflicts struct {
	// shared has the addresses that both a pod and a Service have, in ascending order.
	shared []netip.Addr
	// usedUp is a subnet whose only remaining addresses are skipped. It is invalid if there is none.
	usedUp netip.Prefix
}

// report sets the network's loadBalancerAddresses and its condition. allocated yields the addresses of the network's
// Address objects, and whether each is in use.
func (v view) report(n *network, allocated iter.Seq2[netip.Addr, bool]) conflicts {
	skipping := v.skip(n)
	found := conflicts{shared: v.findShared(n, allocated), usedUp: findUsedUp(n, allocated)}
	if v.keepsCondition(n) {
		return found
	}
	var findings []finding
	if len(found.shared) > 0 {
		findings = append(findings, sharedFinding(n, found.shared))
	}
	if found.usedUp.IsValid() {
		findings = append(findings, usedUpFinding(found.usedUp))
	}
	setCondition(n, slices.Concat(findings, v.findBlindSpots(n), skipping))
	return found
}

// keepsCondition reports whether the stored condition is better than a new one. A restart of the operator or of the API
// server must neither hide a conflict nor advise a new permission.
func (v view) keepsCondition(n *network) bool {
	state := v.services
	if v.needsClaims(n) {
		state = v.claims
	}
	if state == summaries.Unanswered || (v.services == summaries.Refused && len(n.Status.LoadBalancerAddresses) > 0) {
		return true
	}
	return state.MayRecover() && meta.IsStatusConditionTrue(n.Status.Conditions, v2alpha1.ConditionLoadBalancerConflict)
}

func setCondition(n *network, findings []finding) {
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

func (v view) findShared(n *network, allocated iter.Seq2[netip.Addr, bool]) []netip.Addr {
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
	slices.SortFunc(shared, netip.Addr.Compare)
	return slices.Compact(shared)
}

func sharedFinding(n *network, shared []netip.Addr) finding {
	fix := poolFix + ", and recreate those pods; a pod with a requested address must then request another"
	if n.Spec.DHCP != nil {
		fix = "keep the load balancer's pool out of the DHCP server's range and the subnets, and recreate those pods"
	} else if len(n.Spec.Subnets) == 0 {
		fix = "recreate those pods with addresses outside the load balancer's pool"
	}
	return finding{metav1.ConditionTrue, reasonAddressShared,
		problem.Sprintf("a pod and a LoadBalancer Service both have %s", describe(shared)).
			Fix("give the Service another address, or %s", fix)}
}

// findUsedUp returns the first subnet that has addresses for new pods only among the network's loadBalancerAddresses.
func findUsedUp(n *network, allocated iter.Seq2[netip.Addr, bool]) netip.Prefix {
	if len(n.Status.LoadBalancerAddresses) == 0 {
		return netip.Prefix{}
	}
	skipped := ipspec.ValidSet(n.Status.LoadBalancerAddresses)
	for i := range n.Spec.Subnets {
		dynamic, err := n.Spec.Addresses(i)
		if err != nil || !dynamic.Overlaps(skipped) {
			continue
		}
		usable := ipspec.Without(dynamic, skipped)
		free, freeWithSkipped := v2alpha1.CountAddresses(usable), v2alpha1.CountAddresses(dynamic)
		for addr := range allocated {
			if usable.Contains(addr) {
				free--
			}
			if dynamic.Contains(addr) {
				freeWithSkipped--
			}
		}
		if free == 0 && freeWithSkipped > 0 {
			return n.Spec.Subnets[i].Prefix()
		}
	}
	return netip.Prefix{}
}

func usedUpFinding(subnet netip.Prefix) finding {
	return finding{metav1.ConditionTrue, reasonNoAddressLeft,
		problem.Sprintf("new pods get no address in %s, because LoadBalancer Services have all that are left", subnet).
			Fix("keep the load balancer's pool and the network's ranges apart, by moving one of them")}
}

// findBlindSpots reports the objects that the operator cannot list.
func (v view) findBlindSpots(n *network) []finding {
	state := v.services
	what := "Services, so pods may get the addresses of LoadBalancer Services"
	if state == summaries.Listed && v.needsClaims(n) {
		state = v.claims
		what = "ResourceClaims, so it cannot compare their addresses with those of LoadBalancer Services"
	}
	var message string
	switch state {
	case summaries.Refused, summaries.Forbidden:
		message = problem.Sprintf("the operator may not list %s", what).Fix(grant)
	case summaries.Failing:
		message = problem.Sprintf("the operator fails to list %s", what).Fix("check the operator's log")
	default:
		return nil
	}
	return []finding{{metav1.ConditionUnknown, reasonCannotList, message}}
}

// skip lists the addresses that agents must not allocate automatically. As far as there is room, the list also has the
// rest of the subnets, because a range can grow while the operator is down.
func (v view) skip(n *network) []finding {
	if v.services.MayRecover() {
		return nil // The stored list is the best that is known.
	}
	n.Status.LoadBalancerAddresses = nil
	all, others := v.inSubnets(n)
	skipped := fairShare(all, maxSkipped)
	for _, e := range sortedByAddress(slices.Concat(skipped, fairShare(others, maxSkipped-len(skipped)))) {
		n.Status.LoadBalancerAddresses = append(n.Status.LoadBalancerAddresses, e.addr.String())
	}
	if len(all) == 0 {
		return nil
	}
	if len(skipped) < len(all) {
		return []finding{{metav1.ConditionUnknown, reasonTooManyAddresses, problem.Sprintf(
			"LoadBalancer Services have %d of the network's addresses, and automatic allocation skips only %d",
			len(all), len(skipped)).Fix(poolFix)}}
	}
	return []finding{{metav1.ConditionFalse, reasonAddressesSkipped, fmt.Sprintf(
		"LoadBalancer Services have %d of the network's addresses, which automatic allocation skips", len(all))}}
}

// fairShare returns at most limit of the sorted entries. Namespaces take turns, so that the Services of one tenant
// cannot displace those of the others.
func fairShare(all []entry, limit int) []entry {
	if len(all) <= limit {
		return all
	}
	turns := make(map[netip.Addr]int, len(all))
	counts := map[string]int{}
	for _, e := range all {
		turns[e.addr] = counts[e.group]
		counts[e.group]++
	}
	byTurn := slices.SortedFunc(slices.Values(all), func(a, b entry) int {
		return cmp.Or(cmp.Compare(turns[a.addr], turns[b.addr]), a.addr.Compare(b.addr))
	})
	return sortedByAddress(byTurn[:limit])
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
