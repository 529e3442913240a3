// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package docs

import (
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const contributing = "Documentation/contributing"

func isForContributors(file string) bool {
	return file == "CONTRIBUTING.md" || file == contributing || strings.HasPrefix(file, contributing+"/") ||
		strings.HasPrefix(file, "test/")
}

// linksForContributors returns the links of a user's page that lead to a contributor's page below Documentation. The
// index may list those pages, and the page of figures may name their method.
func linksForContributors(p page) (found []link) {
	if isForContributors(p.file) || p.file == index {
		return nil
	}
	for _, l := range p.links() {
		file, _, _ := strings.Cut(l.target, "#")
		target := path.Join(path.Dir(p.file), file)
		isMethod := p.file == "Documentation/operations/sizing.md" && target == contributing+"/benchmarks.md"
		if strings.HasPrefix(target, contributing) && !isMethod {
			found = append(found, l)
		}
	}
	return found
}

// TestUsersNeedNoContributorsPage keeps what a user needs in the users' pages.
func TestUsersNeedNoContributorsPage(t *testing.T) {
	all, err := readPages(root)
	require.NoError(t, err)
	for _, p := range all {
		for _, l := range linksForContributors(p) {
			t.Errorf("%s:%d: %s is for contributors; move what users need into their pages", p.file, l.line, l.target)
		}
	}
}

func TestLinksForContributorsAreFound(t *testing.T) {
	const source = "[A](../contributing/design.md#a), [B](../contributing/benchmarks.md), [C](../quickstart.md)\n"
	for file, want := range map[string]int{
		"Documentation/operations/maintenance-and-backup.md": 2,
		"Documentation/operations/sizing.md":                 1,
		"Documentation/contributing/style.md":                0,
	} {
		p, err := readPage(file, source)
		require.NoError(t, err)
		require.Len(t, linksForContributors(p), want, file)
	}
}
