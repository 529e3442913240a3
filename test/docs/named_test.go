// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package docs

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The ways in which a message, an alert or a comment names a page.
var (
	byPath = regexp.MustCompile(`Documentation/([\w/-]+\.md)(?:#([\w-]+))?`)
	// byFinding matches the constants of the plugin's "See:" lines, which get their directory when they are printed.
	byFinding = regexp.MustCompile(`\bsee[A-Z]\w* += "([\w/-]+\.md)(?:#([\w-]+))?"`)
	byTitle   = regexp.MustCompile(`the manual's page "?([A-Z][\w ]*)`)
)

// TestNamedPagesExist follows each page and anchor that the programs, the chart, the alerts and the examples name.
func TestNamedPagesExist(t *testing.T) {
	all, err := readPages(root)
	require.NoError(t, err)
	anchors := map[string]map[string]bool{}
	for _, p := range all {
		anchors[p.file] = p.anchors()
	}
	seen := map[*regexp.Regexp]int{}
	dirs := append([]string{"examples", "install", "integration", "tools"}, productDirs...)
	walkFiles(t, dirs, func(file string) {
		if strings.HasSuffix(file, "_test.go") || strings.HasPrefix(file, "api/released/") {
			return
		}
		text := readFile(t, file)
		for _, form := range []*regexp.Regexp{byPath, byFinding} {
			for _, match := range form.FindAllStringSubmatch(text, -1) {
				seen[form]++
				headings, exists := anchors["Documentation/"+match[1]]
				assert.True(t, exists && (match[2] == "" || headings[match[2]]), "%s: the manual lacks %s", file, match[0])
			}
		}
		for _, match := range byTitle.FindAllStringSubmatch(text, -1) {
			seen[byTitle]++
			hasTitle := func(p page) bool { return strings.HasPrefix(p.source, "# "+match[1]) }
			assert.True(t, slices.ContainsFunc(all, hasTitle), "%s: no page has the title %q", file, match[1])
		}
	})
	for form, atLeast := range map[*regexp.Regexp]int{byPath: 30, byFinding: 20, byTitle: 1} {
		require.GreaterOrEqual(t, seen[form], atLeast, "the test found too few names of the form %s", form)
	}
}
