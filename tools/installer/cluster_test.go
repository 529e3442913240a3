// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/tools/chart"
)

func TestCheckServer(t *testing.T) {
	c, err := chart.Load()
	require.NoError(t, err)
	for _, tt := range []struct{ version, api, refusal string }{
		{"v1.34.1-gke.100", "v1", ""},
		{"v1.33.5+k3s1", "v1", "has Kubernetes v1.33.5+k3s1: upgrade it to 1.34"},
		{"v1.35.0", "v1beta1", "does not serve resource.k8s.io/v1"},
	} {
		mux := http.NewServeMux()
		mux.HandleFunc("GET /version", func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"gitVersion": %q}`, tt.version)
		})
		mux.HandleFunc("GET /apis/resource.k8s.io/"+tt.api, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"kind": "APIResourceList"}`)
		})
		server := httptest.NewServer(mux)
		t.Cleanup(server.Close)
		cluster := &cluster{config: &rest.Config{Host: server.URL}}
		if tt.refusal == "" {
			_, err := cluster.checkServer(c)
			require.NoError(t, err)
			continue
		}
		// Any further step would crash, because the cluster has no client and the options no Publish.
		require.ErrorContains(t, run(t.Context(), cluster, Options{Chart: c, PluginDir: t.TempDir()}), tt.refusal)
	}
}

func TestWithoutKubeconfig(t *testing.T) {
	t.Setenv("KUBECONFIG", filepath.Join(t.TempDir(), "missing"))
	t.Setenv("HELM_KUBECONTEXT", "")
	_, err := connect()
	require.ErrorContains(t, err, "set KUBECONFIG")
}
