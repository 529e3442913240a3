// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ndev

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/ndev/provision"
)

// withoutUnmanaged makes the API server answer as if its CRDs lacked a pool's field unmanaged. It shows the server that
// field in another spelling.
type withoutUnmanaged struct{ http.RoundTripper }

func (w withoutUnmanaged) RoundTrip(request *http.Request) (response *http.Response, err error) {
	respell := func(body io.ReadCloser, from, to string) (io.ReadCloser, error) {
		defer body.Close()
		data, err := io.ReadAll(body)
		return io.NopCloser(bytes.NewReader(bytes.ReplaceAll(data, []byte(from), []byte(to)))), err
	}
	if request = request.Clone(request.Context()); request.ContentLength > 0 {
		if request.Body, err = respell(request.Body, `"unmanaged":`, `"UNMANAGED":`); err != nil {
			return nil, err
		}
	}
	if response, err = w.RoundTripper.RoundTrip(request); err == nil {
		response.Body, err = respell(response.Body, "UNMANAGED", "unmanaged")
	}
	return response, err
}

func (s *site) testCRDsWithoutUnmanaged(t *testing.T) {
	config := rest.CopyConfig(s.restConfig)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return withoutUnmanaged{next} })
	var out strings.Builder
	cluster, err := provision.Connect(config, &out)
	require.NoError(t, err)
	request := provision.Request{Name: "storage", Manager: devicekind.SRIOV, NIC: "ens1f0", VFs: 4, VLAN: 100}
	request.Namespaces = []string{"default"}
	_, err = cluster.Create(t.Context(), request, provision.Options{})
	require.NoError(t, err)
	require.Contains(t, out.String(), "Warning: The cluster cannot keep network managers off the VFs.")
	stored := s.snapshot(t)["ClusterConfig/all-nodes"]
	require.Contains(t, stored, "sriov-ens1f0")
	require.NotContains(t, stored, "unmanaged")
}
