// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"

	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/ndev/networkreport"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

func listCommand(config *genericclioptions.ConfigFlags, print *printing) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls", "get", "networks"},
		Short:   "List the networks with their NICs, addresses, pods and ready nodes",
		Example: `  kubectl ndev list
  kubectl ndev list -n team-a    # count only the pods of this namespace`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return fmt.Errorf(`%s takes no name; for one network, use "kubectl ndev describe NAME"`, cmd.CalledAs())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			read, scope, err := connectInScope(cmd, config)
			if err != nil {
				return err
			}
			list, err := networkreport.ReadList(cmd.Context(), read, scope)
			if err != nil {
				return safe(err)
			}
			warnUnread(cmd.ErrOrStderr(), list.Unread)
			warnOutage(cmd, list.Trouble)
			if printed, err := print.object(cmd.OutOrStdout(), list); printed {
				return err
			}
			for _, n := range list.Items {
				warning := n.Trouble.Cause
				if warning == "" {
					warning = n.SharedVLAN
				}
				if warning != "" {
					cmd.PrintErrf("Warning: network %s: %s\n", n.Name, advice.Safe(warning))
				}
			}
			if len(list.Items) == 0 {
				cmd.PrintErrln(`No networks found. "kubectl ndev create --help" shows how to make one.`)
				return nil
			}
			return list.Print(cmd.OutOrStdout(), print.output == "wide", !print.noHeaders)
		},
	}
	print.addHeadersFlag(cmd)
	addAllNamespacesFlag(cmd)
	return cmd
}

func describeCommand(config *genericclioptions.ConfigFlags, print *printing) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "describe NAME",
		SuggestFor: []string{"inspect", "show"},
		Short:      "Show a network's pods with their addresses, its nodes, and the lines that a pod needs",
		Example:    `  kubectl ndev describe lan`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return errors.New(`describe needs the name of one network from "kubectl ndev list"; ` +
					`for a pod, use "kubectl ndev pod NAME"`)
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			read, scope, err := connectInScope(cmd, config)
			if err != nil {
				return err
			}
			description, err := networkreport.Describe(cmd.Context(), read, args[0], scope)
			if err != nil {
				return safe(err)
			}
			warnUnread(cmd.ErrOrStderr(), description.Unread)
			if printed, err := print.object(cmd.OutOrStdout(), description); printed {
				return err
			}
			return description.Print(cmd.OutOrStdout(), print.output == "wide")
		},
	}
	addAllNamespacesFlag(cmd)
	return cmd
}

func addAllNamespacesFlag(cmd *cobra.Command) {
	cmd.Flags().BoolP("all-namespaces", "A", false, "Include the pods of all namespaces, which is the default without -n")
}

// wantsAllNamespaces is true by default, because devices and networks have no namespace. As in kubectl, -A wins over -n.
func wantsAllNamespaces(cmd *cobra.Command) bool {
	all, _ := cmd.Flags().GetBool("all-namespaces")
	return all || cmd.Flag("namespace").Value.String() == ""
}

func connectInScope(cmd *cobra.Command, config *genericclioptions.ConfigFlags) (*reader.Reader, networkreport.Scope, error) {
	scope := networkreport.Scope{AllNamespaces: wantsAllNamespaces(cmd), Driver: cmd.Flag("driver").Value.String()}
	restConfig, err := config.ToRESTConfig()
	if err == nil {
		scope.Namespace, _, err = config.ToRawKubeConfigLoader().Namespace()
	}
	if err != nil {
		return nil, scope, err
	}
	read, err := reader.Connect(restConfig, "kubectl-ndev")
	return read, scope, err
}

func warnOutage(cmd *cobra.Command, outage advice.Advice) {
	if outage.Cause != "" {
		cmd.PrintErrln("Warning:", advice.Safe(outage.String()))
	}
}
