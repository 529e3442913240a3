// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestReferenceIsComplete checks that the reference documents each flag, metric and reason of the programs.
func TestReferenceIsComplete(t *testing.T) {
	p := readProduct(t)
	for _, kind := range []struct {
		name    string
		pages   []string
		defined map[string]string
		// atLeast makes the test fail when the code changes its form and the parser no longer finds the definitions.
		atLeast int
	}{
		{"flag", []string{"commands-and-flags.md"}, p.flags, 35},
		{"metric", []string{"metrics.md"}, p.metrics, 35},
		// Some reasons appear only as the value of a label.
		{"reason", []string{"conditions-and-events.md", "metrics.md"}, p.reasons, 50},
	} {
		require.GreaterOrEqual(t, len(kind.defined), kind.atLeast, "too few definitions of a %s were found", kind.name)
		var reference string
		for _, page := range kind.pages {
			reference += readFile(t, "Documentation/reference/"+page)
		}
		for name, file := range kind.defined {
			if !strings.Contains(reference, "`"+name+"`") {
				t.Errorf("%s does not document the %s %s, which %s defines", kind.pages[0], kind.name, name, file)
			}
		}
	}
}

var imageField = regexp.MustCompile(`(?m)^ +image: (\S+)`)

// TestExamplesArePortable checks that each example starts with a line that says what to adapt, and that its pods use
// the one public image that the test cluster also provides.
func TestExamplesArePortable(t *testing.T) {
	walkFiles(t, []string{"examples"}, func(path string) {
		if filepath.Ext(path) != ".yaml" {
			return
		}
		example := readFile(t, path)
		_, afterLicense, _ := strings.Cut(example, "\n\n")
		require.True(t, strings.HasPrefix(afterLicense, "# Adapt: "), `%s must start with "# Adapt: "`, path)
		for _, image := range imageField.FindAllStringSubmatch(example, -1) {
			require.Equal(t, "docker.io/library/busybox:1.37", image[1], path)
		}
	})
}

// readFile returns the content of a file of the repository.
func readFile(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(root, path))
	require.NoError(t, err)
	return string(data)
}
