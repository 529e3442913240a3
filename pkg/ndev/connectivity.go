// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/cilium/networkdriver/pkg/ndev/connectivity"
)

func connectivityCommand(config *genericclioptions.ConfigFlags, print *printing, streams genericiooptions.IOStreams,
	driver *string,
) *cobra.Command {
	o := connectivity.Options{Progress: streams.ErrOut}
	cmd := &cobra.Command{
		Use:   "connectivity NETWORK",
		Short: "Test a network's wiring with short-lived probe pods",
		Long: `Starts an unprivileged pod on each port that connects a node to the network. The pods probe their gateways and
a few of each other, in each IP family and with packets of the full MTU. The command then deletes the pods, and prints
a table and the likely cause of each failure.

A port without a free device is skipped. The exit status is 0 if at least one port has passed and none has failed.`,
		Example: `  kubectl ndev connectivity storage
  kubectl ndev connectivity storage -n team-a -l rack=7 -o json`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkTimeout(o); err != nil {
				return err
			}
			if _, err := print.printer(); err != nil {
				return err
			}
			restConfig, err := config.ToRESTConfig()
			if err != nil {
				return err
			}
			o.Network = args[0]
			o.Driver = *driver
			o.Namespace, _, err = config.ToRawKubeConfigLoader().Namespace()
			if err != nil {
				return err
			}
			ctx, stop := untilSignal(cmd.Context())
			defer stop()
			report, err := connectivity.Run(ctx, restConfig, o)
			if report == nil {
				return err
			}
			return errors.Join(print.connectivity(streams.Out, report), report.Err(), err)
		},
	}
	cmd.Flags().StringVar(&o.Pool, "pool", "", "Test only this pool or rail")
	addWiringFlags(cmd, &o)
	return cmd
}

func addWiringFlags(cmd *cobra.Command, o *connectivity.Options) {
	flags := cmd.Flags()
	flags.StringVarP(&o.NodeSelector, "selector", "l", "", "Test only the nodes with these labels")
	flags.StringVar(&o.Image, "image", "", "The image of the probe pods (default: the agents' image)")
	flags.DurationVar(&o.Timeout, "timeout", 10*time.Minute, "The time limit of a network's test, without its clean-up")
}

func checkTimeout(o connectivity.Options) error {
	if o.Timeout <= 0 {
		return fmt.Errorf("--timeout: %s is not a positive duration such as 10m", o.Timeout)
	}
	return nil
}

func (p *printing) connectivity(w io.Writer, report *connectivity.Report) error {
	if printed, err := p.object(w, report); printed {
		return err
	}
	return report.Print(w)
}
