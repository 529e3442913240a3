// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// TestMultusAnnotations compares the webhook's objects with the plain manifest, which the operator's tests run with.
// That manifest has no certificate, so the chart's output is the same on every run.
func TestMultusAnnotations(t *testing.T) {
	webhookObjects := func(values map[string]any) (found []*unstructured.Unstructured) {
		for _, object := range objects(t, render(t, values, Options{}).YAML()) {
			if object.GetName() == "cilium-network-driver-multus" {
				object.SetLabels(nil)
				found = append(found, object)
			}
		}
		return found
	}
	values := enabled()
	require.Empty(t, webhookObjects(values), "the webhook is off by default")

	manifest, err := os.ReadFile("../../install/kubernetes/multus-annotations.yaml")
	require.NoError(t, err)
	values["multusAnnotations"] = map[string]any{"enabled": true}
	require.ElementsMatch(t, objects(t, manifest), webhookObjects(values))

	values["operator"] = map[string]any{"enabled": false}
	_, err = Render(values, Options{})
	require.ErrorContains(t, err, "multusAnnotations.enabled needs the operator")
}

func TestLiveNADs(t *testing.T) {
	values := enabled()
	nads := map[string]any{"namespaceSelector": "nads=live", "installCRD": true}
	require.NotContains(t, string(render(t, values, Options{}).YAML()), "network-attachment-definitions")

	values["multusAnnotations"] = map[string]any{"enabled": true, "nads": nads}
	rendered := render(t, values, Options{}).YAML()
	require.Contains(t, string(rendered), "network-driver-nad-namespaces: nads=live")
	all := objects(t, rendered)
	for _, object := range all {
		object.SetLabels(nil)
		object.SetAnnotations(nil)
	}
	manifest, err := os.ReadFile("../../install/kubernetes/live-nads.yaml")
	require.NoError(t, err)
	require.Subset(t, all, objects(t, manifest))

	values["multusAnnotations"] = map[string]any{"nads": nads}
	_, err = Render(values, Options{})
	require.ErrorContains(t, err, "needs the webhook")
}
