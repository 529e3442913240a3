// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/convert"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

// newNAD returns a macvlan NAD with more fields of the CNI configuration.
func newNAD(namespace, name, fields string) *unstructured.Unstructured {
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition",
		"metadata": map[string]any{"namespace": namespace, "name": name},
		"spec":     map[string]any{"config": `{"type": "macvlan", ` + fields + `}`},
	}}
}

func onEth1(cidr string) string {
	return fmt.Sprintf(`"master": "eth1", "ipam": {"type": "whereabouts", "range": %q}`, cidr)
}

func (c cluster) put(t *testing.T, object *unstructured.Unstructured) *unstructured.Unstructured {
	t.Helper()
	raw, err := json.Marshal(object)
	require.NoError(t, err)
	c.Apply(t, raw)
	require.NoError(t, c.Get(t.Context(), client.ObjectKeyFromObject(object), object))
	return object
}

// awaitNetworks waits until the networks of NADs are exactly these, as "users subnet". It returns their names.
func (c cluster) awaitNetworks(t *testing.T, want ...string) (names []string) {
	t.Helper()
	apitest.Eventually(t, func(collect *assert.CollectT) {
		list := &v2alpha1.CiliumNetworkDriverNetworkList{}
		got := []string{}
		require.NoError(collect, c.List(t.Context(), list))
		names = nil
		for _, n := range list.Items {
			if users := n.Annotations[multus.DefinitionsAnnotation]; users != "" {
				require.Equal(collect, []string{"macvlan-eth1"}, n.Spec.Pools)
				got = append(got, users+" "+n.Spec.Subnets[0].CIDR)
				names = append(names, n.Name)
			}
		}
		require.ElementsMatch(collect, want, got)
	})
	return names
}

func TestAPILiveNADs(t *testing.T) {
	c := startLiveCluster(t, "tenant")
	ctx := t.Context()
	stop := c.startOperator(t)

	t.Log("A migration has converted one NAD. Its class serves other NADs once it is published.")
	migrated := newNAD("red", "old", onEth1("10.1.0.0/24"))
	result, err := convert.Convert([]manifest.Object{{Content: migrated.Object}},
		convert.Options{DriverName: v2alpha1.DefaultDriverName})
	require.NoError(t, err)
	for _, object := range append(result.Objects, migrated) {
		c.put(t, object)
	}
	publish := func(namespaces string) {
		class := &resourceapi.DeviceClass{}
		require.NoError(t, c.Get(ctx, client.ObjectKey{Name: "macvlan-eth1.networkdriver.cilium.io"}, class))
		class.Annotations[multus.ClassNamespacesAnnotation] = namespaces
		require.NoError(t, c.Update(ctx, class))
	}
	c.put(t, newNAD("blue", "lan", onEth1("10.2.0.0/24")))
	lan := c.put(t, newNAD("red", "lan", onEth1("10.2.0.0/24")+`, "color": "red"`))
	c.RequireEvent(t, lan, "NotConverted", `nad-device="macvlan eth1 bridge"`)
	publish("red, blue")
	c.RequireEvent(t, lan, "ConvertedWithChanges", "color")
	c.awaitAdmission(t, "lan", "")
	names := c.awaitNetworks(t, "red/old 10.1.0.0/24", "red/lan 10.2.0.0/24")
	untouched := &resourceapi.ResourceClaimTemplate{}
	require.NoError(t, c.Get(ctx, client.ObjectKeyFromObject(migrated), untouched))
	require.NotContains(t, untouched.Labels, v2alpha1.LiveNADLabel)
	foreign := newPod("foreign", "red/lan", 0)
	foreign.Namespace = "blue"
	require.ErrorContains(t, c.Create(ctx, foreign), "is not available to namespace blue")

	t.Log("A NAD gets nothing that belongs to others.")
	for name, refused := range map[string]struct{ fields, message string }{
		"parent":  {`"master": "eth0"`, `"macvlan eth0 bridge"`},
		"mode":    {`"master": "eth1", "mode": "private"`, `"macvlan eth1 private"`},
		"overlap": {onEth1("10.1.0.0/25"), "overlap with those of another network"},
		"storage": {`"master": "eth1"`, "managed by someone else"},
		"broken":  {`"master"`, "spec.config"},
	} {
		nad := c.put(t, newNAD("red", name, refused.fields))
		c.RequireEvent(t, nad, "NotConverted", refused.message)
		require.NoError(t, c.Delete(ctx, nad))
	}

	t.Log("Equal NADs share a network. Changes keep the networks, whose addresses pods may hold.")
	c.Apply(t, []byte("apiVersion: v1\nkind: Namespace\nmetadata: {name: blue, labels: {tenant: blue}}"))
	c.awaitNetworks(t, "red/old 10.1.0.0/24", "blue/lan,red/lan 10.2.0.0/24")
	c.RequireEvent(t, c.put(t, newNAD("red", "lan", onEth1("10.2.0.0/23"))), "NotConverted", "the same settings")
	c.awaitAdmission(t, "lan", "")
	c.put(t, newNAD("blue", "lan", onEth1("10.2.0.0/23")))
	c.put(t, newNAD("red", "old", onEth1("10.1.0.0/23")))
	require.Equal(t, names, c.awaitNetworks(t, "red/old 10.1.0.0/23", "blue/lan,red/lan 10.2.0.0/23"))

	t.Log("A workload's pod is replaced if its NAD changes before it starts.")
	c.put(t, newNAD("red", "late", `"master": "eth1.10"`))
	c.awaitAdmission(t, "late", "")
	bare, replica := newPod("bare", "late", 0), newPod("replica", "late", 0)
	replica.OwnerReferences = []metav1.OwnerReference{
		{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: "app", UID: "app", Controller: new(true)},
	}
	require.NoError(t, c.Create(ctx, bare))
	require.NoError(t, c.Create(ctx, replica))
	c.put(t, newNAD("red", "late", `"master": "eth1.20"`))
	c.RequireEvent(t, replica, reasonOutdated, "Replacing the pod")
	require.True(t, apierrors.IsNotFound(c.Get(ctx, client.ObjectKeyFromObject(replica), replica)))
	require.NoError(t, c.Get(ctx, client.ObjectKeyFromObject(bare), bare))

	t.Log("The operator cleans up after what happened while it was down, but deletes no converted network.")
	stop()
	require.NoError(t, c.Delete(ctx, migrated))
	publish("blue")
	c.startOperator(t)
	c.awaitNetworks(t, "red/old 10.1.0.0/23", "blue/lan 10.2.0.0/23")
	for _, name := range []string{"old", "lan", "late"} {
		c.awaitAdmission(t, name, "is not available")
	}

	t.Log("The operator also cleans up after the CRD of NADs.")
	crd := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
		"metadata": map[string]any{"name": "network-attachment-definitions.k8s.cni.cncf.io"},
	}}
	require.NoError(t, c.Delete(ctx, crd))
	c.awaitNetworks(t, "red/old 10.1.0.0/23")
}
