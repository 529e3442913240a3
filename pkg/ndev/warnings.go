// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ndev

import (
	"regexp"

	"k8s.io/client-go/rest"
)

// policyPrefix is what the API server puts before the warning of an admission policy. It reads like a refusal.
var policyPrefix = regexp.MustCompile(`^Validation failed for ValidatingAdmissionPolicy '[^']*' with binding '[^']*': `)

// plainWarnings prints the API server's warnings without that prefix.
type plainWarnings struct{ rest.WarningHandler }

func (w plainWarnings) HandleWarningHeader(code int, agent, text string) {
	w.WarningHandler.HandleWarningHeader(code, agent, policyPrefix.ReplaceAllString(text, ""))
}
