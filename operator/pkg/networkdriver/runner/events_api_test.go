// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package runner_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/apitest"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/runner"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodestatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// TestAPIClusterEvents covers the agent's recorder too, because only the API server decides where an event may be.
func TestAPIClusterEvents(t *testing.T) {
	c := apitest.Start(t)
	apitest.RunControllers(t, apitest.OperatorConfig(), c.RESTConfig, func(m *runner.Manager) {
		m.Add(runner.Component{Name: "test", Setup: func(_ context.Context, mgr manager.Manager) error {
			for kind, namespace := range map[string]string{"Node": "", "Pod": "default"} {
				object := &corev1.ObjectReference{Kind: kind, Namespace: namespace, Name: "a"}
				mgr.GetEventRecorder("test").Eventf(object, nil, corev1.EventTypeWarning, "Operator", "Test", "text")
			}
			return nil
		}})
	})
	agent := nodestatus.NewEvents(kubernetes.NewForConfigOrDie(c.RESTConfig), "a")
	go func() { _ = agent.Run(t.Context(), nil) }()
	apitest.Eventually(t, func(collect *assert.CollectT) {
		agent.WarnNode("Agent", "text")
		agent.Warn(types.Sandbox{PodNamespace: "default", PodName: "a"}, "Agent", "text")
		events := &corev1.EventList{}
		stored := map[string]string{}
		require.NoError(collect, c.List(t.Context(), events, client.MatchingFields{"involvedObject.name": "a"}))
		for _, e := range events.Items {
			stored[e.Reason+" "+e.InvolvedObject.Kind] = e.Namespace
		}
		require.Equal(collect, map[string]string{
			"Operator Node": "kube-system", "Agent Node": "kube-system", "Operator Pod": "default", "Agent Pod": "default",
		}, stored)
	})
}
