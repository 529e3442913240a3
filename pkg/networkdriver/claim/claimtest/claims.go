// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimtest

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// ClaimOption changes a claim that [NewClaim] builds.
type ClaimOption func(*resourceapi.ResourceClaim)

// NewClaim returns an allocated claim without devices that is reserved for the pod "pod-NAME".
func NewClaim(name string, options ...ClaimOption) *resourceapi.ResourceClaim {
	claim := &resourceapi.ResourceClaim{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, UID: kubetypes.UID("uid-" + name)},
		Status:     resourceapi.ResourceClaimStatus{Allocation: &resourceapi.AllocationResult{}},
	}
	ForPod("pod-" + name)(claim)
	for _, o := range options {
		o(claim)
	}
	return claim
}

// ForPod reserves the claim for this pod only.
func ForPod(name string) ClaimOption {
	return func(c *resourceapi.ResourceClaim) {
		c.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{
			{Resource: "pods", Name: name, UID: kubetypes.UID("uid-" + name)},
		}
	}
}

// AlsoFor reserves the claim for one more consumer.
func AlsoFor(consumer resourceapi.ResourceClaimConsumerReference) ClaimOption {
	return func(c *resourceapi.ResourceClaim) { c.Status.ReservedFor = append(c.Status.ReservedFor, consumer) }
}

// With is [WithClass] for the DeviceClass "class".
func With(request, device string) ClaimOption { return WithClass(request, device, "class") }

// WithClass allocates the device to the request, and adds the request if the claim does not have it yet.
func WithClass(request, device, class string) ClaimOption {
	return func(c *resourceapi.ResourceClaim) {
		parent, sub, isSub := strings.Cut(request, "/")
		i := slices.IndexFunc(c.Spec.Devices.Requests, func(r resourceapi.DeviceRequest) bool { return r.Name == parent })
		if i < 0 {
			r := resourceapi.DeviceRequest{Name: parent}
			if isSub {
				r.FirstAvailable = []resourceapi.DeviceSubRequest{{Name: sub, DeviceClassName: class}}
			} else {
				r.Exactly = &resourceapi.ExactDeviceRequest{DeviceClassName: class}
			}
			c.Spec.Devices.Requests = append(c.Spec.Devices.Requests, r)
		}
		WithResult(resourceapi.DeviceRequestAllocationResult{
			Request: request, Driver: Driver, Pool: NodeName + "/pool", Device: device,
		})(c)
	}
}

// WithResult adds an allocation result.
func WithResult(result resourceapi.DeviceRequestAllocationResult) ClaimOption {
	return func(c *resourceapi.ResourceClaim) {
		c.Status.Allocation.Devices.Results = append(c.Status.Allocation.Devices.Results, result)
	}
}

// FromClass adds parameters that come from a DeviceClass.
func FromClass(parameters string, requests ...string) ClaimOption {
	return WithConfig(resourceapi.AllocationConfigSourceClass, Driver, parameters, requests)
}

// FromClaim adds parameters that come from the claim.
func FromClaim(parameters string, requests ...string) ClaimOption {
	return WithConfig(resourceapi.AllocationConfigSourceClaim, Driver, parameters, requests)
}

// WithConfig adds parameters of any source and driver.
func WithConfig(source resourceapi.AllocationConfigSource, driver, parameters string, requests []string) ClaimOption {
	return func(c *resourceapi.ResourceClaim) {
		c.Status.Allocation.Devices.Config = append(c.Status.Allocation.Devices.Config, resourceapi.DeviceAllocationConfiguration{
			Source: source, Requests: requests, DeviceConfiguration: Opaque(driver, parameters),
		})
	}
}

// Opaque returns opaque parameters for the driver.
func Opaque(driver, parameters string) resourceapi.DeviceConfiguration {
	return resourceapi.DeviceConfiguration{
		Opaque: &resourceapi.OpaqueDeviceConfiguration{Driver: driver, Parameters: runtime.RawExtension{Raw: []byte(parameters)}},
	}
}

// PodWith returns a pod that lists the claims.
func PodWith(name string, claims ...string) *corev1.Pod {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, UID: kubetypes.UID("uid-" + name)}}
	for _, c := range claims {
		pod.Spec.ResourceClaims = append(pod.Spec.ResourceClaims, corev1.PodResourceClaim{Name: "ref-" + c, ResourceClaimName: ptr.To(c)})
	}
	return pod
}

// PreparedRow returns the state of a device that claim "c" prepared for pod "p".
func PreparedRow(device string) *tables.DRAAllocation {
	return &tables.DRAAllocation{
		DeviceName: device, Manager: types.DeviceManagerTypeSRIOV,
		PreparedDevice: &FakeDevice{Name: device, Found: true, Checkpoint: "settings"}, Pool: "pool",
		PodUID: "uid-p", ClaimUID: "uid-c", Config: types.DeviceConfig{PodIfName: "net1", Vlan: ptr.To(5)},
		ClaimNamespace: "default", ClaimName: "c", PodName: "p", Request: "net",
	}
}
