// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package crdtest gives tests the CRDs of the previous release.
package crdtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/util/version"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/crds"
)

// Previous returns the newest release that has a baseline in the repository, and that release's CRDs.
func Previous(t testing.TB, repository string) (release string, all []*apiextensionsv1.CustomResourceDefinition) {
	t.Helper()
	baselines := filepath.Join(repository, "api", "released")
	directories, err := filepath.Glob(filepath.Join(baselines, "v*"))
	require.NoError(t, err)
	newest := version.MajorMinor(0, 0)
	for _, directory := range directories {
		if v := version.MustParse(filepath.Base(directory)); v.GreaterThan(newest) {
			newest = v
		}
	}
	files, err := filepath.Glob(filepath.Join(baselines, "v"+newest.String(), "cilium.io_*.yaml"))
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		manifest, err := os.ReadFile(file)
		require.NoError(t, err)
		crd := &apiextensionsv1.CustomResourceDefinition{}
		require.NoError(t, yaml.Unmarshal(manifest, crd))
		all = append(all, crd)
	}
	return newest.String(), all
}

// Outdated returns the CRDs of the previous release. It skips the test if no field has been added since.
func Outdated(t testing.TB, repository string) []*apiextensionsv1.CustomResourceDefinition {
	t.Helper()
	release, previous := Previous(t, repository)
	if countFields(previous) == countFields(crds.Objects()) {
		t.Skip("the CRDs have the same fields as those of release " + release)
	}
	return previous
}

func countFields(all []*apiextensionsv1.CustomResourceDefinition) (n int) {
	var count func(*apiextensionsv1.JSONSchemaProps)
	count = func(schema *apiextensionsv1.JSONSchemaProps) {
		if schema.Items != nil {
			count(schema.Items.Schema)
		}
		for _, property := range schema.Properties {
			n++
			count(&property)
		}
	}
	for _, crd := range all {
		count(crd.Spec.Versions[0].Schema.OpenAPIV3Schema)
	}
	return n
}
