// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command install-cni copies programs into a directory on the node, such as the CNI plugin directory. It exists because
// the image has no shell and no cp.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/version"
)

func main() {
	if err := command().Execute(); err != nil {
		os.Exit(1)
	}
}

func command() *cobra.Command {
	to := ""
	setting := ""
	cmd := &cobra.Command{
		Use: "install-cni PROGRAM...", Short: "Copy programs to where the container runtime looks for them",
		Version: version.String(), SilenceUsage: true,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, programs []string) error {
			if problem := unusable(to); problem != "" {
				return fmt.Errorf("the target directory %s: set %s to a writable directory that allows execution", problem, setting)
			}
			for _, program := range programs {
				target := filepath.Join(to, filepath.Base(program))
				if err := install(program, target); err != nil {
					return fmt.Errorf("install %s: %w", target, err)
				}
				fmt.Fprintln(cmd.OutOrStdout(), "Installed", target)
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&to, "to", "/host/opt/cni/bin",
		"Target directory, by default the node's CNI plugin directory")
	cmd.Flags().StringVar(&setting, "setting", "--to", "Name of the setting that errors tell the user to change")
	return cmd
}

// unusable returns why programs cannot be installed in a directory or run from it, or "" if they can.
func unusable(dir string) string {
	var mount unix.Statfs_t
	switch err := unix.Statfs(dir, &mount); {
	case err != nil: // install reports the error
	case mount.Flags&unix.ST_RDONLY != 0:
		return "is read-only"
	case mount.Flags&unix.ST_NOEXEC != 0:
		return "is mounted noexec"
	}
	return ""
}

// install replaces the target atomically, because the runtime may be about to run it, and the kernel refuses writes to
// a running executable.
func install(program, target string) error {
	in, err := os.Open(program)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.CreateTemp(filepath.Dir(target), "."+filepath.Base(target)+".*")
	if err != nil {
		return err
	}
	defer os.Remove(out.Name())
	_, err = io.Copy(out, in)
	if err := errors.Join(err, out.Chmod(0o755), out.Sync(), out.Close()); err != nil {
		return err
	}
	return os.Rename(out.Name(), target)
}
