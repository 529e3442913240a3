// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// checkSharedAddress migrates a virtual machine to the agent's node, worker1, and away again. The agent adds and
// removes only its own node.
func (c *cluster) checkSharedAddress(t *testing.T, agentClient dynamic.Interface) {
	const name, refused = "storage.192.0.2.30", "the agent of node worker1 may not write an address"
	resource := v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.AddressResource)
	agent := agentClient.Resource(resource)
	other := c.objects.Resource(resource)
	user := func(node string) string {
		return `"node": "` + node + `", "claim": {"name": "c", "uid": "` + node + `"}, "pod": {"name": "p", "uid": "` + node +
			`"}, "request": "net", "device": "vf1"`
	}
	update := func(client dynamic.ResourceInterface, patch string) error {
		// Agents may not patch, so the administrator's dry run computes the object.
		o, err := other.Patch(t.Context(), name, types.MergePatchType, []byte(patch), metav1.PatchOptions{DryRun: dryRun})
		require.NoError(t, err)
		_, err = client.Update(t.Context(), o, metav1.UpdateOptions{})
		return err
	}
	join := func(node string) string { return `{"spec": {"secondUser": {` + user(node) + `}}}` }
	promote := func(node string) string { return `{"spec": {"secondUser": null, ` + user(node) + `}}` }
	const leave = `{"spec": {"secondUser": null}}`

	_, err := other.Create(t.Context(), object(t, `
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverAddress
metadata: {name: %s}
spec: {network: storage, address: 192.0.2.30, namespace: default, virtualMachine: {name: db, uid: u, interface: pod0}, %s}
`, name, user("worker2")), metav1.CreateOptions{})
	require.NoError(t, err)
	require.ErrorContains(t, update(agent, join("worker3")), refused)
	require.ErrorContains(t, update(agent, `{"metadata": {"annotations": {"a": "b"}}}`), refused)
	require.NoError(t, update(agent, join("worker1")))
	require.ErrorContains(t, update(agent, promote("worker1")), refused)
	require.ErrorContains(t, update(agent, `{"metadata": {"labels": {"a": "b"}}}`), refused)
	require.NoError(t, update(agent, leave))

	require.NoError(t, update(agent, join("worker1")))
	require.NoError(t, update(other, promote("worker1")))
	require.NoError(t, update(other, join("worker2")))
	require.ErrorContains(t, update(agent, leave), refused)
	require.ErrorContains(t, agent.Delete(t.Context(), name, metav1.DeleteOptions{}), refused)
	require.NoError(t, update(agent, promote("worker2")))
}
