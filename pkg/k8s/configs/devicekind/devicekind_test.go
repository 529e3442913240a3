// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicekind_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/crds"
	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

func TestTableHasTheKindsOfTheCRD(t *testing.T) {
	var inTable, inCRD []string
	for _, kind := range devicekind.All {
		inTable = append(inTable, strconv.Quote(kind.Name))
	}
	for _, crd := range crds.Objects() {
		if crd.Spec.Names.Kind != v2alpha1.NodeConfigKind {
			continue
		}
		pool := crd.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties["spec"].Properties["pools"].Items.Schema
		for _, name := range pool.Properties["filter"].Properties["deviceManagers"].Items.Schema.Enum {
			inCRD = append(inCRD, string(name.Raw))
		}
	}
	require.ElementsMatch(t, inCRD, inTable, "each kind needs a row in devicekind.All")
}

func TestPluginsWithAParent(t *testing.T) {
	for plugin, want := range map[string]bool{
		"macvlan": true, "ipvlan": true, "vlan": true, "ipoib": true, "bridge": true,
		"sriov": false, "ib-sriov": false, "host-device": false, "bond": false, "": false,
	} {
		require.Equal(t, want, devicekind.OfPlugin(plugin).HasParent, plugin)
	}
}
