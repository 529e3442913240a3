// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/mounts"
)

func TestPluginDirMustBeTheNodes(t *testing.T) {
	config := Config{KubeletRootDir: "/k", DriverName: "nics.example.com"}
	registry := mounts.Table{{MountPoint: "/k/plugins_registry"}}
	for _, dir := range []string{"/k", "/k/plugins", "/k/plugins/nics.example.com"} {
		require.NoError(t, config.checkVisible(append(mounts.Table{{MountPoint: dir}}, registry...)), dir)
	}
	require.NoError(t, config.checkVisible(nil), "the agent runs on the node itself")
	other := append(mounts.Table{{MountPoint: "/k/plugins/networkdriver.cilium.io"}}, registry...)
	require.ErrorContains(t, config.checkVisible(other), "add nics.example.com to the Helm value driverNames")
}
