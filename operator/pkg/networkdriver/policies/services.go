// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	"cmp"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/event"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
)

// addServices adds the addresses of Services to the result of [cluster.candidates]. The Address object stands for the
// pod as their owner, so that a later pod with such an address inherits no access.
func (in *cluster) addServices(networks map[string]netpolicy.Network, holders map[address][]string, recorded owners) {
	for _, object := range in.services {
		pods := in.podsOf(&object)
		if len(pods) == 0 {
			continue
		}
		network := networks[object.Spec.Network]
		tenant := netpolicy.Namespace{
			Name: object.Spec.Namespace, Labels: in.labels[object.Spec.Namespace], Services: map[netip.Addr][]netpolicy.Pod{},
		}
		for _, text := range object.Status.Addresses {
			addr, err := netip.ParseAddr(text)
			if err != nil || network.Used == nil || network.Used.Has(addr) {
				continue
			}
			network.Used.Insert(addr)
			if a := (address{object.Spec.Network, text}); recorded[a] == nil || recorded[a].Has(string(object.UID)) {
				tenant.Services[addr] = pods
				holders[a] = []string{string(object.UID)}
			}
		}
		network.Namespaces = append(network.Namespaces, tenant)
		networks[object.Spec.Network] = network
	}
}

// podsOf returns the pods on the object's network that its Service selects, in a stable order.
func (in *cluster) podsOf(object *v2alpha1.CiliumNetworkDriverAddress) (pods []netpolicy.Pod) {
	selector, err := labels.Parse(object.Status.Selector)
	if err != nil || selector.Empty() {
		return nil
	}
	byName := func(a, b member) int { return cmp.Compare(a.name, b.name) }
	for _, m := range slices.SortedFunc(slices.Values(in.members[object.Spec.Namespace]), byName) {
		if m.Network == object.Spec.Network && selector.Matches(m.pod.Labels) {
			pods = append(pods, m.pod)
		}
	}
	return pods
}

// serviceChanged ignores the moves of an address.
func serviceChanged(e event.UpdateEvent) bool {
	before := e.ObjectOld.(*v2alpha1.CiliumNetworkDriverAddress)
	after := e.ObjectNew.(*v2alpha1.CiliumNetworkDriverAddress)
	return before.UID != after.UID || before.Status.Selector != after.Status.Selector ||
		!slices.Equal(before.Status.Addresses, after.Status.Addresses)
}
