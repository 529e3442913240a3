// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package advice

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestSafe checks that terminal control characters and line breaks are escaped.
func TestSafe(t *testing.T) {
	for text, want := range map[string]string{
		"net0":                 "net0",
		"Zürich 網 …":           "Zürich 網 …",
		"\x1b[31m":             `\x1b[31m`,
		"a\nb\tc\r":            `a\nb\tc\r`,
		"\u009b31m":            `\u009b31m`,
		"a\u202eb\u2066\u200b": `a\u202eb\u2066\u200b`,
		"\xff'\"\x00":          `\xff'"\x00`,
		"\ufffd":               "\ufffd",
	} {
		require.Equal(t, want, Safe(text))
	}
}
