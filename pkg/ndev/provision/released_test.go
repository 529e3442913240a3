// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// releasedObjects returns each release's sample of that name. The annotations' formats are unexported, so their
// compatibility tests are here and not in test/compat.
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

func TestCompatConfigAnnotations(t *testing.T) {
	for _, object := range releasedObjects(t, "clusterconfig-ndev.json") {
		c := decodeConfig(object)
		written, err := c.encode()
		require.NoError(t, err)
		require.Equal(t, object.GetAnnotations(), written.GetAnnotations(), "Keep the released JSON tags.")
		require.True(t, c.isOurs(), "Keep the released annotation and the names of its parts.")
		require.NotEmpty(t, c.groups)
		for _, g := range c.groups {
			require.NotEmpty(t, g.uses, "Keep the released annotation.")
		}
	}
}

func TestCompatDelete(t *testing.T) {
	unneeded := func(*use) bool { return false }
	for _, object := range releasedObjects(t, "clusterconfig-ndev.json") {
		c := decodeConfig(object)
		require.NoError(t, c.unwritable)
		for _, network := range []string{"storage", "lan"} {
			result, err := c.remove(network, unneeded)
			require.NoError(t, err)
			require.Empty(t, result.kept)
		}
		require.Equal(t, configSpec{DriverName: v2alpha1.DefaultDriverName}, c.spec)
		require.JSONEq(t, "{}", string(c.groups[0].Patch.Raw))

		edited := decodeConfig(object)
		edited.groups[0].spec.DeviceManagerConfigs.SRIOV.Ifaces[0].WaitForDrain = true
		result, err := edited.remove("storage", unneeded)
		require.NoError(t, err)
		require.Contains(t, result.kept, partVFCount)
		require.Empty(t, edited.groups[0].spec.Pools)
		require.Len(t, edited.groups[0].spec.DeviceManagerConfigs.SRIOV.Ifaces, 1)
	}
}

func TestCompatNetworkAnnotations(t *testing.T) {
	for _, object := range releasedObjects(t, "network-ndev.json") {
		require.True(t, wasCreatedHere(object), "Keep the released annotation.")
		network, err := decode[v2alpha1.CiliumNetworkDriverNetwork](object)
		require.NoError(t, err)
		settings := network.Annotations[settingsAnnotation]
		require.Equal(t, settings, describeSettings(parseFlags(settings), &network.Spec),
			"Keep the spelling and the order of the released flags.")
	}
}
