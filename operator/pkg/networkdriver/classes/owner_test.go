// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package classes

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// kubectl ndev changes or deletes a network, and then deletes its objects. The cache can learn of the latter first.
func TestOutdatedNetworkGetsNoObject(t *testing.T) {
	scheme := runtime.NewScheme()
	require.NoError(t, errors.Join(resourceapi.AddToScheme(scheme), v2alpha1.AddToScheme(scheme)))
	cached := &network{ObjectMeta: metav1.ObjectMeta{Name: "lan", UID: "a", Generation: 1}}
	for state, stored := range map[string]metav1.ObjectMeta{
		"current": cached.ObjectMeta, "deleted": {Name: "other"},
		"changed": {Name: "lan", UID: "a", Generation: 2}, "recreated": {Name: "lan", UID: "b", Generation: 1},
	} {
		api := fake.NewClientBuilder().WithScheme(scheme).WithObjects(&network{ObjectMeta: stored}).
			WithIndex(&network{}, metav1.ObjectNameField, func(o client.Object) []string { return []string{o.GetName()} }).Build()
		w := owner{api, api, cached}
		access := &blueprint.Access{Network: "lan"}
		template := access.Template("red")
		for object, err := range map[client.Object]error{
			access.Class(): w.keepClass(t.Context(), access).err,
			template:       w.keepTemplate(t.Context(), client.ObjectKeyFromObject(template), template),
		} {
			require.Equal(t, state != "current", isStale(err), state)
			require.Equal(t, state == "current", api.Get(t.Context(), client.ObjectKeyFromObject(object), object) == nil, state)
		}
	}
}

// No pod gets its claim while its template is missing, and a quota can refuse the next template for a while.
func TestChangedSummaryKeepsTheTemplate(t *testing.T) {
	scheme := runtime.NewScheme()
	require.NoError(t, errors.Join(resourceapi.AddToScheme(scheme), v2alpha1.AddToScheme(scheme)))
	n := &network{ObjectMeta: metav1.ObjectMeta{Name: "lan", UID: "a", Generation: 1}}
	api := fake.NewClientBuilder().WithScheme(scheme).WithObjects(n).
		WithIndex(&network{}, metav1.ObjectNameField, func(client.Object) []string { return []string{n.Name} }).Build()
	key := client.ObjectKey{Namespace: "red", Name: "lan"}
	keep := func(summary, request string) *resourceapi.ResourceClaimTemplate {
		wanted := (&blueprint.Access{Network: "lan"}).Template("red")
		stored := &resourceapi.ResourceClaimTemplate{}
		wanted.Annotations = map[string]string{blueprint.SummaryAnnotation: summary}
		wanted.Spec.Spec.Devices.Requests[0].Name = request
		require.NoError(t, owner{api, api, n}.keepTemplate(t.Context(), key, wanted))
		require.NoError(t, api.Get(t.Context(), key, stored))
		require.Equal(t, summary, stored.Annotations[blueprint.SummaryAnnotation])
		return stored
	}
	first := keep(`{"mtu":1400}`, "net")
	first.Annotations["example.com/mark"] = "kept"
	require.NoError(t, api.Update(t.Context(), first))
	require.Contains(t, keep(`{"mtu":9000}`, "net").Annotations, "example.com/mark")
	require.NotContains(t, keep(`{"mtu":9000}`, "other").Annotations, "example.com/mark", "a spec is immutable")
}
