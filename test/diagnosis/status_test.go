// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"encoding/json"
	"regexp"
	"slices"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/ndev/status"
)

// problemsOfApp returns what the status says about the pod. Other rows share the cluster, so it asks for one namespace.
func (s *scenario) problemsOfApp(t require.TestingT) []*status.Problem {
	out, err := s.shell(ndev + " status --as=viewer -o=json -n " + s.name + " || [ $? = 2 ]")
	require.NoError(t, err, out)
	var read status.Status
	require.NoError(t, json.Unmarshal([]byte(out), &read))
	return slices.DeleteFunc(read.Problems, func(p *status.Problem) bool {
		assert.NotContains(t, p.Cause, "could not read")
		return !slices.Contains(p.Pods, s.name+"/app")
	})
}

// checkStatus checks that the status names the pod with the row's cause, or not at all if the row has no fault.
func (s *scenario) checkStatus() {
	if s.Cause == "" || s.IsNoFault {
		s.checkStatusIsWell()
		return
	}
	cause := regexp.MustCompile(s.expand(s.Cause))
	require.EventuallyWithT(s.t, func(c *assert.CollectT) {
		var causes []string
		for _, p := range s.problemsOfApp(c) {
			causes = append(causes, p.Cause)
		}
		require.True(c, slices.ContainsFunc(causes, cause.MatchString), "The status has only %q.", causes)
	}, *settling, 2*time.Second)
}

func (s *scenario) checkStatusIsWell() {
	isWell := func(c *assert.CollectT) { require.Empty(c, s.problemsOfApp(c), "The status still names the pod.") }
	require.EventuallyWithT(s.t, isWell, *settling, 2*time.Second)
}
