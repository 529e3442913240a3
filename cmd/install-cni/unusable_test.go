// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"io"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func TestUnusableDirectory(t *testing.T) {
	for flags, problem := range map[uintptr]string{unix.MS_NOEXEC: "is mounted noexec", unix.MS_RDONLY: "is read-only"} {
		cmd := command()
		cmd.SetErr(io.Discard)
		cmd.SetArgs([]string{"--to", testenv.MountedDir(t, flags), "--setting=hostDir", os.Args[0]})
		require.ErrorContains(t, cmd.Execute(), problem+": set hostDir to")
	}
}
