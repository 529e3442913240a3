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

// checkStatus checks that the status names the pod with the row's cause and fix, or not at all if the row has no fault.
func (s *scenario) checkStatus() {
	if s.Cause == "" || s.IsNoFault {
		s.checkStatusIsWell()
		return
	}
	hasAdvice := func(c *assert.CollectT) { s.requireAdvice(c, s.problemsOfApp(c)) }
	require.EventuallyWithT(s.t, hasAdvice, *settling, 2*time.Second)
}

// requireAdvice returns the problem that has the row's cause, and checks its fix.
func (s *scenario) requireAdvice(t require.TestingT, problems []*status.Problem) *status.Problem {
	var causes []string
	for _, p := range problems {
		causes = append(causes, p.Cause)
	}
	i := slices.IndexFunc(causes, regexp.MustCompile(s.expand(s.Cause)).MatchString)
	require.GreaterOrEqual(t, i, 0, "The status has only %q.", causes)
	require.Regexp(t, s.expand(s.Fix), problems[i].Fix)
	return problems[i]
}

func (s *scenario) checkStatusIsWell() {
	isWell := func(c *assert.CollectT) { require.Empty(c, s.problemsOfApp(c), "The status still names the pod.") }
	require.EventuallyWithT(s.t, isWell, *settling, 2*time.Second)
}
