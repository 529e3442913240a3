// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package advice

import (
	"fmt"
	"strings"
)

// LimitLines ends a sentence about a pod with the YAML that requests an extended resource.
func LimitLines(resource string) string {
	return fmt.Sprintf(`if one of its containers has:

    resources:
      limits:
        %s: 1
`, resource)
}

// TemplateLines ends a sentence about a pod with the YAML that uses a claim template.
func TemplateLines(template string) string {
	entry, _, _ := strings.Cut(template, ".") // Unlike a template's name, that of an entry has no dots.
	return fmt.Sprintf(`if its spec has:

  resourceClaims:
  - {name: %s, resourceClaimTemplateName: %s}
  containers:
  - resources:
      claims: [{name: %[1]s}]
`, entry, template)
}

// DropNetRawLines continues the container of [LimitLines] or [TemplateLines].
const DropNetRawLines = `    securityContext:   # in each container
      capabilities: {drop: [NET_RAW]}
`
