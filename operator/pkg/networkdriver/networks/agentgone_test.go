// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// The alert NetworkDriverAgentDown fires for each series of the metric.
func testAgentGone(t *testing.T, c client.Client, m *metrics) {
	const name = "cilium_networkdriver_operator_agent_gone"
	// An agent has reported only if the condition has a generation.
	add := func(node string, generation int64) client.Object {
		config := &v2alpha1.CiliumNetworkDriverNodeConfig{ObjectMeta: metav1.ObjectMeta{Name: node}}
		config.Spec.Default()
		require.NoError(t, c.Create(t.Context(), config))
		t.Cleanup(func() { require.NoError(t, client.IgnoreNotFound(c.Delete(context.Background(), config))) })
		created := client.MergeFrom(config.DeepCopy()) // The operator annotates the config meanwhile.
		config.Status.Conditions = []metav1.Condition{{
			Type: v2alpha1.ConditionReady, Status: metav1.ConditionUnknown, Reason: "AgentGone",
			ObservedGeneration: generation, LastTransitionTime: metav1.Now(),
		}}
		require.NoError(t, c.Status().Patch(t.Context(), config, created))
		return config
	}
	requireNodes := func(nodes ...string) {
		t.Helper()
		want := "# HELP " + name + " 1 for each node whose agent is gone or does not start.\n# TYPE " + name + " gauge\n"
		for _, node := range nodes {
			want += name + `{node="` + node + `"} 1` + "\n"
		}
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			require.NoError(c, testutil.CollectAndCompare(m.agentGone, strings.NewReader(want)))
		}, time.Minute, 20*time.Millisecond)
	}
	add("excluded", 0)
	add("stuck", 0)
	stopped := add("stopped", 1)
	requireNodes("stopped")

	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "agent", Labels: map[string]string{"app": "agent"}},
		Spec:       corev1.PodSpec{NodeName: "stuck", Containers: []corev1.Container{{Name: "agent", Image: "missing"}}},
	}
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "default"}}
	require.NoError(t, errors.Join(client.IgnoreAlreadyExists(c.Create(t.Context(), account)), c.Create(t.Context(), pod)))
	requireNodes("stopped", "stuck")
	require.NoError(t, c.Delete(t.Context(), stopped))
	requireNodes("stuck")
}
