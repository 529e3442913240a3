// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"regexp"

	"k8s.io/client-go/rest"
)

// policyPrefix is what the API server puts before the warning of an admission policy. It reads like a refusal.
var policyPrefix = regexp.MustCompile(`^Validation failed for ValidatingAdmissionPolicy '[^']*' with binding '[^']*': `)

// aboutPods matches the warnings of the chart's policies for kubectl and GitOps tools. These cannot see a network's
// pods, which the plugin names itself.
var aboutPods = regexp.MustCompile(`^[^']*'cilium-network-driver-network-(changes|deletions)'`)

// plainWarnings prints the API server's other warnings without that prefix.
type plainWarnings struct{ rest.WarningHandler }

func (w plainWarnings) HandleWarningHeader(code int, agent, text string) {
	if !aboutPods.MatchString(text) {
		w.WarningHandler.HandleWarningHeader(code, agent, policyPrefix.ReplaceAllString(text, ""))
	}
}
