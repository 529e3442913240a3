// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"encoding/json"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// rolloutOnFullNetwork is a row that the files cannot hold, because a Deployment chooses the name of the pod.
func rolloutOnFullNetwork(t *testing.T, c *cluster, id string) {
	s := newScenario(t, c, id, row{Patch: map[string]json.RawMessage{
		"subnet": json.RawMessage(`{ranges: [{from: 10.9.0.10, to: 10.9.0.10}]}`),
	}}, byLimit)
	s.cause()
	s.awaitRunning("app")
	s.do("kubectl delete pod -n $ID app")
	s.create(t, s.expand(`{"apiVersion": "apps/v1", "kind": "Deployment",
		"metadata": {"name": "web", "namespace": "$ID"},
		"spec": {"selector": {"matchLabels": {"app": "web"}}, "template": `)+
		s.render("pod",
			"{apiVersion: null, kind: null, metadata: {name: null, namespace: null, labels: {app: web}}}")+"}}")
	const rolledOut = "kubectl rollout status -n $ID deployment web --timeout=2m"
	defer s.do("kubectl delete -n $ID deployment web")
	s.do(rolledOut, "kubectl rollout restart -n $ID deployment web")
	s.await("WaitsForAddress")
	var fix string
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		out, _ := s.shell(s.expand(ndev + " pod --as=viewer -n $ID " +
			"$(kubectl get pods -n $ID --field-selector=status.phase=Pending -o jsonpath='{.items[0].metadata.name}')"))
		require.Contains(c, out, "maxUnavailable")
		fix = regexp.MustCompile(`kubectl patch .*`).FindString(out)
	}, *settling, 4*tick)
	s.do(fix, rolledOut)
}
