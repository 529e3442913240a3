// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/cilium/networkdriver/pkg/clusterdevices"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/problem/advice"
	"github.com/cilium/networkdriver/pkg/version"
)

// Command returns the command kubectl-ndev.
func Command(streams genericiooptions.IOStreams) *cobra.Command {
	return command(streams, newPrinting())
}

func command(streams genericiooptions.IOStreams, print *printing) *cobra.Command {
	config := genericclioptions.NewConfigFlags(true).WithWrapConfigFn(withRequestTimeout)
	var options inventory.Options
	root := &cobra.Command{
		Use:   "kubectl-ndev",
		Short: "Create networks for pods, show their addresses and devices, and explain why a pod waits",
		Long: `Creates and changes networks for pods, shows which pod has which address, and explains why a pod waits.
Without a command, it lists the devices of all nodes. Only check, capture and observe need access to agents.`,
		Example: `  kubectl ndev create lan --macvlan eth0 --dhcp    # give pods addresses on the nodes' LAN
  kubectl ndev status                              # whether all is well
  kubectl ndev list                                # all networks
  kubectl ndev describe lan                        # a network's pods, addresses and nodes
  kubectl ndev pod team-a/app                      # why a pod waits, and the fix

  kubectl ndev                         # all devices
  kubectl ndev --unhealthy             # only devices with a problem
  kubectl ndev --node node1 -o wide    # one node, with claim, PF, interface, MAC and VLAN
  kubectl ndev -n team-a               # the devices of a namespace's claims`,
		Annotations: map[string]string{cobra.CommandDisplayNameAnnotation: "kubectl ndev"},
		Version:     version.String(), SilenceUsage: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !wantsAllNamespaces(cmd) {
				options.Namespace = *config.Namespace
			}
			read, _, err := connectInScope(cmd, config)
			if err != nil {
				return err
			}
			list, err := inventory.List(cmd.Context(), read, options)
			if err != nil {
				return err
			}
			warnOutage(cmd, read.Removal(cmd.Context()))
			return print.devices(streams, list, options)
		},
	}
	addConnectionFlags(root, config)
	print.addFlags(root)
	addAllNamespacesFlag(root)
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
	root.AddCommand(checkCommand(config, print, streams, &options.Driver))
	root.AddCommand(connectivityCommand(config, print, streams, &options.Driver))
	root.AddCommand(policyCommand(config, print), captureCommand(config, streams), observeCommand(config, print, streams))
	root.AddCommand(listCommand(config, print), describeCommand(config, print), versionCommand())
	root.AddCommand(statusCommand(config, print), diffCommand(config, print))
	addCompletions(root, config)
	// Cobra adds these only after it has looked for a mistyped command, and would take the next word as their value.
	root.InitDefaultHelpFlag()
	root.InitDefaultVersionFlag()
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
	return errors.New(advice.Safe(err.Error()))
}

func podCommand(config *genericclioptions.ConfigFlags, print *printing, streams genericiooptions.IOStreams,
	options *inventory.Options) *cobra.Command {
	return &cobra.Command{
		Use:        "pod [NAMESPACE/]NAME",
		Aliases:    []string{"pods", "po"},
		Short:      "Explain why a pod waits for its devices or has no traffic, and how to fix that",
		SuggestFor: []string{"diagnose", "explain", "why"},
		Example: `  kubectl ndev pod team-a/app
  kubectl ndev pod app -n team-a -o wide    # with its claims, devices and events`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 {
				return errors.New(`pod needs the name of one pod; "kubectl ndev" lists the pods that have devices`)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			namespace, name, err := podNamed(cmd, config, args[0])
			if err != nil {
				return err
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

var workloadKind = regexp.MustCompile(
	`^(deploy|sts|ds|rs|cj|(deployment|statefulset|daemonset|replicaset|job|cronjob)s?)$`)

// podNamed reads the argument [NAMESPACE/]NAME, or pod/NAME with --namespace.
func podNamed(cmd *cobra.Command, config *genericclioptions.ConfigFlags, text string) (namespace, name string, err error) {
	namespace, name, both := strings.Cut(text, "/")
	// With --namespace, kubectl's form KIND/NAME cannot be taken for a namespace.
	if flag := cmd.Flags().Lookup("namespace"); both && flag != nil && flag.Changed && *config.Namespace != namespace {
		switch kind, _, _ := strings.Cut(namespace, "."); {
		case slices.Contains([]string{"pod", "pods", "po"}, kind):
			namespace = *config.Namespace
		case workloadKind.MatchString(kind):
			return "", "", fmt.Errorf("%q is no pod: pass one of its pods, which kubectl get pods -n %s lists", text,
				*config.Namespace)
		default:
			return "", "", errors.New("the pod's namespace differs from --namespace: remove one of them")
		}
	}
	if !both {
		name = text
		namespace, _, err = config.ToRawKubeConfigLoader().Namespace()
		if err != nil {
			return "", "", err
		}
	}
	if namespace == "" || name == "" || strings.Contains(name, "/") {
		return "", "", fmt.Errorf("invalid pod %q: use NAME or NAMESPACE/NAME", text)
	}
	return namespace, name, nil
}
