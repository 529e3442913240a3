// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Command kubectl-ndev is a kubectl plugin that creates and shows networks, and explains why a pod waits.
package main

import (
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/cilium/networkdriver/pkg/ndev"
)

func main() {
	streams := genericiooptions.IOStreams{In: os.Stdin, Out: os.Stdout, ErrOut: os.Stderr}
	cmd := ndev.Command(streams)
	// To complete a plugin's arguments, kubectl runs a program of this name. It can be a link to the plugin.
	if filepath.Base(os.Args[0]) == "kubectl_complete-ndev" {
		cmd.SetArgs(append([]string{cobra.ShellCompRequestCmd}, os.Args[1:]...))
	}
	os.Exit(ndev.ExitStatus(cmd.Execute()))
}
