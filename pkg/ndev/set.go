// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/cilium/networkdriver/pkg/ndev/provision"
)

func setCommand(config *genericclioptions.ConfigFlags, streams genericiooptions.IOStreams) *cobra.Command {
	var settings provision.Change
	var vlan, mtu int32
	var dryRun string
	cmd := &cobra.Command{
		Use:   "set NAME",
		Short: "Change the namespaces, addresses, VLAN, MTU or routes of a network",
		Long: `Changes only what the flags name. A list replaces the present one, and an empty value such as --gateway=""
removes it. Running pods keep all settings but the bandwidth limit; the command names those that will differ from new
pods, or could not start again.`,
		Example: `  kubectl ndev set lan --namespaces home,media
  kubectl ndev set lan --static-range 192.168.1.50-192.168.1.59 --dry-run`,
		Args: oneNetwork,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch flags := cmd.Flags(); {
			case flags.Changed("output"):
				return errors.New("--output: set prints no objects; use \"kubectl get ndnet\"")
			case flags.Changed("all-namespaces") && !settings.AllNamespaces && settings.Namespaces == nil:
				return errors.New("--all-namespaces=false: name the namespaces that may join with --namespaces")
			}
			if err := checkDryRun(dryRun); err != nil {
				return err
			}
			cluster, err := connectToProvision(config, streams.Out)
			if err != nil {
				return err
			}
			return safe(cluster.Set(cmd.Context(), args[0], settings, dryRun != "none"))
		},
	}
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.StringSliceVar(&settings.Subnets, "subnet", nil, "Allocate addresses from these subnets; one that grows keeps its ranges")
	flags.Int32Var(&vlan, "vlan", 0, "The VLAN ID, or 0 for untagged")
	afterSet(flags.Lookup("vlan"), func() error { settings.VLAN = &vlan; return nil })
	flags.Int32Var(&mtu, "mtu", 0, "The MTU in pods, or 0 for that of the NIC")
	afterSet(flags.Lookup("mtu"), func() error { settings.MTU = &mtu; return nil })
	addSettingsFlags(flags, &settings.Settings)
	flags.StringVar(&dryRun, "dry-run", "none", "Only check the change against the cluster, and print its effects")
	flags.Lookup("dry-run").NoOptDefVal = "server"
	refuseRepeats(flags)
	return cmd
}

func checkDryRun(value string) error {
	if !slices.Contains([]string{"none", "client", "server"}, value) {
		return fmt.Errorf("--dry-run: %q is not one of none, client and server", value)
	}
	return nil
}

// addSettingsFlags adds the flags that create and set share.
func addSettingsFlags(flags *pflag.FlagSet, s *provision.Settings) {
	flags.StringSliceVar(&s.Ranges, "range", nil, "Allocate only the addresses FIRST-LAST of a subnet")
	flags.StringSliceVar(&s.StaticRanges, "static-range", nil, "Keep the addresses FIRST-LAST for pods that choose one")
	flags.StringSliceVar(&s.Gateways, "gateway", nil, "The router through which pods answer clients in other subnets")
	flags.Bool("slaac", false, "Get IPv6 addresses from the router's advertisements")
	bindOptional(flags.Lookup("slaac"), &s.SLAAC)
	flags.Bool("reachable-from-node", false, "Let each node reach its own macvlan or ipvlan pods at their LAN addresses")
	bindOptional(flags.Lookup("reachable-from-node"), &s.ReachableFromNode)
	flags.StringSliceVar(&s.Bandwidth, "bandwidth", nil,
		"Limit each pod to a RATE in bits per second, such as 100M, or to egress=RATE and ingress=RATE")
	flags.Bool("multicast", false, "Send multicasts and broadcasts to this network, as mDNS and SSDP need")
	bindOptional(flags.Lookup("multicast"), &s.Multicast)
	flags.StringSliceVar(&s.KeepOnEth0, "keep-on-eth0", nil, "Reach the LoadBalancer addresses FIRST-LAST through eth0")
	flags.StringSliceVar(&s.Namespaces, "namespaces", nil, "The namespaces that may join")
	flags.BoolVarP(&s.AllNamespaces, "all-namespaces", "A", false, "Let pods of every namespace join")
	flags.Bool("allow-mac", false, "Let pods choose any MAC address, even that of another host")
	bindOptional(flags.Lookup("allow-mac"), &s.AllowMAC)
	flags.Bool("allow-infrastructure", false, "Let pods serve or relay DHCP, and advertise routes")
	bindOptional(flags.Lookup("allow-infrastructure"), &s.AllowInfrastructure)
}

// bindOptional stores a Boolean flag in a variable that stays nil unless the flag is given.
func bindOptional(flag *pflag.Flag, target **bool) {
	afterSet(flag, func() error { *target = new(flag.Value.String() == "true"); return nil })
}

// refuseRepeats makes each flag that is not a list refuse a second, different value.
func refuseRepeats(flags *pflag.FlagSet) {
	flags.VisitAll(func(flag *pflag.Flag) {
		if _, isList := flag.Value.(pflag.SliceValue); isList {
			return
		}
		var previous string
		afterSet(flag, func() (err error) {
			if flag.Changed && flag.Value.String() != previous {
				err = fmt.Errorf("the flag already has the value %q; give it only once", previous)
			}
			previous = flag.Value.String()
			return err
		})
	})
}

func afterSet(flag *pflag.Flag, hook func() error) { flag.Value = hookedValue{flag.Value, hook} }

// hookedValue calls a function after each value that it has accepted.
type hookedValue struct {
	pflag.Value
	hook func() error
}

func (v hookedValue) Set(text string) error {
	if err := v.Value.Set(text); err != nil {
		return err
	}
	return v.hook()
}
