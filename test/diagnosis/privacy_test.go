// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"encoding/json"
	"regexp"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// tenantName matches the names of all rows, and those that a row gives to the objects of another tenant.
var tenantName = regexp.MustCompile(`[-\w]*secret[-\w]*|\bc\d{3}\b`)

// checkPrivacy checks that no message in the row's namespace names another tenant's namespace, network, claim or pod.
func (s *scenario) checkPrivacy() {
	out, err := s.shell("kubectl get -o json -n " + s.name + " events,pods,resourceclaims,resourceclaimtemplates")
	require.NoError(s.t, err, out)
	var objects any
	require.NoError(s.t, json.Unmarshal([]byte(out), &objects))
	eachMessage(objects, func(message string) {
		for _, name := range tenantName.FindAllString(uid.ReplaceAllString(message, ""), -1) {
			assert.Equal(s.t, s.name, name, "A tenant can read: %s", message)
		}
	})
}

// uid matches a UID, whose groups of digits can look like the name of a row.
var uid = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

// eachMessage visits the messages of events, conditions and container states in decoded JSON.
func eachMessage(value any, visit func(string)) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			eachMessage(item, visit)
		}
	case map[string]any:
		for key, child := range value {
			if message, isText := child.(string); isText && key == "message" {
				visit(message)
			}
			eachMessage(child, visit)
		}
	}
}
