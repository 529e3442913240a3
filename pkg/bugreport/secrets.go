// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bugreport

import (
	"bytes"
	"regexp"
)

// withoutSecrets removes the values of flags whose names suggest a secret. None of the project's own flags holds a
// secret.
func withoutSecrets(config map[string]string) map[string]string {
	kept := make(map[string]string, len(config))
	for name, value := range config {
		if value != "" && secretName.MatchString(name) {
			value = removed
		}
		kept[name] = value
	}
	return kept
}

// removed is the placeholder for a possible secret.
const removed = "[removed]"

var secretName = regexp.MustCompile(`(?i)token|passw|secret|credential|private`)

// secrets lists the patterns that match secrets, each with its replacement.
var secrets = []struct {
	pattern *regexp.Regexp
	left    string
}{
	{regexp.MustCompile(`(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(-----END [A-Z ]*PRIVATE KEY-----|$)`), removed},
	// The base64 encoding of "-----BEGIN", which is how a kubeconfig stores keys.
	{regexp.MustCompile(`LS0tLS1CRUdJTi[A-Za-z0-9+/=]+`), removed},
	{regexp.MustCompile(`\beyJ[\w-]{6,}\.[\w-]{6,}\.[\w-]*`), removed}, // JWT
	{regexp.MustCompile(`(?i)\b(bearer|basic)\s+[\w.~+/=-]{6,}`), "$1 " + removed},
	{regexp.MustCompile(`(://[^\s/@:"]+:)[^\s/@"]+@`), "${1}" + removed + "@"},
	// token=x, "password": "x", client-key-data: x
	{regexp.MustCompile(`(?i)((?:token|passw(?:or)?d|secret|client-key-data|api[-_]?key)["']?\s*[:=]\s*["']?)[^\s"',;{}\[\]]+`),
		"${1}" + removed},
}

// scrub removes anything that looks like a secret.
func scrub(content []byte) []byte {
	for _, s := range secrets {
		content = s.pattern.ReplaceAll(content, []byte(s.left))
	}
	return bytes.ToValidUTF8(content, []byte("?"))
}
