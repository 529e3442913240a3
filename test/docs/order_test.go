// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package docs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func walkedPages(t *testing.T, root string) (files []string) {
	t.Helper()
	walk, err := Walk(root)
	require.NoError(t, err)
	for _, blocks := range walk {
		files = append(files, blocks[0].File)
	}
	return files
}

func TestWalk(t *testing.T) {
	dir := repository(t, "```sh\nls\n```\n")
	write := func(file, content string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte(content), 0o644))
	}
	write("Documentation/a.md", "```yaml apply\nkind: Pod\n```\n")
	write("Documentation/b/c.md", "```sh node\nls\n```\n")
	write("examples/README.md", "```sh own-cluster\nls\n```\n\n```yaml\nkind: Pod\n```\n")

	write(index, "[C](b/c.md#d), [A](a.md), [C again](b/c.md)\n")
	require.Equal(t, []string{"Documentation/b/c.md", "Documentation/a.md", "README.md"}, walkedPages(t, dir))

	write(index, "[A](a.md)\n")
	_, err := Walk(dir)
	require.ErrorContains(t, err, "Documentation/b/c.md:1: the block has no place in the order")
}

// TestOrderOfTheManual fails if a page of firstPages or lastPages has moved, and so has lost its place.
func TestOrderOfTheManual(t *testing.T) {
	files := walkedPages(t, root)
	require.Equal(t, firstPages, files[:len(firstPages)])
	require.Equal(t, lastPages, files[len(files)-len(lastPages):])
}
