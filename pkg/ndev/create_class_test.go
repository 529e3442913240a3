// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ndev

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// The operator builds the same class and template from a network's field as the command does from its flags.
func TestCreateWritesTheClassOfANetwork(t *testing.T) {
	for flags, class := range map[string]v2alpha1.NetworkDeviceClass{
		"": {}, "--dpdk": {Driver: "vfio-pci"}, "--rdma --interface rdma0": {RDMA: true, PodIfName: "rdma0"},
	} {
		streams, _, out, _ := genericiooptions.NewTestIOStreams()
		cmd := Command(streams)
		cmd.SetArgs(strings.Fields("create fast --sriov ens1f0 --pool vfs --dry-run -o yaml -n default " + flags))
		require.NoError(t, cmd.ExecuteContext(t.Context()))
		network := blueprint.Network("fast",
			v2alpha1.CiliumNetworkDriverNetworkSpec{Pools: []string{"vfs"}, DeviceClass: &class})
		access := blueprint.AccessOf(network, v2alpha1.DefaultDriverName)
		for _, object := range []runtime.Object{access.Class(), access.Template("default")} {
			manifest, err := blueprint.Manifest(object)
			require.NoError(t, err)
			want, err := yaml.Marshal(manifest)
			require.NoError(t, err)
			require.Contains(t, out.String(), string(want))
		}
	}
}
