// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package kubevirt

import (
	"cmp"
	"encoding/json"
	"net"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// GuestAnnotation holds a [Guest] as JSON. The webhook writes it on a VM's new pod.
const GuestAnnotation = "networkdriver.cilium.io/guest"

// Guest has the facts about a VM that its VirtualMachineInstance shows, but its pod does not.
type Guest struct {
	// LacksPodNetwork is true if the guest is known to have no interface on the pod's primary network.
	LacksPodNetwork bool `json:"lacksPodNetwork,omitempty"`
	// MACs has the addresses of a running guest, by the names of the pod's links.
	MACs map[string]string `json:"macs,omitempty"`
}

// LacksInterface reports whether the running guest is known to have no interface for the pod's link. A migration then
// adds that interface.
func (g Guest) LacksInterface(link string) bool {
	return link != "" && len(g.MACs) > 0 && g.MACs[link] == ""
}

// GuestOf reads a pod's annotation. The result is zero if that is missing or invalid.
func GuestOf(pod metav1.Object) (g Guest) {
	if json.Unmarshal([]byte(pod.GetAnnotations()[GuestAnnotation]), &g) != nil {
		return Guest{}
	}
	return g
}

// Instance has the fields of a VirtualMachineInstance that the driver reads.
type Instance struct {
	Spec struct {
		Networks []struct{ Pod *struct{} }
	}
	Status struct {
		Interfaces []struct{ Name, MAC, PodInterfaceName string }
	}
}

// Guest describes the instance.
func (i Instance) Guest() Guest {
	g := Guest{LacksPodNetwork: true, MACs: map[string]string{}}
	for _, network := range i.Spec.Networks {
		g.LacksPodNetwork = g.LacksPodNetwork && network.Pod == nil
	}
	for _, link := range i.Status.Interfaces {
		// An entry without a name is an interface that the guest has created itself.
		if mac, err := net.ParseMAC(link.MAC); err == nil && link.Name != "" {
			g.MACs[cmp.Or(link.PodInterfaceName, InterfaceName(link.Name))] = mac.String()
		}
	}
	return g
}
