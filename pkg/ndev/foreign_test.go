// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/crds"
)

// With a foreign CRD, the NodeConfigs keep their last status, and Cilium's pods stay ready.
func TestNetworksShowAForeignCRD(t *testing.T) {
	for _, foreign := range []bool{false, true} {
		labeled := crds.Objects()
		if foreign {
			labeled = labeled[1:]
		}
		api := newFakeAPI(t, "testdata/networks.yaml")
		mux := http.NewServeMux()
		mux.Handle("/", api)
		mux.HandleFunc("/apis/apiextensions.k8s.io/", func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(map[string]any{"kind": "CustomResourceDefinitionList", "items": labeled})
		})
		server := httptest.NewServer(mux)
		t.Cleanup(server.Close)
		api.url = server.URL

		list, warnings, err := api.run("list")
		require.NoError(t, err)
		description, _, err := api.run("describe", "lan")
		require.NoError(t, err)
		if !foreign {
			require.Regexp(t, "(?m)^lan .* 2/2$", list)
			require.NotContains(t, warnings, "CRD")
			continue
		}
		require.Regexp(t, "(?m)^lan .* 0/2$", list)
		for _, text := range []string{warnings, description} {
			require.Regexp(t, "(?s)no agent prepares a device, because the CRD of .*--take-ownership", text)
		}
	}
}
