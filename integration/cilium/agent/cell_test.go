// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package agent

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLinksNoOperator(t *testing.T) {
	dependencies := func(dir string) string {
		out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", dir).Output()
		require.NoError(t, err)
		return string(out)
	}
	agent, operator := dependencies("."), dependencies("../operator")
	for _, prefix := range []string{"github.com/cilium/networkdriver/operator/", "sigs.k8s.io/controller-runtime"} {
		require.Contains(t, operator, prefix)
		require.NotContains(t, agent, prefix)
	}
}
