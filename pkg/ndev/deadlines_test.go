// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/cli-runtime/pkg/genericiooptions"
)

// The server accepts each request and never answers, as the API server does while etcd is paused.
func TestSilentAPIServer(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"status --wait --timeout=1s":        "raise --timeout",
		"create lan --dhcp --timeout=1s":    "raise --timeout",
		"check --wiring --yes --timeout=1s": "raise --timeout",
		"connectivity lan --timeout=1s":     "raise --timeout",
	} {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			start := time.Now()
			err := runAgainst(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, args)
			require.ErrorContains(t, err, want)
			require.Less(t, time.Since(start), requestTimeout)
		})
	}
}

func TestEachRequestHasADeadline(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "lan.yaml")
	require.NoError(t, os.WriteFile(file, []byte("{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverNetwork, "+
		"metadata: {name: lan}, spec: {namespaceSelector: {}, dhcp: {}}}"), 0o600))
	for _, args := range []string{
		"", "list", "describe lan", "pod app", "status", "diff -f " + file, "set lan --mtu 1400", "delete lan", "check",
		"convert", "policy app other 80", "capture app -w -", "observe app",
	} {
		var requests atomic.Int32
		err := runAgainst(t, func(_ http.ResponseWriter, r *http.Request) {
			requests.Add(1)
			<-r.Context().Done()
		}, args+" --request-timeout=200ms")
		assert.Error(t, err, args)
		assert.NotZero(t, requests.Load(), "%s: %v", args, err)
	}

	var timeout atomic.Value
	require.Error(t, runAgainst(t, func(w http.ResponseWriter, r *http.Request) {
		timeout.CompareAndSwap(nil, r.URL.Query().Get("timeout"))
		w.WriteHeader(http.StatusInternalServerError)
	}, "delete lan"))
	require.Equal(t, requestTimeout.String(), timeout.Load(), "the default")
}

func runAgainst(t *testing.T, handler http.HandlerFunc, args string) error {
	server := httptest.NewServer(handler)
	defer server.Close()
	cmd := Command(genericiooptions.IOStreams{In: strings.NewReader(""), Out: io.Discard, ErrOut: io.Discard})
	cmd.SetArgs(append(strings.Fields(args), "--kubeconfig", os.DevNull, "--server", server.URL))
	return cmd.ExecuteContext(t.Context())
}
