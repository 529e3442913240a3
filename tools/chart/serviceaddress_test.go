// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// checkServiceAddress lets the agent of worker1 do only the steps of its role in the status of a Service's address.
func (c *cluster) checkServiceAddress(t *testing.T, agentClient dynamic.Interface) {
	const name, manifest = "storage.192.0.2.53", `
apiVersion: cilium.io/v2alpha1
kind: CiliumNetworkDriverAddress
metadata: {name: %s}
spec: {network: storage, address: 192.0.2.53, namespace: default, service: dns}`
	resource := v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.AddressResource)
	agent := agentClient.Resource(resource)
	admin := c.objects.Resource(resource)

	for _, owner := range []string{"service: dns, node: worker1", "node: worker1"} {
		_, err := admin.Create(t.Context(), object(t, strings.Replace(manifest, "service: dns", owner, 1), name), metav1.CreateOptions{})
		require.ErrorContains(t, err, "needs either service, or all of node")
	}

	const operatorOnly = "only the operator allocates and releases"
	_, err := agent.Create(t.Context(), object(t, manifest, name), metav1.CreateOptions{})
	require.ErrorContains(t, err, operatorOnly)
	_, err = admin.Create(t.Context(), object(t, manifest, name), metav1.CreateOptions{})
	require.NoError(t, err)
	require.ErrorContains(t, agent.Delete(t.Context(), name, metav1.DeleteOptions{}), operatorOnly)

	write := func(client dynamic.ResourceInterface, fields string) error {
		present, err := admin.Get(t.Context(), name, metav1.GetOptions{})
		require.NoError(t, err)
		present.Object["status"] = object(t, "{kind: Any, status: {addresses: [192.0.2.53], %s}}", fields).Object["status"]
		_, err = client.UpdateStatus(t.Context(), present, metav1.UpdateOptions{})
		return err
	}
	const (
		own      = "{name: a, uid: a, node: worker1, address: 192.0.2.1}"
		second   = "{name: b, uid: b, node: worker2, address: 192.0.2.2}"
		third    = "{name: c, uid: c, node: worker3, address: 192.0.2.3}"
		holds    = "term: 5, holder: " + own + ", standby: " + second
		standsBy = "term: 5, holder: " + second + ", standby: " + own
		outside  = "term: 5, holder: " + second + ", standby: " + third

		wrongRole = "may only give a Service's address up as its holder"
		wrongNode = "may only remove its own node"
	)
	for _, step := range []struct{ before, after, refusal string }{
		{standsBy, standsBy + ", handshake: Requested", ""},
		{standsBy, "term: 6, unreportedMove: HolderSilent, formerNodes: [worker2], holder: " + own, ""},
		{"standby: " + own, "term: 6, holder: " + own, ""},
		{standsBy, "term: 5, holder: " + own, "must grow"},
		{standsBy, "term: 6, formerNodes: [worker3], holder: " + own, wrongNode},
		{standsBy, "term: 6, holder: " + third, wrongRole},
		{standsBy, "term: 5, standby: " + own, wrongRole},
		{standsBy, standsBy + ", gateway: 192.0.2.9", wrongRole},

		{holds, holds + ", handshake: Refused", ""},
		{holds, "term: 5, handshake: Released, standby: " + second, ""},
		{holds, "term: 9, holder: " + own + ", standby: " + second, ""},
		{holds, "term: 4, holder: " + own + ", standby: " + second, "must grow"},
		{holds, "term: 5, holder: " + own, wrongRole},
		{holds, "term: 6, holder: " + third + ", standby: " + second, wrongRole},

		{outside + ", formerNodes: [worker1, worker4]", outside + ", formerNodes: [worker4]", ""},
		{outside + ", formerNodes: [worker1, worker4]", outside + ", formerNodes: [worker1]", wrongNode},
		{outside, "term: 6, holder: " + own, wrongRole},
		{outside, "term: 6, holder: " + third, wrongRole},
		{outside, "term: 5, holder: " + second + ", standby: " + own, wrongRole},
		{outside, outside + ", handshake: Refused", wrongRole},
	} {
		require.NoError(t, write(admin, step.before))
		if err := write(agent, step.after); step.refusal == "" {
			require.NoError(t, err, "%+v", step)
		} else {
			require.ErrorContains(t, err, step.refusal, "%+v", step)
		}
	}
}
