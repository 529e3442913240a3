// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodeconfig

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// For a CRD without a status, the API server answers a status write as if the object were deleted.
func TestForeignCRD(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"apiVersion": "cilium.io/v2alpha1", "kind": "CiliumNetworkDriverNodeConfigList",
			"items": [{"metadata": {"name": "node", "uid": "present"}, "spec": {"publishInterval": 10}}]}`)
	}))
	defer server.Close()
	c, err := NewClient(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	status := &v2alpha1.CiliumNetworkDriverNodeConfigStatus{}
	require.ErrorIs(t, c.writeStatus(t.Context(), "node", "present", status), errForeignCRD)
	require.True(t, apierrors.IsNotFound(c.writeStatus(t.Context(), "node", "deleted", status)))
}
