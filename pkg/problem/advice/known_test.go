// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package advice

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A fix whose wording has changed would silently become a quotation.
func TestKnownFixesAreReported(t *testing.T) {
	var sources strings.Builder
	continuation := regexp.MustCompile(`" ?\+\s+"`)
	for _, dir := range []string{"../../networkdriver", "../../kernel", "../../nic", "../../k8s", "../../../api/v2alpha1", "../../../operator"} {
		require.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
				return err
			}
			text, err := os.ReadFile(path)
			sources.Write(continuation.ReplaceAll(text, nil))
			return err
		}))
	}
	for _, fix := range knownFixes {
		found := strings.Contains(sources.String(), `"`+fix+`"`)
		assert.True(t, found, "No program reports the fix %q.", fix)
	}
}
