// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package compat

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// An update through the Go types must keep every field of a stored object. tools/crdcompat checks the schemas.
func TestCustomResource(t *testing.T) {
	scheme := runtime.NewScheme()
	require.NoError(t, v2alpha1.AddToScheme(scheme))
	decoder := serializer.NewCodecFactory(scheme, serializer.EnableStrict).UniversalDeserializer()
	eachSample(t, "resources/*.json", func(t *testing.T, s sample) {
		object, _, err := decoder.Decode(s.data, nil, nil)
		require.NoError(t, err, unreadable)
		written, err := json.Marshal(object)
		require.NoError(t, err)
		require.JSONEq(t, string(s.data), string(written), different)
	})
}
