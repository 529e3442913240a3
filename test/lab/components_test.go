// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/mod/modfile"
)

// TestSharedVersions checks that the tools and the lab's programs use the same module versions as the driver. A
// different version of a widely used module costs minutes of recompilation.
func TestSharedVersions(t *testing.T) {
	// A runtime is tested as it is released: with its own NRI.
	own := map[string]bool{"github.com/containerd/nri": true}
	versions := func(path string) map[string]string {
		data, err := os.ReadFile(path)
		require.NoError(t, err)
		file, err := modfile.Parse(path, data, nil)
		require.NoError(t, err)
		found := map[string]string{}
		for _, r := range file.Require {
			found[r.Mod.Path] = r.Mod.Version
		}
		for _, r := range file.Replace {
			found[r.Old.Path] = r.New.Version
		}
		delete(found, "github.com/cilium/networkdriver") // the tools use the working tree
		return found
	}
	root, err := moduleRoot()
	require.NoError(t, err)
	first := map[string]string{} // module: version
	where := map[string]string{} // module: go.mod in which it was seen first
	components, err := filepath.Glob(filepath.Join(root, "test", "lab", "components", "*", "go.mod"))
	require.NoError(t, err)
	require.NotEmpty(t, components)
	// Only one long test compiles CoreDNS, and only a benchmark whereabouts, so their versions cost the others nothing.
	components = slices.DeleteFunc(components, func(path string) bool {
		return slices.Contains([]string{"coredns", "whereabouts"}, filepath.Base(filepath.Dir(path)))
	})
	ours := []string{filepath.Join(root, "go.mod"), filepath.Join(root, "tools", "go.mod")}
	for _, path := range append(ours, components...) {
		for module, version := range versions(path) {
			if own[module] {
				continue
			}
			if first[module] == "" {
				first[module] = version
				where[module] = path
			}
			require.Equal(t, first[module], version, "%s in %s, compared with %s", module, path, where[module])
		}
	}
}
