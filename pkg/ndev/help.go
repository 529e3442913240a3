// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/cli-runtime/pkg/genericclioptions"
)

// addConnectionFlags adds kubectl's connection flags to all commands. As in kubectl, only the command "options" lists
// them, because they would hide a command's own flags.
func addConnectionFlags(root *cobra.Command, config *genericclioptions.ConfigFlags) {
	connection := pflag.NewFlagSet("connection", pflag.ContinueOnError)
	config.AddFlags(connection)
	usage := connection.FlagUsages()
	connection.VisitAll(func(flag *pflag.Flag) { flag.Hidden = flag.Name != "namespace" })
	root.PersistentFlags().AddFlagSet(connection)
	root.AddCommand(&cobra.Command{
		Use:     "options",
		Short:   "List kubectl's connection flags, which all commands accept",
		Example: "  kubectl ndev options",
		Args:    cobra.NoArgs,
		Run:     func(cmd *cobra.Command, _ []string) { fmt.Fprint(cmd.OutOrStdout(), usage) },
	})
	root.SetUsageTemplate(strings.TrimRight(root.UsageTemplate(), "\n") + `

Use "kubectl ndev options" for kubectl's connection flags, such as --kubeconfig and --context.
`)
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the plugin's version",
		Example: "  kubectl ndev version",
		Args:    cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			cmd.Println(cmd.Root().DisplayName(), "version", cmd.Root().Version)
		},
	}
}
