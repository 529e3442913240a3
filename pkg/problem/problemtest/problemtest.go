// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package problemtest rewords the agent's messages, so that tests can show that no decision rests on their words.
package problemtest

import (
	"regexp"
	"strings"
)

// word matches the parts of the fixed form, a name or a value with a digit, and, as its group, any other word.
var word = regexp.MustCompile(`reason [A-Z]\w+: |prepare claim \S+|network [-.a-z0-9]+:|; to fix it: |` +
	`\(permanent: trying again does not help\)|[-\w.:/]*\d[-\w.:/]*|([A-Za-z]+)`)

// Reword changes each word of a message. It keeps the fixed form of package problem, and values such as addresses.
func Reword(message string) string {
	return word.ReplaceAllStringFunc(message, func(found string) string {
		if word.FindStringSubmatch(found)[1] == "" {
			return found
		}
		return strings.Map(rotate, strings.ToLower(found))
	})
}

func rotate(letter rune) rune { return 'a' + (letter-'a'+13)%26 }

// RewordAll replaces each field "message" in decoded JSON.
func RewordAll(value any, reword func(string) string) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			RewordAll(item, reword)
		}
	case map[string]any:
		for key, child := range value {
			if message, isText := child.(string); isText && key == "message" {
				value[key] = reword(message)
			}
			RewordAll(child, reword)
		}
	}
}
