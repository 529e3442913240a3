// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

func TestDefinitionUsesPublishedClasses(t *testing.T) {
	var classes []resourceapi.DeviceClass
	require.NoError(t, yaml.Unmarshal([]byte(strings.ReplaceAll(`
- metadata: {name: tagged, annotations: {NAD-device: macvlan eth1.10 bridge, NAD-pools: ten}}
- metadata: {name: no-pools, annotations: {NAD-device: macvlan eth2 bridge}}
- metadata: {name: plain, annotations: {NAD-device: example.com/plain, NAD-pools: c}}
- metadata: {name: verbs, annotations: {NAD-device: example.com/verbs, NAD-pools: c}}
  spec: {config: [{opaque: {driver: nics.example.com, parameters: {rdma: true}}}]}
- metadata: {name: dpdk, annotations: {NAD-device: example.com/vf, NAD-pools: "b, a", NAD-mtu: "9000"}}
  spec:
    selectors: [{cel: {expression: device.driver == "nics.example.com"}}]
    config: [{opaque: {driver: nics.example.com, parameters: {driver: vfio-pci}}}]
`, "NAD", "networkdriver.cilium.io/nad")), &classes))
	var options Options
	define := func(resource, config string) (*Definition, error) {
		return NewDefinition(manifest.Object{Content: map[string]any{
			"metadata": map[string]any{
				"namespace": "red", "name": "n", "annotations": map[string]any{multus.ResourceNameAnnotation: resource},
			},
			"spec": map[string]any{"config": config},
		}}, classes, options)
	}

	d, err := define("", `{"type": "macvlan", "master": "eth1.10", "ipam": {"type": "dhcp"}}`)
	require.NoError(t, err)
	require.Zero(t, d.Network.Vlan, "the published parent adds the tag")
	require.Equal(t, "tagged", d.Template("n").Spec.Spec.Devices.Requests[0].Exactly.DeviceClassName)

	d, err = define("example.com/vf", `{"type": "sriov", "trust": "on"}`)
	require.NoError(t, err)
	require.Empty(t, d.Notes)
	require.Equal(t, []string{"a", "b"}, d.Network.Pools)
	require.EqualValues(t, 9000, d.Network.MTU)
	require.Equal(t, "nics.example.com", d.Template("n").Spec.Spec.Devices.Config[0].Opaque.Driver)

	require.NotContains(t, fmt.Sprint(d.Notes), "allowSpoofing")

	d, err = define("example.com/vf", `{"type": "sriov", "spoofchk": "off", "mac": "02:00:00:00:00:07"}`)
	require.NoError(t, err)
	require.False(t, d.Network.AllowSpoofing || d.Network.AllowChosenMAC, "a tenant writes the NAD")
	require.Contains(t, fmt.Sprint(d.Notes), "allowSpoofing")

	for resource, isGranted := range map[string]bool{"example.com/plain": false, "example.com/verbs": true} {
		d, err = define(resource, `{"plugins": [{"type": "sriov", "trust": "on"}, {"type": "rdma"}]}`)
		require.NoError(t, err)
		parameters := string(d.Template("n").Spec.Spec.Devices.Config[0].Opaque.Parameters.Raw)
		require.Equal(t, isGranted, strings.Contains(parameters, "rdma"), "the agent would refuse the claim")
		require.Equal(t, !isGranted, strings.Contains(fmt.Sprint(d.Notes), "not carried: the plugin rdma"))
	}

	const plain = `{"type": "macvlan", "master": "eth1.10"`
	const static = `, "ipam": {"type": "static", "addresses": [{"address": "10.0.0.5/24"}]}`
	for _, options.RestrictedPools = range [][]string{{"ten"}, {"other"}} {
		isRestricted := options.RestrictedPools[0] == "ten"
		d, err = define("", plain+"}")
		require.NoError(t, err)
		require.Equal(t, isRestricted, d.Network != nil, "a restricted pool refuses a claim without a network")
		d, err = define("", plain+static+"}")
		require.NoError(t, err)
		require.Equal(t, isRestricted, strings.Contains(fmt.Sprint(d.Notes), "cannot set addresses"))
		require.NotNil(t, d.Network, "the agent refuses such an address beside a network with its subnet")
		d, err = define("", plain+static+`, "capabilities": {"mac": true}}`)
		require.NoError(t, err)
		require.Equal(t, isRestricted, d.Network != nil, "a network would refuse the MAC address")
	}

	for config, message := range map[string]string{
		`{"type": "macvlan", "master": "eth1.20"}`:    "no DeviceClass is published",
		`{"type": "macvlan", "master": "eth2"}`:       "no DeviceClass is published",
		`{"type": "sriov", "ipam": {"type": "dhcp"}}`: "vfio-pci",
		strings.Repeat(" ", maxLiveConfig+1):          "must have at most",
		"":                                            "spec.config",
	} {
		_, err := define("example.com/vf", config)
		require.ErrorContains(t, err, message)
	}
}
