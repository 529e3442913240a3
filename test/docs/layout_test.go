// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package docs

import (
	"os"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestLayout checks that each directory has a section of the index and a README, and that both list all its pages.
func TestLayout(t *testing.T) {
	manual, err := Manual(root)
	require.NoError(t, err)
	for file := range manual {
		if file == "README.md" || file == index || file == "Documentation/quickstart.md" || isForContributors(file) {
			continue
		}
		name := strings.TrimPrefix(file, "Documentation/")
		dir := path.Dir(name)
		_, section, found := strings.Cut(manual[index], "]("+dir+"/README.md)\n")
		require.True(t, found, "%s must be in a directory whose README a heading of the index links to", file)
		if path.Base(name) != "README.md" {
			section, _, _ = strings.Cut(section, "\n#")
			assert.Contains(t, section, "]("+name+")", "the index must list a page in the section of its directory")
			assert.Contains(t, manual["Documentation/"+dir+"/README.md"], "]("+path.Base(name)+")",
				"the README of %s must list each of its pages", dir)
		}
	}
}

func TestEveryDirectoryOfPkgIsDescribed(t *testing.T) {
	page := readFile(t, "Documentation/contributing/development.md")
	entries, err := os.ReadDir(path.Join(root, "pkg"))
	require.NoError(t, err)
	for _, entry := range entries {
		name := "`pkg/" + entry.Name() + "`"
		assert.True(t, strings.Contains(page, name), "add %s to the layout in development.md", name)
	}
}
