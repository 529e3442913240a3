// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

func (c *cluster) testOperatorPolicy(t *testing.T) {
	const (
		generated = `networkdriver.cilium.io/multus-annotation: "true"`
		managed   = "endpointslice.kubernetes.io/managed-by: networkdriver.cilium.io"
		metadata  = "metadata: {namespace: default, name: %s, labels: {%s}}"
		slice     = "{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, addressType: IPv4, " + metadata + "}"
		template  = "{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, spec: {spec: {}}, " + metadata + "}"
		pod       = "{apiVersion: v1, kind: Pod, spec: {containers: [{name: c, image: i}]}, " + metadata + "}"
	)
	ctx := t.Context()
	values := enabled()
	values["multusAnnotations"] = map[string]any{"enabled": true}
	c.install(t, values, Options{})
	operator := c.agentClient(t, "kube-system", "cilium-network-driver-operator", "")
	create := func(kind, labels string) error {
		o := object(t, kind, "new", labels)
		_, err := c.resource(t, operator, o).Create(ctx, o, metav1.CreateOptions{DryRun: dryRun})
		return err
	}
	require.Eventually(t, func() bool { return create(template, generated) == nil }, testTimeout, 50*time.Millisecond,
		"the policy of a release with the webhook takes effect")
	for kind, labels := range map[string]string{slice: managed + `, service.kubernetes.io/headless: ""`, template: generated} {
		waitDenied(t, func() error { return create(kind, "") }, "that it manages")
		require.NoError(t, create(kind, labels))
		own, other := object(t, kind, "own", labels), object(t, kind, "other", "")
		require.NoError(t, c.apply(t, "", metav1.PatchOptions{}, own, other))
		objects := c.resource(t, operator, own)
		require.NoError(t, objects.Delete(ctx, "own", metav1.DeleteOptions{}))
		require.ErrorContains(t, objects.Delete(ctx, "other", metav1.DeleteOptions{}), "that it manages")
	}
	require.ErrorContains(t, create(slice, managed), "headless")
	live := object(t, template, "live", "")
	live.SetAnnotations(map[string]string{"networkdriver.cilium.io/nad-digest": "0"})
	_, err := c.resource(t, operator, live).Create(ctx, live, metav1.CreateOptions{DryRun: dryRun})
	require.NoError(t, err)
	relabeled := object(t, slice, "other", managed)
	_, err = c.resource(t, operator, relabeled).Update(ctx, relabeled, metav1.UpdateOptions{})
	require.ErrorContains(t, err, "that it manages")

	own := object(t, pod, "own", generated)
	require.NoError(t, c.apply(t, "", metav1.PatchOptions{}, own, object(t, pod, "other", "")))
	patch := func(name, body string) error {
		_, err := c.resource(t, operator, own).
			Patch(ctx, name, types.StrategicMergePatchType, []byte(body), metav1.PatchOptions{}, "status")
		return err
	}
	const status = `{"metadata": {"annotations": {"k8s.v1.cni.cncf.io/network-status": "[]",
		"networkdriver.cilium.io/allocated": "true"}},
		"status": {"conditions": [{"type": "networkdriver.cilium.io/any", "status": "True"}]}}`
	require.NoError(t, patch("own", status))
	require.ErrorContains(t, patch("other", status), "that it manages")
	for _, body := range []string{
		`{"metadata": {"labels": {"app": "db"}}}`,
		`{"metadata": {"annotations": {"a": "b"}}}`,
		`{"metadata": {"annotations": {"meta.helm.sh/release-name": null}}}`,
		`{"status": {"podIP": "192.0.2.1"}}`,
		`{"status": {"conditions": [{"type": "Ready", "status": "True"}]}}`,
	} {
		require.ErrorContains(t, patch("own", body), "may change only", body)
	}
}
