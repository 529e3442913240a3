// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/pkg/ndev/provision"
)

// creation holds the flags of the command create.
type creation struct {
	provision.Request
	config  *genericclioptions.ConfigFlags
	dryRun  string
	wait    bool
	timeout time.Duration
}

func createCommand(config *genericclioptions.ConfigFlags, print *printing, streams genericiooptions.IOStreams,
) *cobra.Command {
	c := &creation{config: config}
	cmd := &cobra.Command{
		Use:   "create NAME [--dhcp|--subnet CIDR] [(--macvlan|--ipvlan|--bridge|--sriov|--nic) INTERFACE]",
		Short: "Create a network for pods on an interface of the nodes",
		Long: `Creates one object, a network that names its NIC. The nodes configure themselves for it.
Without an interface, each node uses macvlan on the NIC of its default route. If a hypervisor or Wi-Fi allows
only one MAC address, use --ipvlan default.
Waits for the nodes, and prints what to add to a pod. If the network works on no node, the command deletes it again.`,
		Example: `  kubectl ndev create lan --dhcp
  kubectl ndev create lan --macvlan eth0 --subnet 192.168.1.0/24 --range 192.168.1.200-192.168.1.249
  kubectl ndev create storage --sriov ens1f0 --vfs 4 --vlan 100 --subnet 10.1.0.0/24
  kubectl ndev create lan --dhcp --dry-run=client -o yaml    # for GitOps; needs no cluster`,
		Args: oneNetwork,
		RunE: func(cmd *cobra.Command, args []string) error {
			c.Name = args[0]
			if err := c.complete(cmd); err != nil {
				return err
			}
			if _, err := print.printer(); err != nil {
				return err
			}
			if print.output == "" && c.dryRun == "none" {
				_, err := c.run(cmd, streams.Out)
				return err
			}
			object, err := c.run(cmd, streams.ErrOut)
			if err != nil {
				return err
			}
			if print.output == "yaml" {
				print.output = "" // A plain document suits a repository better than a List.
			}
			return print.manifests(streams.Out, []*unstructured.Unstructured{object})
		},
	}
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.String("macvlan", "", "Give each pod a macvlan subinterface of this NIC, with its own MAC address")
	flags.String("ipvlan", "", "Give each pod an ipvlan subinterface of this NIC, with the NIC's MAC address")
	flags.String("bridge", "", "Connect each pod to this existing Linux bridge")
	flags.String("sriov", "", "Give each pod a virtual function (VF) of this NIC")
	flags.String("nic", "", "Move this physical NIC into one pod of each node")
	flags.Int32Var(&c.VFs, "vfs", 0, "The number of VFs to create on each node (default: use the existing VFs)")
	flags.BoolVar(&c.Resize, "resize", false,
		"Recreate a NIC's VFs if their number is not --vfs, once no pod uses them; they lose their settings")
	flags.BoolVar(&c.PublishPFs, "publish-pfs", false,
		"Publish the PF as one device instead of each VF, which keeps the scheduler fast for pods with several networks")
	flags.BoolVar(&c.DPDK, "dpdk", false, "Bind each pod's VF or NIC to vfio-pci, for DPDK")
	flags.BoolVar(&c.RDMA, "rdma", false, "Give containers the RDMA device files")
	flags.BoolVar(&c.AllowSharedRDMA, "allow-shared-rdma", false,
		"Like --rdma, but also on nodes in the kernel's default RDMA mode, which isolates pods less")
	flags.BoolVar(&c.PolicyRouted, "policy-routed", false,
		"Also take a NIC or VF that has a default route in its own routing table")
	flags.Int32Var(&c.VLAN, "vlan", 0, "The VLAN ID (default: untagged)")
	flags.Int32Var(&c.MTU, "mtu", 0, "The MTU in pods (default: that of the NIC)")
	flags.BoolVar(&c.DHCP, "dhcp", false, "Get IPv4 addresses from the DHCP server, and send it each pod's host name")
	flags.StringSliceVar(&c.Subnets, "subnet", nil, "Allocate addresses from this subnet; repeat it for IPv4 and IPv6")
	addSettingsFlags(flags, &c.Settings)
	flags.Lookup("namespaces").Usage += " (default: the current one)"
	// This hides the flag of all commands, which takes the last of several values without a warning.
	flags.StringVarP(config.Namespace, "namespace", "n", "", "The current namespace; for several, use --namespaces")
	flags.StringVar(&c.Interface, "interface", "", "The name of the interface in pods (default: NAME)")
	flags.StringVarP(&c.Selector, "selector", "l", "", "Use only the nodes with these labels")
	flags.StringVar(&c.Pool, "pool", "", "The name of the NIC's pool, unless it has one")
	flags.StringVar(&c.Driver, "driver", "", "Refuse nodes whose DRA driver has another name")
	flags.StringVar(&c.dryRun, "dry-run", "none",
		`Only print the network: "client" needs no cluster, and "server" also checks it there`)
	flags.Lookup("dry-run").NoOptDefVal = "client"
	flags.BoolVar(&c.wait, "wait", true, "Wait for the nodes")
	flags.DurationVar(&c.timeout, "timeout", 3*time.Minute, "The time limit of the command, with its wait for the nodes")
	refuseRepeats(flags)
	return cmd
}

