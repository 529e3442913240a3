// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

const (
	pluginName = "kubectl-ndev"
	// completionName is the program that kubectl runs to complete the plugin's arguments.
	completionName = "kubectl_complete-ndev"
)

// choosePluginDir returns a directory that the user can write to, and if possible one on the PATH.
func choosePluginDir(wanted string) (string, error) {
	wanted = expandHome(wanted)
	home, err := os.UserHomeDir()
	if err != nil && (wanted == "" || strings.HasPrefix(wanted, "~/")) {
		return "", fmt.Errorf("choose a directory for the kubectl plugin with PLUGIN_DIR: %w", err)
	}
	if wanted == "" {
		wanted = defaultPluginDir(home)
	}
	if !writable(wanted) {
		return "", fmt.Errorf("cannot write the kubectl plugin to %s: choose another directory with PLUGIN_DIR", wanted)
	}
	return filepath.Abs(wanted)
}

func defaultPluginDir(home string) string {
	local := filepath.Join(home, ".local", "bin")
	dirs := []string{
		local, filepath.Join(home, "bin"), filepath.Join(home, "go", "bin"), "/usr/local/bin", "/opt/homebrew/bin",
	}
	// An earlier copy is replaced where it is. A symbolic link belongs to a package manager, such as Krew.
	if old, err := exec.LookPath(pluginName); err == nil {
		if info, err := os.Lstat(old); err == nil && info.Mode().IsRegular() {
			dirs = slices.Insert(dirs, 0, filepath.Dir(old))
		}
	}
	if i := slices.IndexFunc(dirs, func(dir string) bool { return onPath(dir) && writable(dir) }); i >= 0 {
		return dirs[i]
	}
	return local
}

func onPath(dir string) bool {
	path := filepath.SplitList(os.Getenv("PATH"))
	return slices.ContainsFunc(path, func(p string) bool { return filepath.Clean(p) == dir })
}

// writable reports whether the user can write to a directory, or create it.
func writable(dir string) bool {
	const mayWrite = 2 // W_OK
	info, err := os.Stat(dir)
	if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
		return writable(parent)
	}
	return err == nil && info.IsDir() && syscall.Access(dir, mayWrite) == nil
}

// installPlugin copies the plugin to dir and links its completion helper, and says if kubectl will not run that copy.
func installPlugin(out io.Writer, built, dir string) error {
	target := filepath.Join(dir, pluginName)
	if err := copyPlugin(built, dir); err != nil {
		return fmt.Errorf("install the kubectl plugin as %s: %w", target, err)
	}
	fmt.Fprintf(out, "\nInstalled the kubectl plugin as %s.\n", target)
	if !onPath(dir) {
		fmt.Fprintf(out, "Warning: kubectl does not find it, because %s is not on your PATH. Add it in your shell's "+
			"profile:\n  export PATH=%[1]q:\"$PATH\"\n", dir)
	} else if first, err := exec.LookPath(pluginName); err == nil && !sameFile(first, target) {
		fmt.Fprintf(out, "Warning: kubectl runs %s, which comes first on your PATH. Remove that file.\n", first)
	}
	return nil
}

// copyPlugin renames new files into place. Linux refuses a write to a running program, and macOS kills a program that
// was changed in place.
func copyPlugin(built, dir string) error {
	program, err := os.ReadFile(built)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	staging, err := os.MkdirTemp(dir, ".ndev")
	if err != nil {
		return err
	}
	defer os.RemoveAll(staging)
	if err := os.WriteFile(filepath.Join(staging, pluginName), program, 0o755); err != nil {
		return err
	}
	if err := os.Symlink(pluginName, filepath.Join(staging, completionName)); err != nil {
		return err
	}
	for _, name := range []string{pluginName, completionName} {
		if err := os.Rename(filepath.Join(staging, name), filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

func sameFile(a, b string) bool {
	first, errA := os.Stat(a)
	second, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(first, second)
}
