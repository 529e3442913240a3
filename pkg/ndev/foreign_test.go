// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/cilium/networkdriver/api/crds"
)

// With a foreign or outdated CRD, the NodeConfigs keep their last status, and Cilium's pods stay ready.
func TestNetworksShowAnUnusableCRD(t *testing.T) {
	outdated := crds.Objects()
	delete(outdated[0].Spec.Versions[0].Schema.OpenAPIV3Schema.Properties, "spec")
	for want, labeled := range map[string][]*apiextensionsv1.CustomResourceDefinition{
		"": crds.Objects(),

		"no agent prepares a device, because the CRD of":               crds.Objects()[1:],
		"lacks the field spec.*use the plugin of the driver's release": outdated,
	} {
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
		if want == "" {
			require.Regexp(t, "(?m)^lan .* 2/2$", list)
			require.NotContains(t, warnings, "CRD")
			continue
		}
		require.Regexp(t, "(?m)^lan .* 0/2$", list)
		for _, text := range []string{warnings, description} {
			require.Regexp(t, "(?s)"+want+".*--take-ownership", text)
		}
	}
}
