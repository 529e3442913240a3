// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// Kubelet copies the error into the pod's events, so only the log may name a holder in another namespace.
func TestHolderInAnotherNamespaceIsOnlyLogged(t *testing.T) {
	f := newFixture(t, "a")
	log := &testenv.LogBuffer{}
	f.Logger = slog.New(slog.NewTextHandler(log, nil))
	_, err := f.Prepare(t.Context(), newClaim("secret", with("net", "a")))
	require.NoError(t, err)
	f.MarkAttached("a")
	f.Host.Fail["free a"] = errors.New("secret failure")
	require.Error(t, f.Unprepare(t.Context(), "uid-secret"))

	_, err = f.Prepare(t.Context(), newClaim("new", with("net", "a"), func(c *resourceapi.ResourceClaim) {
		c.Namespace = "blue"
	}))
	require.ErrorContains(t, err, "device a is still held by a pod in another namespace")
	require.NotRegexp(t, "secret|default", err.Error())
	require.Equal(t, 1, log.Count("blue/new", "default/pod-secret", "secret failure"))
}
