// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"errors"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	schedulingapi "k8s.io/api/scheduling/v1beta1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Sandboxes lists the container runtime's pod sandboxes.
type Sandboxes interface {
	// Sandboxes returns the sandboxes in a Kubernetes namespace, oldest first.
	Sandboxes(namespace string) []types.Sandbox
}

// ChoosePod returns the pod that gets the claim's devices. If the claim is reserved for several pods, a pod that
// already had the devices keeps them. Otherwise a pod with a sandbox is preferred. The other pods wait until the claim
// is no longer reserved for the chosen one. Consumers that are not pods never get the devices.
func (c *Checker) ChoosePod(claim *resourceapi.ResourceClaim, rows []*tables.DRAAllocation) (resourceapi.ResourceClaimConsumerReference, error) {
	var none resourceapi.ResourceClaimConsumerReference
	consumers := podsOf(claim)
	switch {
	case claim.Status.Allocation == nil:
		return none, errors.New("the claim is not allocated")
	case len(consumers) == 0:
		return none, errors.New("the claim is not reserved for a pod")
	case len(consumers) == 1:
		return consumers[0], nil
	}
	holder := -1 // the first pod that has a device of the claim
	for i, pod := range consumers {
		for _, row := range rows {
			if row.PodUID != pod.UID {
				continue
			}
			if row.State.Held() {
				return pod, nil
			}
			if holder < 0 {
				holder = i
			}
		}
	}
	sandboxes := c.LiveSandboxes(claim.Namespace)
	runs := func(pod resourceapi.ResourceClaimConsumerReference) bool {
		return NewestSandbox(sandboxes, pod.UID) != nil
	}
	if holder >= 0 && runs(consumers[holder]) {
		return consumers[holder], nil
	}
	if i := slices.IndexFunc(consumers, runs); i >= 0 {
		return consumers[i], nil
	}
	if holder >= 0 {
		return consumers[holder], nil
	}
	return consumers[0], nil
}

// LiveSandboxes returns the sandboxes of the namespace's pods that devices can be attached to.
func (c *Checker) LiveSandboxes(namespace string) []types.Sandbox {
	return slices.DeleteFunc(c.Sandboxes.Sandboxes(namespace), func(s types.Sandbox) bool { return !c.Node.Alive(s) })
}

// NewestSandbox returns the pod's newest sandbox, or nil if it has none.
func NewestSandbox(sandboxes []types.Sandbox, pod kubetypes.UID) *types.Sandbox {
	for i, s := range slices.Backward(sandboxes) {
		if s.PodUID == pod {
			return &sandboxes[i]
		}
	}
	return nil
}

// ReasonReservedForGroup is the event reason for a claim that is reserved for a PodGroup or another non-pod consumer.
const ReasonReservedForGroup = "ReservedForGroup"

func isOther(consumer resourceapi.ResourceClaimConsumerReference) bool {
	return !claiminfo.IsPod(consumer)
}

// podsOf returns the pods that the claim is reserved for.
func podsOf(claim *resourceapi.ResourceClaim) []resourceapi.ResourceClaimConsumerReference {
	return slices.DeleteFunc(slices.Clone(claim.Status.ReservedFor), isOther)
}

// checkReservation refuses a claim that is reserved for something other than a pod. Neither the claim nor kubelet's
// call identifies which pod of a group gets the device, and the first pod would block the others indefinitely. A pod
// that already has devices of the claim keeps them and may be prepared again, because the gate blocks the group's pods.
func (c *Checker) checkReservation(claim *resourceapi.ResourceClaim, rows []*tables.DRAAllocation) error {
	i := slices.IndexFunc(claim.Status.ReservedFor, isOther)
	if i < 0 {
		return nil
	}
	consumer := claim.Status.ReservedFor[i]
	err := reservedForOther(consumer)
	c.Events.WarnClaim(claiminfo.Ref(claim), consumer, ReasonReservedForGroup, err.Error())
	for _, pod := range podsOf(claim) {
		if slices.ContainsFunc(rows, func(r *tables.DRAAllocation) bool { return r.PodUID == pod.UID }) {
			return nil
		}
	}
	return permanentError{err}
}

// reservedForOther returns the error for a claim that is reserved for something other than a pod.
func reservedForOther(consumer resourceapi.ResourceClaimConsumerReference) error {
	if consumer.APIGroup == schedulingapi.GroupName && consumer.Resource == "podgroups" {
		return problem.Errorf("the claim is reserved for PodGroup %q, all of whose pods share it, and a network "+
			"device can only be given to one pod", consumer.Name).
			Fix("take it out of spec.resourceClaims of the PodGroup, and use a ResourceClaimTemplate in each pod " +
				"instead")
	}
	resource := consumer.Resource
	if consumer.APIGroup != "" {
		resource += "." + consumer.APIGroup
	}
	return fmt.Errorf("the claim is reserved for %s %q, a network device can only be given to a pod", resource, consumer.Name)
}
