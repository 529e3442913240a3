// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"cmp"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
)

// limitsRequest stands for the request of a device that a pod asks for with a limit. No request has a dot in its name.
const limitsRequest = "resources.limits"

// setPositions identifies each device in a way that also holds for the next pod with the same spec. devices are in the
// order of results.
//
// Kubernetes generates the name of a claim from a template, so the name in the pod's spec counts. For limits it also
// generates the requests' names, which change with the pod's containers and other limits, so the class counts.
func setPositions(claim *resourceapi.ResourceClaim, results []resourceapi.DeviceRequestAllocationResult,
	devices []*wanted) {
	nameInPod := cmp.Or(claim.Annotations[resourceapi.PodResourceClaimAnnotation], claim.Name)
	ofClass := map[string]int32{}
	for i, w := range devices {
		class := w.asked.Class
		request := resourceclaim.BaseRequestRef(w.request)
		w.position = v2alpha1.AddressReservation{Claim: nameInPod, Request: request, Ordinal: w.ordinal}
		if isFromLimits(claim) && !wasPreparedAt(claim, results[i], w.position) {
			w.position = v2alpha1.AddressReservation{Claim: class, Request: limitsRequest, Ordinal: ofClass[class]}
		}
		ofClass[class]++
	}
}

func isFromLimits(claim *resourceapi.ResourceClaim) bool {
	return claim.Annotations[resourceapi.ExtendedResourceClaimAnnotation] == "true"
}

// wasPreparedAt reports whether the device's record has the position. Release 0.7.0 reserves addresses under the
// generated names, and its pods keep those addresses through a reboot.
func wasPreparedAt(claim *resourceapi.ResourceClaim, result resourceapi.DeviceRequestAllocationResult,
	position v2alpha1.AddressReservation) bool {
	n := claiminfo.RecordOf(claim, result).Config.Joined
	if n == nil {
		return false
	}
	if n.Reservation != nil && *n.Reservation == position {
		return true
	}
	return n.VirtualMachine != nil && n.VirtualMachine.Interface == guestPosition(position)
}

func guestPosition(p v2alpha1.AddressReservation) string {
	return kubevirt.Position(p.Claim, p.Request, p.Ordinal)
}
