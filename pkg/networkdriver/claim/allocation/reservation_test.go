// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
)

// forGroup also reserves the claim for a PodGroup, as the scheduler does if the group lists the claim.
func forGroup() claimOption {
	return alsoFor(resourceapi.ResourceClaimConsumerReference{APIGroup: "scheduling.k8s.io", Resource: "podgroups", Name: "g", UID: "uid-g"})
}

// A pod of the group never gets the devices, and an event on the claim explains why.
func TestReservedForGroup(t *testing.T) {
	h := newReassigning(t, "a")
	claim := newClaim("c", with("net", "a"), func(c *resourceapi.ResourceClaim) { c.Status.ReservedFor = nil }, forGroup())
	h.set(claim)
	h.Host.StartSandbox("member", "s1")
	for range 2 {
		_, err := h.Prepare(t.Context(), claim)
		require.ErrorContains(t, err, `the claim is reserved for PodGroup "g"`)
		require.True(t, admission.IsPermanent(err))
	}
	h.wait(30)
	require.Empty(t, h.Host.TakeCalls(), "nothing is touched")
	require.Empty(t, h.Rows())
	events := h.Host.TakeEvents()
	require.Len(t, events, 2)
	require.Contains(t, events[0], `c, g: ReservedForGroup: the claim is reserved for PodGroup "g"`)
}

// A pod keeps its devices when the claim is also reserved for a group. The group does not get them when the pod
// terminates.
func TestReservedForGroupWhileInUse(t *testing.T) {
	h := newReassigning(t, "a")
	own := []claimOption{with("net", "a"), forPod("first")}
	first := h.prepareAndRun(newClaim("c", own...), "first", "s1")

	shared := newClaim("c", append(own, forGroup())...)
	h.set(shared)
	h.Host.StartSandbox("member", "s2")
	_, err := h.Prepare(t.Context(), shared)
	require.NoError(t, err)
	require.Empty(t, h.Host.TakeCalls(), "it is prepared already")
	require.Equal(t, kubetypes.UID("uid-first"), h.Row("a").PodUID)
	require.Len(t, h.Host.TakeEvents(), 1)

	h.Host.StopSandbox("s1")
	require.NoError(t, h.Executor.Detach(t.Context(), first))
	h.Host.TakeCalls()
	left := newClaim("c", with("net", "a"), func(c *resourceapi.ResourceClaim) { c.Status.ReservedFor = nil }, forGroup())
	h.set(left)
	h.wait(30)
	for _, call := range h.Host.TakeCalls() {
		require.NotContains(t, call, "attach")
		require.NotContains(t, call, "setup")
	}
	device := claiminfo.Device{Claim: left.UID, Driver: testDriver, Node: testNode, Pool: "pool", Name: "a"}
	require.False(t, claiminfo.Holds(left, device), "the device is to be released")
}
