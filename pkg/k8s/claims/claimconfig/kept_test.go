// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimparams"
	"github.com/cilium/networkdriver/pkg/policyroute"
)

// A NIC that keeps its addresses can have no VLAN, no other addresses, and no network with subnets.
func TestKeepAddresses(t *testing.T) {
	for parameters, want := range map[string]string{
		`{"keepAddresses":"true"}`:                                               `keepAddresses: a JSON string is not a bool`,
		`{"keepAddresses":null}`:                                                 `keepAddresses: null is not a value; leave the field out`,
		`{"keepAddresses":true,"vlan":5}`:                                        `vlan: 5 cannot be combined with keepAddresses`,
		`{"keepAddresses":true,"driver":"vfio-pci"}`:                             `keepAddresses: cannot be combined with driver vfio-pci`,
		`{"keepAddresses":true,"addresses":["192.0.2.10/24"]}`:                   `addresses: cannot be combined with keepAddresses`,
		`{"keepAddresses":true,"routes":[{"to":"10.0.0.0/8","via":"fe80::1"}]}`:  `routes: cannot be combined with keepAddresses`,
		`{"keepAddresses":true,"routes":[{"to":"10.0.0.0/8","via":"10.0.0.1"}]}`: `routes: cannot be combined with keepAddresses`,
	} {
		_, err := ParseDeviceConfig([]byte(parameters))
		require.ErrorContains(t, err, want, parameters)
	}
	cfg, err := ParseDeviceConfig([]byte(`{"keepAddresses":true,"network":"rails"}`))
	require.NoError(t, err)
	require.Equal(t, "keepAddresses", claimparams.Reserved(cfg, false)[0].Name, "a pool that has claims name networks refuses it")
	require.NoError(t, cfg.CheckKept())

	derives := &Network{Derive: &policyroute.Config{}}
	gives := &Network{Offer: &Offer{}}
	cfg.Joined = derives
	require.NoError(t, cfg.CheckKept())
	cfg.Joined = gives
	require.ErrorContains(t, cfg.CheckKept(), "keepAddresses: network rails has subnets")
	cfg.KeepAddresses = false
	require.NoError(t, cfg.CheckKept())
	cfg.Joined = derives
	require.ErrorContains(t, cfg.CheckKept(), "network: rails derives routes and has no subnets")
	require.NotNil(t, DeviceConfig{KeepAddresses: true}.InPod(), "the link is configured in the pod")
}
