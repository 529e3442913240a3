// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"errors"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"

	"github.com/cilium/networkdriver/pkg/ndev/diff"
)

func diffCommand(config *genericclioptions.ConfigFlags, print *printing) *cobra.Command {
	var files, accept []string
	var recursive bool
	cmd := &cobra.Command{
		Use:        "diff -f FILE",
		SuggestFor: []string{"plan", "validate"},
		Short:      "Say what applying the networks in files would do to nodes and pods",
		Long: `Makes a server dry run of each network, and names conflicts, the nodes that would stop serving, and the pods
that would differ or could not restart. It changes nothing, skips other kinds, and sees no deletions.
The exit status is 0 for no change, 2 for safe, 3 for unknown, 4 for harmful, and 1 if the command itself has failed.`,
		Example: `  kubectl ndev diff -f networks/
  kubectl ndev diff -f networks/ --accept storage=subnets,routes
  kubectl kustomize production | kubectl ndev diff -f -`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 || len(files) == 0 {
				return errors.New("diff needs -f before each file or directory, or -f - for standard input")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			input, err := diff.ReadInput(files, recursive, cmd.InOrStdin())
			if err != nil {
				return safe(err)
			}
			accepted, err := diff.ParseAcceptance(accept, input)
			if err != nil {
				return safe(err)
			}
			read, scope, err := connectInScope(cmd, config)
			if err != nil {
				return err
			}
			cluster, err := connectToProvision(config, cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			result, err := diff.Compare(cmd.Context(), cluster, read, scope.Driver, input, accepted)
			if err != nil {
				return safe(err)
			}
			printed, err := print.object(cmd.OutOrStdout(), result)
			if !printed {
				err = result.Print(cmd.OutOrStdout())
			}
			if err != nil {
				return err
			}
			return exitWith(cmd, exitStatusOf(result.Verdict))
		},
	}
	cmd.Flags().StringSliceVarP(&files, "filename", "f", nil,
		"A file or directory with networks, or - for standard input")
	cmd.Flags().BoolVarP(&recursive, "recursive", "R", false, "Also read the subdirectories")
	cmd.Flags().StringArrayVar(&accept, "accept", nil,
		"A network whose effects on its nodes and pods are expected, as NAME, or as NAME=FIELD,... if only those may change")
	return cmd
}

func exitStatusOf(verdict diff.Verdict) exitStatus {
	switch verdict {
	case diff.Safe:
		return 2
	case diff.Unknown:
		return 3
	case diff.Harmful:
		return 4
	default:
		return 0
	}
}
