// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimcache

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

func preparedShare(t *testing.T) *resourceapi.ResourceClaim {
	claim := &resourceapi.ResourceClaim{}
	claim.Status = statustest.Status(t, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "pod", UID: "pod"}},
		statustest.Device{Request: "net", Network: "lan", Interface: "net1", OnInterface: []string{"192.0.2.7/24"}})
	claim.Status.Allocation.Devices.Results[0].ConsumedCapacity = map[resourceapi.QualifiedName]resource.Quantity{
		"links": resource.MustParse("1"),
	}
	return claim
}

// strip strips twice, as an informer may.
func strip(t *testing.T, parts Parts, claim *resourceapi.ResourceClaim) *resourceapi.ResourceClaim {
	once, err := parts.Strip(claim.DeepCopy())
	require.NoError(t, err)
	twice, err := parts.Strip(once)
	require.NoError(t, err)
	return twice.(*resourceapi.ResourceClaim)
}

func TestKeepsOnlyTheNeededParts(t *testing.T) {
	for _, parts := range []Parts{Devices, Shares, Devices | Shares | Generated} {
		kept := strip(t, parts, preparedShare(t))
		require.Equal(t, parts.has(Devices), len(claimdevices.Of(kept)) == 1, parts)
		require.Equal(t, parts.has(Shares), len(kept.Status.Allocation.Devices.Results[0].ConsumedCapacity) == 1, parts)
	}
}

func TestShareCountsBeforeItIsPrepared(t *testing.T) {
	claim := preparedShare(t)
	claim.Status.Devices = nil
	require.Equal(t, claim.Status.Allocation.Devices, strip(t, Devices|Shares, claim).Status.Allocation.Devices)
	require.Nil(t, strip(t, Devices, claim).Status.Allocation)
}

func TestGeneratedClaimStaysWhole(t *testing.T) {
	claim := preparedShare(t)
	claim.Labels = map[string]string{multus.GeneratedLabel: "true"}
	claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Name: "net"}}
	padded := claim.DeepCopy()
	padded.Annotations = map[string]string{"pad": "x"}
	require.Equal(t, claim, strip(t, Devices|Generated, padded))
	require.Empty(t, strip(t, Devices, padded).Spec)
}

func TestTenantsCannotPadAClaim(t *testing.T) {
	claim := preparedShare(t)
	padding := strings.Repeat("x", 250_000)
	claim.Annotations = map[string]string{"pad": padding}
	claim.Finalizers = []string{padding}
	claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Name: padding}}
	claim.Status.Devices[0].Conditions = []metav1.Condition{{Type: "Ready", Message: padding}}
	kept := strip(t, Devices|Shares|Generated, claim)
	require.Less(t, kept.Size(), 2000)
	claim.Status.Devices[0].Conditions = nil
	require.Len(t, claimdevices.Of(claim), 1)
	require.Equal(t, claimdevices.Of(claim), claimdevices.Of(kept))
}
