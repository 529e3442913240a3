// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package e2e

import (
	"context"
	"net/http"
	"path/filepath"
	"sync"

	"github.com/stretchr/testify/require"
)

// testDeviceMap enables the device map as the manual describes, and checks it in a browser. The browser test is in the
// tools module, because only that module depends on a browser library.
func (e *T) testDeviceMap() {
	e.publishOnBothNodes()
	e.mustShell(`helm upgrade network-driver ./install/helm/cilium-network-driver -n kube-system --reuse-values --set operator.map.enabled=true
kubectl -n kube-system rollout status deployment/cilium-network-driver-operator --timeout=5m`)
	ctx, stop := context.WithTimeout(e.ctx, 5*patience)
	var forwarding sync.WaitGroup
	forwarding.Go(func() {
		out, err := e.Shell(ctx, repository, "exec kubectl -n kube-system port-forward deploy/cilium-network-driver-operator 12200", nil)
		if ctx.Err() == nil {
			e.Errorf("kubectl port-forward: %v\n%s", err, out)
			stop()
		}
	})
	e.Cleanup(func() { stop(); forwarding.Wait() })

	e.eventually("the device map", func() string {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost:12200/", nil)
		require.NoError(e, err)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err.Error()
		}
		require.NoError(e, response.Body.Close())
		return ""
	})
	state, err := filepath.Abs(e.StateDir())
	require.NoError(e, err)
	require.Contains(e, e.mustShell("cd tools; NETWORKDRIVER_REQUIRE=lab,browser NETWORKDRIVER_LAB_UP='"+state+"' go test -vet=off -count=1 -v -run '^TestLab$' ./devicemap"),
		"--- PASS: TestLab")
	e.deletePodsAndWaitForRelease()
}
