// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest/fakenode"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestPolicyBypasses(t *testing.T) {
	for want, context := range map[string]*corev1.SecurityContext{
		"has NET_RAW": nil, "has NET_ADMIN": dropping("ALL", "NET_ADMIN"), "is privileged": {Privileged: new(true)},
	} {
		pod := podWith("holder", "shared")
		pod.Labels = map[string]string{"role": "db"}
		pod.Spec.Containers[0].SecurityContext = dropping("ALL")
		pod.Spec.EphemeralContainers = ephemeral(context)
		g := &Checker{
			Governing: fakenode.OwnPool,
			Pool:      func(string) poolConfig { return poolConfig{} },
		}
		changes := 0
		g.OnPodChange(func(string) { changes++ })
		require.NoError(t, g.pods.Replace([]any{pod}, ""))
		described, bypass, known := g.PolicyPod(pod.UID)
		require.Equal(t, "db", described.Labels["role"])
		require.True(t, known)
		require.Empty(t, bypass, "the ephemeral container is not running")

		row := &tables.DRAAllocation{PreparedDevice: discoverytest.VF(0)}
		row.Config.Joined = &types.Network{Policy: &v2alpha1.PolicyEnforcement{}}
		require.NoError(t, g.permitLate(specOf(pod), "debug", row))
		row.Enforcement().Mode = v2alpha1.PolicyStrict
		require.NoError(t, g.permitLate(specOf(pod), pod.Spec.Containers[0].Name, row))
		require.ErrorContains(t, g.permitLate(specOf(pod), "debug", row), want)
		require.ErrorContains(t, g.permitLate(specOf(pod), "newer", row), "not yet read")

		pod.Spec.InitContainers = []corev1.Container{{Name: "init", SecurityContext: context}}
		require.NoError(t, g.pods.Update(pod))
		_, bypass, _ = g.PolicyPod(pod.UID)
		require.Contains(t, bypass.Cause, "container init "+want)
		require.Equal(t, want == "has NET_RAW", bypass.OnlyNetRaw)
		require.Equal(t, 2, changes)
	}
}
