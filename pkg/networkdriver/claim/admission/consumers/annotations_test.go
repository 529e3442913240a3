// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestAnnotationsAheadOfWatchAndEdited(t *testing.T) {
	const mac = "02:00:5e:10:00:07"
	g := newChecker(t, discoverytest.VF(0))
	pod := podWith("holder", "shared")
	warned := events{}
	pod.Annotations = map[string]string{podaddress.MACKey("lan"): mac}
	api := fake.NewClientset(pod)
	g.PriorityClient = api.CoreV1()
	g.Events = warned
	annotations := g.WatchAnnotations()
	require.NoError(t, g.pods.Replace(nil, ""))
	row, _, _ := g.Allocations.Get(g.DB.ReadTxn(), tables.AllocationsByPod(pod.UID))
	for range 2 {
		choices, err := annotations.Read(t.Context(), &tables.DRAAllocation{PodUID: pod.UID})
		require.NoError(t, err)
		require.Equal(t, mac, choices["lan"].MAC)
	}
	require.Len(t, api.Actions(), 1)
	_, err := annotations.Read(t.Context(), &tables.DRAAllocation{PodUID: "unknown"})
	require.ErrorContains(t, err, "is gone")

	row.Config = types.DeviceConfig{Network: "lan", MAC: mac, Annotated: &types.Annotated{MAC: mac}}
	for value, isEdit := range map[string]bool{"02005E100007": false, "02:00:5e:10:00:08": true, "": true, "x": true} {
		clear(warned)
		pod.Annotations[podaddress.MACKey("lan")] = value
		require.NoError(t, g.pods.Update(pod))
		require.Equal(t, isEdit, warned[pod.UID] == ReasonAnnotationNotApplied, value)
	}
}

func TestAnnotationWithoutEffect(t *testing.T) {
	const mac = "02:00:5e:10:00:07"
	for name, c := range map[string]struct {
		network  string
		hasClaim bool
		want     string
	}{
		"a joined network":     {network: "lan", hasClaim: true},
		"a misspelled network": {network: "lna", hasClaim: true, want: ReasonAnnotationNotApplied},
		"no claim":             {network: "lan", want: ReasonAnnotationNotApplied},
	} {
		t.Run(name, func(t *testing.T) {
			g := newChecker(t, discoverytest.VF(0))
			pod := podWith("holder", "shared")
			warned := events{}
			g.Events = warned
			pod.Namespace = "ns"
			g.WatchAnnotations()
			require.NoError(t, g.pods.Replace(nil, ""))
			row, _, _ := g.Allocations.Get(g.DB.ReadTxn(), tables.AllocationsByPod(pod.UID))
			row.Config = types.DeviceConfig{Network: "lan", MAC: mac}
			if !c.hasClaim {
				pod.UID = "plain"
				pod.Spec.ResourceClaims = nil
			}
			pod.Annotations = map[string]string{podaddress.MACKey(c.network): mac}
			require.NoError(t, g.pods.Update(pod))
			require.Equal(t, c.hasClaim, len(warned) == 0, "another claim of the pod may not be prepared yet")
			_, err := g.CheckContainer(sandboxOf(pod.Namespace, pod.UID), "app", nil)
			require.NoError(t, err)
			require.Equal(t, c.want, warned[pod.UID])

			clear(warned)
			pod.Status.Phase = corev1.PodRunning
			require.NoError(t, g.pods.Update(pod))
			require.Empty(t, warned, "a change of the status repeats nothing")
			pod.Annotations[podaddress.MACKey("iot")] = mac
			require.NoError(t, g.pods.Update(pod))
			require.Equal(t, ReasonAnnotationNotApplied, warned[pod.UID])
		})
	}
}
