// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestAdviceNamesTheFileOfAManagedConfig(t *testing.T) {
	for label, want := range map[string]string{
		"team":                             "kubectl edit ndcc all",
		"kustomize.toolkit.fluxcd.io/name": "edit the file from which Flux applies ClusterConfig all",
		"argocd.argoproj.io/instance":      "edit the file from which Argo CD applies ClusterConfig all",
	} {
		api := newFakeAPI(t, "testdata/networks.yaml")
		source := &unstructured.Unstructured{}
		source.SetGroupVersionKind(v2alpha1.SchemeGroupVersion.WithKind(v2alpha1.ClusterConfigKind))
		source.SetName("all")
		source.SetLabels(map[string]string{label: "a"})
		api.objects[v2alpha1.ClusterConfigResource] = []*unstructured.Unstructured{source}
		api.objects[v2alpha1.NodeConfigResource][1].SetAnnotations(map[string]string{v2alpha1.AnnotationClusterConfig: "all"})
		out, _, err := api.run("describe", "storage")
		require.NoError(t, err)
		require.Contains(t, out, want)
	}
}
