// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFindManifests(t *testing.T) {
	found, err := findManifests("../..")
	require.NoError(t, err)
	require.Contains(t, found, `"kind":"CiliumNetworkDriverNodeConfig"`)
	require.Contains(t, found, `"extendedResourceName":"example.com/vf"`)
	require.NotContains(t, found, `"kind":"Pod"`)
}
