// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package chart

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAlertsFollowValues(t *testing.T) {
	values := enabled()
	rules := map[string]any{"enabled": true}
	values["prometheus"] = map[string]any{"rules": rules}
	all := string(render(t, values, Options{}).YAML())
	require.NotContains(t, all, "runbook_url")

	rules["runbookBaseURL"] = "https://git.example.com/driver/"
	values["operator"] = map[string]any{"enabled": false}
	values["agent"] = map[string]any{"prometheus": map[string]any{"enabled": false}}
	some := string(render(t, values, Options{}).YAML())
	require.Contains(t, some,
		"runbook_url: https://git.example.com/driver/Documentation/troubleshooting/alerts.md#networkdriver")
	for _, ofAbsence := range []string{"NetworkDriverNoLeader", "NetworkDriverNoAgents"} {
		require.Contains(t, all, ofAbsence)
		require.NotContains(t, some, ofAbsence)
	}
}
