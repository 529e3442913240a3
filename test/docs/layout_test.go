// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package docs

import (
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestLayout checks that the directories match the index, and that the pages which released programs and alerts name
// keep their paths.
func TestLayout(t *testing.T) {
	atTop := strings.Fields(`cilium.md dhcp.md multus-annotations.md network-policy.md networks.md quickstart.md
		requirements.md scheduling.md troubleshoot.md upgrade.md use.md`)
	manual, err := Manual(root)
	require.NoError(t, err)
	for _, name := range atTop {
		assert.NotEmpty(t, manual["Documentation/"+name], "a released message names %s", name)
	}
	atTop = append(atTop, "README.md", "concepts.md", "inside-cilium.md", "install.md")
	headings := map[string]string{
		"networks": "Set up networks", "devices": "Choose a device", "sharing": "Share a cluster",
		"multus": "Leave Multus", "operate": "Operate", "reference": "Look up",
	}
	for file := range manual {
		name := strings.TrimPrefix(file, "Documentation/")
		if dir := path.Dir(name); dir != "contributing" && !slices.Contains(atTop, name) {
			_, section, _ := strings.Cut(manual[index], "\n## "+headings[dir]+"\n")
			section, _, _ = strings.Cut(section, "\n## ")
			assert.Contains(t, section, "]("+name, "the index must list a page in the section of its directory")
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
