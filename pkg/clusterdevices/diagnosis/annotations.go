// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"maps"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// checkMultusAnnotation reports an annotation of Multus that has no effect.
func (t *diagnoser) checkMultusAnnotation() {
	const ignored = "the annotation " + multus.NetworksAnnotation + " has no effect"
	annotations := t.pod.Annotations
	hasClaims := slices.ContainsFunc(t.Claims, func(c ClaimState) bool { return t.multusNetwork(&c) != "" })
	switch wanted := annotations[multus.NetworksAnnotation]; {
	case hasClaims && wanted != multus.AdmittedNetworks(annotations):
		t.missing(Mistake, seeMultus, "recreate the pod", "a later change of "+ignored)
	case hasClaims || strings.TrimSpace(wanted) == "":
	case annotations[multus.NetworkStatusAnnotation] != "": // Multus serves the pod.
	case t.pod.Spec.HostNetwork:
		t.missing(Mistake, seeNoInterface, "recreate the pod without hostNetwork", ignored+" on the host network")
	default:
		t.missing(Mistake, seeNoInterface, "unless Multus is to serve the pod, "+
			t.asAdministrator("set the Helm value multusAnnotations.enabled=true")+", and recreate the pod",
			ignored+" on the driver, because its webhook did not see it when the pod was created")
	}
}

// checkStrayAddresses reports the address annotations for networks that the pod does not join. The agent's event
// about them expires, and comes only once the pod is on a node.
func (t *diagnoser) checkStrayAddresses() {
	joined, known := t.joinedNetworks()
	choices := podaddress.Parse(t.pod)
	for _, network := range slices.Sorted(maps.Keys(choices)) {
		if !known || slices.Contains(joined, network) {
			continue
		}
		fix := `add the lines that "kubectl ndev describe ` + network + `" prints, and recreate the pod`
		if len(joined) > 0 {
			fix = "start the annotation with a network that the pod joins (" + advice.Similar(network, joined) + "), or " + fix
		}
		t.missing(Mistake, "", fix, "the annotation %s has no effect, because the pod does not join the network %s",
			choices[network].Keys[0], network)
	}
}

// joinedNetworks returns the networks that the pod joins or may join. They are unknown while a claim or class is missing.
func (t *diagnoser) joinedNetworks() (names []string, known bool) {
	known = !slices.ContainsFunc(t.limits, func(l limit) bool { return t.classes.ForResource(l.resource) == nil })
	for _, n := range t.Networks {
		names = append(names, n.Name)
	}
	for _, state := range t.Claims {
		known = known && t.claims[state.PodClaim] != nil
		for _, r := range state.Requests {
			class, err := t.classes.Get(r.Class)
			if err != nil {
				known = known && len(state.Devices) > 0 // An allocation has the parameters of its classes.
			} else if name := supply.NetworkOfClass(class, t.drivers); name != "" && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return !advice.IsName(name) }), known
}

// checkEditedAddresses reports the address annotations that were edited after the pod had got its addresses.
func (t *diagnoser) checkEditedAddresses() {
	choices := podaddress.Parse(t.pod)
	for _, d := range t.devices {
		if len(d.Use.Addresses) == 0 {
			continue // Another member of its bond has the addresses, or a guest has them.
		}
		c := choices[d.Use.Network]
		lacks := func(a podaddress.Address) bool {
			return !slices.ContainsFunc(d.Use.Addresses, func(has string) bool { return strings.HasPrefix(has, a.Addr.String()+"/") })
		}
		hasOtherMAC := c.MAC != "" && c.MAC != d.Use.MAC
		if c.Err != nil || hasOtherMAC || slices.ContainsFunc(c.Addresses, lacks) {
			t.missing(Mistake, "", "recreate the pod",
				"%s: the pod's annotations for network %s differ from its addresses", deviceSubject(d), d.Use.Network)
		}
	}
}
