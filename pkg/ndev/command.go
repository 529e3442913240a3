// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package ndev implements the kubectl plugin ndev, which prints the results of [clusterdevices].
//
// It must not import the agent's packages, which build only on Linux.
package ndev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/cilium/networkdriver/pkg/clusterdevices"
	"github.com/cilium/networkdriver/pkg/version"
)

// Command returns the command kubectl-ndev.
func Command(streams genericiooptions.IOStreams) *cobra.Command {
	return command(streams, newPrinting())
}

func command(streams genericiooptions.IOStreams, print *printing) *cobra.Command {
	config := genericclioptions.NewConfigFlags(true)
	var options clusterdevices.Options
	root := &cobra.Command{
		Use:   "kubectl-ndev",
		Short: "List the network devices of all nodes and the pods that use them",
		Long: `Lists the network driver's devices of all nodes with pool, claim, pod, interface, network and health.

All data comes from the API server. You need no access to nodes or agents, only permission to list ResourceSlices,
ResourceClaims and the driver's own resources.

"kubectl ndev create" makes a network for pods, and "kubectl ndev pod NAME" diagnoses one pod.`,
		Example: `  kubectl ndev                         # all devices
  kubectl ndev --unhealthy             # only devices with a problem
  kubectl ndev --node node1 -o wide    # one node, with PF, MAC, VLAN and addresses
  kubectl ndev -n team-a               # the devices of a namespace's claims
  kubectl ndev pod team-a/app          # diagnose a pod's devices

  kubectl ndev create lan --macvlan eth0 --dhcp    # give pods addresses on the nodes' LAN`,
		Annotations: map[string]string{cobra.CommandDisplayNameAnnotation: "kubectl ndev"},
		Version:     version.String(), SilenceUsage: true, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if flag := cmd.Flags().Lookup("namespace"); flag != nil && flag.Changed {
				options.Namespace = *config.Namespace
			}
			c, err := connect(config)
			if err != nil {
				return err
			}
			list, err := c.Devices(cmd.Context(), options)
			if err != nil {
				return err
			}
			return print.devices(streams, list)
		},
	}
	addConnectionFlags(root, config)
	print.addFlags(root)
	flags := root.Flags()
	flags.StringVar(&options.Node, "node", "", "Show only devices on this node")
	flags.StringVar(&options.Pool, "pool", "", "Show only devices in this pool, by its configured name")
	flags.StringVar(&options.Network, "network", "", "Show only devices that have joined this network")
	flags.BoolVar(&options.Unhealthy, "unhealthy", false, "Show only devices that have a problem")
	root.PersistentFlags().StringVar(&options.Driver, "driver", "",
		"Show only devices of this driver (default: all drivers that the NodeConfigs name)")
	root.AddCommand(createCommand(config, print, streams), setCommand(config, streams), deleteCommand(config, streams))
	root.AddCommand(podCommand(config, print, streams, &options))
	root.AddCommand(convertCommand(config, print, streams))
	root.AddCommand(connectivityCommand(config, print, streams, &options.Driver))
	root.AddCommand(policyCommand(config, print))
	root.SetIn(streams.In)
	root.SetOut(streams.Out)
	root.SetErr(streams.ErrOut)
	return root
}

func connect(config *genericclioptions.ConfigFlags) (*clusterdevices.Cluster, error) {
	restConfig, err := config.ToRESTConfig()
	if err != nil {
		return nil, err
	}
	return clusterdevices.Connect(restConfig, "kubectl-ndev")
}

// untilSignal is for commands that clean up. The first signal ends the context, and a second one ends the program. A
// closed pipe does not end it.
func untilSignal(parent context.Context) (context.Context, context.CancelFunc) {
	signal.Ignore(syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(parent, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	context.AfterFunc(ctx, stop)
	return ctx, stop
}

// safe escapes an error that may quote the cluster or a file.
func safe(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(clusterdevices.Safe(err.Error()))
}

func podCommand(config *genericclioptions.ConfigFlags, print *printing, streams genericiooptions.IOStreams,
	options *clusterdevices.Options) *cobra.Command {
	return &cobra.Command{
		Use:     "pod [NAMESPACE/]NAME",
		Aliases: []string{"pods", "po"},
		Short:   "Diagnose a pod's devices: requests, allocation, status, events, problems and fixes",
		Example: `  kubectl ndev pod team-a/app
  kubectl ndev pod app -n team-a -o yaml`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			namespace, name, both := strings.Cut(args[0], "/")
			if !both {
				name = args[0]
				var err error
				if namespace, _, err = config.ToRawKubeConfigLoader().Namespace(); err != nil {
					return err
				}
			}
			if namespace == "" || name == "" || strings.Contains(name, "/") {
				return fmt.Errorf("invalid pod %q: use NAME or NAMESPACE/NAME", args[0])
			}
			if flag := cmd.Flags().Lookup("namespace"); both && flag != nil && flag.Changed && *config.Namespace != namespace {
				return errors.New("the pod's namespace differs from --namespace: remove one of them")
			}
			c, err := connect(config)
			if err != nil {
				return err
			}
			diagnosis, err := c.Diagnose(cmd.Context(), namespace, name, options.Driver)
			if err != nil {
				return err
			}
			return print.diagnosis(streams, diagnosis)
		},
	}
}
