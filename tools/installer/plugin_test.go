// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// program writes a program that prints its path's last element and a word.
func program(t *testing.T, dir, word string) string {
	require.NoError(t, os.MkdirAll(dir, 0o755))
	path := filepath.Join(dir, pluginName)
	require.NoError(t, os.WriteFile(path, []byte("#!/bin/sh\necho \"${0##*/}\" "+word+"\n"), 0o755))
	return path
}

func TestChoosePluginDir(t *testing.T) {
	home, copied, linked := t.TempDir(), t.TempDir(), t.TempDir()
	t.Setenv("HOME", home)
	file := program(t, copied, "old")
	require.NoError(t, os.Symlink(file, filepath.Join(linked, pluginName)))
	for _, tt := range []struct{ path, option, want string }{
		{path: "/nowhere", want: home + "/.local/bin"},
		{path: "/nowhere:" + home + "/bin/", want: home + "/bin"},
		{path: home + "/bin:" + copied, want: copied},
		{path: linked + ":" + home + "/go/bin", want: home + "/go/bin"},
		{path: copied, option: "~/tools", want: home + "/tools"},
	} {
		t.Setenv("PATH", tt.path)
		dir, err := choosePluginDir(tt.option)
		require.NoError(t, err)
		require.Equal(t, tt.want, dir, tt)
	}
	_, err := choosePluginDir(filepath.Join(file, "bin"))
	require.ErrorContains(t, err, "choose another directory with PLUGIN_DIR")
	created, err := os.ReadDir(home)
	require.NoError(t, err)
	require.Empty(t, created)
}

func TestInstallPlugin(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "bin")
	other := filepath.Dir(program(t, t.TempDir(), "other"))
	for _, tt := range []struct{ version, path, warning string }{
		{"first", other, "export PATH=\"" + dir + `":"$PATH"`},
		{"second", other + ":" + dir, "kubectl runs " + other},
		{"third", dir + ":" + other, ""},
	} {
		t.Setenv("PATH", tt.path)
		var out strings.Builder
		require.NoError(t, installPlugin(&out, program(t, t.TempDir(), tt.version), dir))
		require.Contains(t, out.String(), tt.warning)
		require.Equal(t, tt.warning != "", strings.Contains(out.String(), "Warning"), &out)
		for _, name := range []string{pluginName, completionName} {
			printed, err := exec.CommandContext(t.Context(), filepath.Join(dir, name)).Output()
			require.NoError(t, err)
			require.Equal(t, name+" "+tt.version+"\n", string(printed))
		}
		files, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Len(t, files, 2)
	}
}
