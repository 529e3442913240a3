// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimparams"
)

func TestBridgePort(t *testing.T) {
	cfg, err := ParseDeviceConfig([]byte(`{"bridgePort": {"trunk": [10, "11", "20-4094"], "isolated": true}}`))
	require.NoError(t, err)
	require.Equal(t, "bridgePort", claimparams.Reserved(cfg, false)[0].Name, "a pool for networks must refuse a claim's trunk")
	stored, err := json.Marshal(cfg)
	require.NoError(t, err)
	require.JSONEq(t, `{"bridgePort": {"trunk": [10, 11, "20-4094"], "isolated": true}}`, string(stored))

	for _, trunk := range []string{`[]`, `10`, `[0]`, `[4095]`, `["30-20"]`, `[null]`, `[1.5]`, `["1-"]`, `[{}]`} {
		_, err := ParseDeviceConfig([]byte(`{"bridgePort": {"trunk": ` + trunk + `}}`))
		require.ErrorIs(t, err, errTrunk, trunk)
	}
}