func oneNetwork(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("%s needs one name for the network, and has %d; see --help", cmd.Name(), len(args))
	}
	return nil
}

// complete checks the flags that are not part of the request, and fills in the rest of the request.
func (c *creation) complete(cmd *cobra.Command) error {
	deviceFlags := provision.DeviceFlags()
	var chosen []string
	for manager, flag := range deviceFlags {
		if cmd.Flags().Changed(flag) {
			chosen = append(chosen, manager)
		}
	}
	switch {
	case len(chosen) > 1:
		return errors.New("name the nodes' interface with one of --macvlan, --ipvlan, --bridge, --sriov and --nic")
	case c.timeout <= 0:
		return fmt.Errorf("--timeout: %s is not a positive duration such as 10m", c.timeout)
	}
	if err := checkDryRun(c.dryRun); err != nil {
		return err
	}
	if len(chosen) == 1 {
		c.Manager = chosen[0]
		c.NIC = cmd.Flag(deviceFlags[chosen[0]]).Value.String()
	}
	if len(c.Namespaces) > 0 {
		return nil
	}
	namespace, _, err := c.config.ToRawKubeConfigLoader().Namespace()
	c.Namespaces = []string{namespace}
	return err
}

func (c *creation) run(cmd *cobra.Command, progress io.Writer) (*unstructured.Unstructured, error) {
	if c.dryRun == "client" {
		return provision.Manifest(c.Request, progress)
	}
	cluster, err := connectToProvision(c.config, progress)
	if err != nil {
		return nil, err
	}
	options := provision.Options{DryRun: c.dryRun == "server"}
	if c.wait {
		options.Wait = c.timeout
	}
	ctx, stop := untilSignal(cmd.Context())
	defer stop()
	ctx, cancel := untilTimeout(ctx, c.timeout)
	defer cancel()
	object, err := cluster.Create(ctx, c.Request, options)
	return object, safe(err)
}

func deleteCommand(config *genericclioptions.ConfigFlags, streams genericiooptions.IOStreams) *cobra.Command {
	var options provision.DeleteOptions
	var dryRun string
	cmd := &cobra.Command{
		Use:        "delete NAME",
		SuggestFor: []string{"rm", "remove"},
		Short:      "Delete a network that no pod uses",
		Long:       `Deletes the network with its class and its templates. Refuses while pods use it. VFs stay on the nodes.`,
		Example:    `  kubectl ndev delete lan`,
		Args:       oneNetwork,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkDryRun(dryRun); err != nil {
				return err
			}
			options.DryRun = dryRun != "none"
			cluster, err := connectToProvision(config, streams.Out)
			if err != nil {
				return err
			}
			return safe(cluster.Delete(cmd.Context(), args[0], options))
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&dryRun, "dry-run", "none", `With "client" or "server", only print what the command would remove`)
	flags.Lookup("dry-run").NoOptDefVal = "server"
	flags.BoolVar(&options.FreeAddresses, "free-addresses", false,
		"Also free the addresses that it retains for pods, which a new network of this name would otherwise give back")
	flags.BoolVar(&options.IgnoreNotFound, "ignore-not-found", false, "Succeed if the network does not exist")
	refuseRepeats(flags)
	return cmd
}

func connectToProvision(config *genericclioptions.ConfigFlags, progress io.Writer) (*provision.Cluster, error) {
	restConfig, err := config.ToRESTConfig()
	if err != nil {
		return nil, err
	}
	restConfig.WarningHandler = plainWarnings{rest.NewWarningWriter(progress, rest.WarningWriterOptions{Deduplicate: true})}
	return provision.Connect(restConfig, progress)
}
