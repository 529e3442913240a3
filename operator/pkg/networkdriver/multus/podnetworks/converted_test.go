// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/multus/convert"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

// TestConvertedObjects checks that the webhook accepts the converter's output.
func TestConvertedObjects(t *testing.T) {
	input, err := manifest.Read([]string{"../../../../../pkg/multus/convert/testdata/cluster.yaml"}, nil)
	require.NoError(t, err)
	result, err := convert.Convert(input,
		convert.Options{DriverName: v2alpha1.DefaultDriverName, ResourcePrefix: "openshift.io"})
	require.NoError(t, err)
	objects := fakeObjects(t)
	for _, object := range result.Objects {
		_ = objects.Delete(t.Context(), object) // The other tests' objects have some of the same names.
		require.NoError(t, objects.Create(t.Context(), object))
	}

	p, err := planFor(t, objects, "blue", `[{"name": "red/leg"}, {"name": "red/leg"},
		{"name": "red/pair", "interface": "bond0"}, {"name": "red/storage", "ips": ["192.0.2.20/24"]},
		{"name": "default/office", "ips": ["203.0.113.7/24"], "mac": "02:00:00:00:00:07", "default-route": ["203.0.113.1"]}]`)
	require.NoError(t, err)
	require.Equal(t, map[corev1.ResourceName][]string{"openshift.io/fast_vfs": {"net1", "net2", "net4"}}, p.Replaced)
	var parameters []string
	for _, c := range p.Claims {
		parameters = append(parameters, string(c.Template.Spec.Spec.Devices.Config[0].Opaque.Parameters.Raw))
	}
	require.Equal(t, []string{
		`{"bond":{"allowSamePF":true,"mode":"ActiveBackup"},"cni":{"plugin":"bond","replaceDefaultRoutes":true,` +
			`"before":["net4","net5"]},"network":"red-pair","podIfName":"bond0"}`,
		`{"addresses":["192.0.2.20"],"cni":{"plugin":"sriov","replaceDefaultRoutes":true,"before":["net5"]},` +
			`"network":"red-storage","podIfName":"net4"}`,
		`{"addresses":["203.0.113.7/24"],"cni":{"plugin":"macvlan","routes":[{"to":"10.8.0.0/16","via":"203.0.113.1"}],` +
			`"replaceDefaultRoutes":true},"mac":"02:00:00:00:00:07","network":"office","podIfName":"net5",` +
			`"routes":[{"to":"0.0.0.0/0","via":"203.0.113.1","preferred":true}]}`,
	}, parameters)
}
