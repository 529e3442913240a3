// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package problem

import (
	"strings"
	"unicode/utf8"
)

// Truncate returns at most the first limit bytes of text, without splitting a character. Invalid UTF-8, which names from
// the kernel can contain, is replaced by question marks.
func Truncate(text string, limit int) string {
	text = strings.ToValidUTF8(text, "?")
	if len(text) <= limit {
		return text
	}
	for !utf8.RuneStart(text[limit]) {
		limit--
	}
	return text[:limit]
}
