// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package nri

import (
	"testing"

	"github.com/containerd/nri/pkg/api"
	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"
)

// A container keeps its own variables, even empty ones.
func TestEnvironment(t *testing.T) {
	f := newFixture(t)
	f.hooks.Environment = func(pod kubetypes.UID, devices []string) map[string]string {
		return map[string]string{"OWN": "1", "EMPTY": "2", "NEW": string(pod) + " " + devices[0]}
	}
	adjustment, _, err := f.hooks.CreateContainer(t.Context(), newSandbox("pod", "s1"), &api.Container{
		Env: []string{"DPDK=yes", "OWN=0", "EMPTY=", "NEWER=0"}, CDIDevices: []*api.CDIDevice{{Name: "a/b=c"}},
	})
	require.NoError(t, err)
	require.Equal(t, []*api.KeyValue{{Key: "NEW", Value: "pod a/b=c"}}, adjustment.GetEnv())
}
