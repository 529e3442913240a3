// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// releasedObjects returns each release's sample of that name. The annotation is unexported, so its
// compatibility test is here and not in test/compat.
func releasedObjects(t *testing.T, name string) (objects []*unstructured.Unstructured) {
	paths, err := filepath.Glob("../../../api/released/*/stored/resources/" + name)
	require.NoError(t, err)
	require.NotEmpty(t, paths)
	for _, path := range paths {
		data, err := os.ReadFile(path)
		require.NoError(t, err)
		object := &unstructured.Unstructured{}
		require.NoError(t, object.UnmarshalJSON(data))
		objects = append(objects, object)
	}
	return objects
}

func TestCompatNetworkAnnotations(t *testing.T) {
	for _, object := range releasedObjects(t, "network-ndev.json") {
		require.True(t, isOfEarlierRelease(object), "Keep the released annotation.")
	}
}
