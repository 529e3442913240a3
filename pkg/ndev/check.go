// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/ndev/agents"
	"github.com/cilium/networkdriver/pkg/ndev/check"
	"github.com/cilium/networkdriver/pkg/ndev/connectivity"
)

type checking struct {
	check.Options
	agents      agents.Cluster
	wiring      connectivity.Options
	isConfirmed bool
	reportPath  string
	streams     genericiooptions.IOStreams
}

func checkCommand(config *genericclioptions.ConfigFlags, print *printing, streams genericiooptions.IOStreams,
	driver *string,
) *cobra.Command {
	c := &checking{streams: streams}
	cmd := &cobra.Command{
		Use:        "check",
		Short:      "Prove a cluster's nodes, cards and wiring before anything depends on them",
		SuggestFor: []string{"doctor", "verify"},
		Long: `Checks each node, which changes nothing. --devices, --device and --wiring add tests that take free
devices and send frames, so the command prints their plan and asks first. You need the right to exec into the agents.

The exit status is 0 if no test has failed, and at least one of each kind has passed. A skipped test never passes.`,
		Example: `  kubectl ndev check
  kubectl ndev check --devices --wiring --report report.md
  kubectl ndev check --device node1/ens2f0 --yes`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := print.printer(); err != nil {
				return err
			}
			c.wiring.Driver = *driver
			ctx, stop := untilSignal(cmd.Context())
			defer stop()
			if cmd.Flags().Changed("timeout") {
				var cancel context.CancelFunc
				ctx, cancel = untilTimeout(ctx, c.wiring.Timeout)
				defer cancel()
			}
			report, err := c.run(ctx, config)
			if report == nil {
				return safe(err)
			}
			printed, printErr := print.object(streams.Out, report)
			if !printed {
				printErr = report.Print(streams.Out)
			}
			if err == nil {
				err = report.Err()
			}
			return errors.Join(safe(err), printErr, c.writePage(report))
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&c.Devices, "devices", false, "Also test one free VF of each kind of card")
	flags.StringSliceVar(&c.Named, "device", nil, "Also test this free physical NIC or VF, as NODE/NAME")
	flags.IntVar(&c.VLAN, "vlan", checkreport.DefaultVLAN, "An unused VLAN for the tests of devices")
	flags.BoolVar(&c.Wiring, "wiring", false, "Also test the wiring of each network that the namespace may join")
	flags.BoolVarP(&c.isConfirmed, "yes", "y", false, "Run the plan without asking")
	flags.StringVar(&c.reportPath, "report", "", "Write a page in Markdown that has no name or address of the cluster")
	addAgentNamespaceFlag(cmd, &c.agents)
	addWiringFlags(cmd, &c.wiring)
	flags.Lookup("timeout").Usage = "The time limit of all tests, without their clean-up; the default applies to each network"
	return cmd
}

func (c *checking) run(ctx context.Context, config *genericclioptions.ConfigFlags) (_ *check.Report, err error) {
	if err := errors.Join(checkreport.CheckVLAN(c.VLAN), checkTimeout(c.wiring)); err != nil {
		return nil, err
	}
	c.wiring.Namespace, _, err = config.ToRawKubeConfigLoader().Namespace()
	if err != nil {
		return nil, err
	}
	if err := connectAgents(config, &c.agents); err != nil {
		return nil, err
	}
	c.Progress, c.wiring.Progress = c.streams.ErrOut, c.streams.ErrOut
	c.Confirm = c.confirm
	cluster, err := check.Connect(ctx, c.agents, c.wiring, c.VLAN)
	if err != nil {
		return nil, err
	}
	if c.reportPath != "" { // A wrong path must not cost the results of a long test.
		file, err := os.OpenFile(c.reportPath, os.O_WRONLY|os.O_CREATE, 0o644)
		if err != nil {
			return nil, fmt.Errorf("--report: %w", err)
		}
		_ = file.Close() // Nothing was written.
	}
	return check.Run(ctx, cluster, c.Options)
}

func (c *checking) confirm(ctx context.Context) error {
	if c.isConfirmed {
		return nil
	}
	fmt.Fprint(c.streams.ErrOut, "Run this plan? [y/N] ")
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(c.streams.In).ReadString('\n') // The end of the input is no consent.
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
	case text := <-answer:
		if slices.Contains([]string{"y", "yes"}, text) {
			return nil
		}
	}
	fmt.Fprintln(c.streams.ErrOut)
	return errors.New("the plan was not confirmed: answer y, or pass --yes")
}

func (c *checking) writePage(report *check.Report) error {
	if c.reportPath == "" {
		return nil
	}
	if err := os.WriteFile(c.reportPath, []byte(report.Markdown()), 0o644); err != nil {
		return fmt.Errorf("--report: %w", err)
	}
	return nil
}
