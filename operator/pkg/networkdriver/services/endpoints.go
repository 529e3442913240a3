// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
)

// endpointPods returns one copy of the pod for each address of its devices. A copy has that address as its pod IP, and
// is ready only if the pod is ready and a device with that address works.
func endpointPods(pod *corev1.Pod, devices []claimdevices.Device) []*corev1.Pod {
	works := map[netip.Addr]bool{}
	for _, d := range devices {
		for _, addr := range d.Addresses {
			works[addr] = works[addr] || (d.Attached && d.Healthy)
		}
	}
	copies := make([]*corev1.Pod, 0, len(works))
	for addr, ok := range works {
		endpoint := *pod
		endpoint.Status.PodIPs = []corev1.PodIP{{IP: addr.String()}}
		if !ok {
			endpoint.Status.Conditions = nil
		}
		copies = append(copies, &endpoint)
	}
	return copies
}

// zonelessNodes is a node lister in which every node exists and has no zone. The reconciler reads nodes only for their
// zones, which matter only to proxies.
type zonelessNodes struct{}

func (zonelessNodes) Get(string) (*corev1.Node, error)             { return nil, nil }
func (zonelessNodes) List(labels.Selector) ([]*corev1.Node, error) { return nil, nil }
