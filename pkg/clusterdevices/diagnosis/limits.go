// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// limitsClaim is the [ClaimState.PodClaim] of the claim that the scheduler creates for a pod's limits.
const limitsClaim = "extended resources"

// limit is a container's request for an extended resource.
type limit struct {
	container, resource string
	count               int64
	// transient is true for an init container that exits, and whose devices the other containers can then use.
	transient bool
}

// limitsOf returns the limits for which the scheduler has not created a claim.
func limitsOf(pod *corev1.Pod) (limits []limit) {
	if pod.Status.ExtendedResourceClaimStatus != nil {
		return nil
	}
	for i, c := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
		for _, name := range slices.Sorted(maps.Keys(c.Resources.Limits)) {
			if count := c.Resources.Limits[name]; strings.Contains(string(name), "/") && !count.IsZero() {
				transient := i >= len(pod.Spec.Containers) && c.RestartPolicy == nil
				limits = append(limits, limit{c.Name, string(name), count.Value(), transient})
			}
		}
	}
	return limits
}

// network returns the network for which "kubectl ndev create" would have named the resource.
func (l limit) network() (name string, ok bool) {
	return strings.CutPrefix(l.resource, v2alpha1.DefaultDriverName+"/")
}

// isOfDevicePlugin reports whether a node provides the resource itself, so that it may need no claim.
func (t *diagnoser) isOfDevicePlugin(l limit) bool {
	return slices.ContainsFunc(t.nodes, func(n *corev1.Node) bool {
		// Kubelet keeps the name after the plugin has gone, and the node's pods keep their devices.
		count, known := n.Status.Allocatable[corev1.ResourceName(l.resource)]
		return !count.IsZero() || (known && t.pod.Spec.NodeName != "")
	})
}

// addLimitsClaim adds the claim that the scheduler would create, so that the later steps treat limits like any claim.
func (t *diagnoser) addLimitsClaim() {
	claim := &resourceapi.ResourceClaim{}
	state := ClaimState{PodClaim: limitsClaim}
	requested := map[string]int64{}
	for _, l := range t.limits {
		class := t.classes.ForResource(l.resource)
		if class == nil {
			continue
		}
		state.Containers = slices.Compact(append(state.Containers, l.container))
		if l.transient {
			l.count -= requested[l.resource]
		}
		if l.count <= 0 {
			continue
		}
		requested[l.resource] += l.count
		request := resourceapi.DeviceRequest{Name: l.resource, Exactly: &resourceapi.ExactDeviceRequest{
			DeviceClassName: class.Name, AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: l.count,
		}}
		claim.Spec.Devices.Requests = append(claim.Spec.Devices.Requests, request)
		state.Requests = append(state.Requests, requestsOf(request)...)
	}
	if len(state.Requests) > 0 {
		t.claims[limitsClaim] = claim
		t.Claims = append(t.Claims, state)
	}
}
