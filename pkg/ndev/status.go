// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/ndev/status"
)

// statusUnwell is the exit status of a cluster or a namespace that has a problem.
const statusUnwell exitStatus = 2

func statusCommand(config *genericclioptions.ConfigFlags, print *printing) *cobra.Command {
	var wait, strict bool
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:        "status",
		SuggestFor: []string{"health", "doctor"},
		Short:      "Say whether all is well, or list what is wrong with agents, networks and pods",
		Long: `Counts the agents, networks and pods that work, and lists the problems, worst first. It only reads
the API. The exit status is 0 if all is well, 2 if something is wrong, and 1 if the command itself has failed.`,
		Example: `  kubectl ndev status
  kubectl ndev status -n team-a    # only the pods of this namespace
  kubectl ndev status --wait       # after an installation, an upgrade or a rollout`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return errors.New(
					`status takes no name; use "kubectl ndev describe NETWORK" or "kubectl ndev pod NAME"`)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := print.printer(); err != nil {
				return err
			}
			read, scope, err := connectInScope(cmd, config)
			if err != nil {
				return err
			}
			isWell := func(s *status.Status) bool {
				return !s.Has(status.Error) && !(s.Has(status.Mistake) && (strict || s.Namespace != "")) &&
					!(s.Has(status.Pending) && wait)
			}
			ctx, cancel := untilTimeout(cmd.Context(), timeout)
			defer cancel()
			start := time.Now()
			s, err := status.Read(ctx, read, scope, print.now())
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			// The pause grows with the time of one reading, so that waiting puts little load on a large cluster.
			pause := 2*time.Second + 2*time.Since(start)
			for wait && (err != nil || !isWell(s)) && time.Since(start) < timeout {
				if !concurrency.Sleep(ctx, min(pause, timeout-time.Since(start))) {
					break
				}
				next, nextErr := status.Read(ctx, read, scope, print.now())
				if ctx.Err() != nil { // The last complete reading says what the command has waited for.
					break
				}
				s, err = next, nextErr
			}
			if err != nil {
				return safe(err)
			}
			printed, err := print.object(cmd.OutOrStdout(), s)
			if !printed {
				err = s.Print(cmd.OutOrStdout(), print.output == "wide")
			}
			if err != nil || isWell(s) {
				return err
			}
			return exitWith(cmd, statusUnwell)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&wait, "wait", false, "Wait until all is well, and nothing is pending")
	flags.DurationVar(&timeout, "timeout", 5*time.Minute, "The time limit of the command, with --wait")
	flags.BoolVar(&strict, "strict", false, "Across the cluster, also fail for a tenant's own mistake")
	addAllNamespacesFlag(cmd)
	return cmd
}
