// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/multus/convert"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// conversion holds the flags of the command convert.
type conversion struct {
	convert.Options
	config           *genericclioptions.ConfigFlags
	files            []string
	excludeAllocated bool
}

func convertCommand(config *genericclioptions.ConfigFlags, print *printing, streams genericiooptions.IOStreams,
) *cobra.Command {
	c := &conversion{config: config, Options: convert.Options{NewChecker: newPodChecker}}
	cmd := &cobra.Command{
		Use:   "convert",
		Short: "Print the objects that replace those of Multus and the SR-IOV Network Operator",
		Long: fmt.Sprintf(`Reads the objects of Multus, the SR-IOV and NVIDIA Network Operators and their device plugins
from files or from all namespaces of the cluster. Prints ClusterConfigs, DeviceClasses, networks and claim templates,
and changes nothing in the cluster. Include your workloads and Nodes. Files may have %d MiB together.

Standard error begins with a verdict for each workload. It then names every field that is not carried or whose meaning
changes, and each restriction that is loosened. If an object cannot be converted, a route is lost or a workload will not
start, the command prints the rest and exits with status 1.`, manifest.MaxMiB),
		Example: `  kubectl ndev convert > converted.yaml    # from the cluster
  kubectl ndev convert -f manifests/       # from the YAML and JSON files below a directory
  helm template . | kubectl ndev convert -f -`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			objects, err := c.read(cmd.Context(), streams)
			if err != nil {
				return err
			}
			c.Namespace = *config.Namespace
			c.DriverName = cmp.Or(c.DriverName, v2alpha1.DefaultDriverName)
			result, err := convert.Convert(objects, c.Options)
			if err != nil {
				return err
			}
			return print.conversion(streams, result)
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVarP(&c.files, "filename", "f", nil, "Read a file, a directory or - instead of the cluster")
	flags.BoolVar(&c.excludeAllocated, "exclude-allocated", false,
		"Exclude the addresses that whereabouts has given out, and that pods of Multus have in the cluster")
	flags.BoolVar(&c.NamespaceIsolation, "namespace-isolation", false,
		"Let only pods of its own namespace use a network, unless that namespace is default")
	flags.BoolVar(&c.RestrictClaims, "restrict-claims", false,
		"Never let claims choose more than a network and its ranges, and report what stops working")
	flags.StringVar(&c.ResourcePrefix, "resource-prefix", "openshift.io",
		"The prefix of the SR-IOV Network Operator's resource names")
	flags.StringVar(&c.DefaultMaster, "default-master", "", "The parent of macvlan and ipvlan networks that name none")
	flags.StringSliceVar(&c.KeepMasters, "keep-master", nil,
		"Use a master such as lan.50 as the parent, instead of VLAN 50 of the link lan")
	flags.StringVar(&c.DriverName, "driver", "", "The driver's name, if it is not "+v2alpha1.DefaultDriverName)
	return cmd
}

// read connects to the cluster only if it needs to.
func (c *conversion) read(ctx context.Context, streams genericiooptions.IOStreams) ([]manifest.Object, error) {
	objects, err := manifest.Read(c.files, streams.In)
	switch {
	case err != nil:
		return nil, safe(err)
	case len(c.files) > 0 && !c.excludeAllocated:
		return objects, nil
	case len(c.files) == 0 && *c.config.Namespace != "":
		return nil, errors.New("--namespace applies only to files, because a ClusterConfig serves all namespaces")
	}
	restConfig, err := c.config.ToRESTConfig()
	if err != nil {
		return nil, err
	}
	cluster, err := convert.Connect(restConfig)
	if err == nil && len(c.files) == 0 {
		cluster.WithPodAddresses = c.excludeAllocated
		objects, err = cluster.Objects(ctx)
	}
	if err != nil || !c.excludeAllocated {
		return objects, err
	}
	pools, err := cluster.IPPools(ctx)
	return append(objects, pools...), err
}

// conversion prints the objects and the report.
func (p *printing) conversion(streams genericiooptions.IOStreams, result convert.Result) error {
	if err := p.manifests(streams.Out, result.Objects); err != nil {
		return err
	}
	for _, line := range slices.Concat(result.Summary, result.Report) {
		fmt.Fprintln(streams.ErrOut, advice.Safe(line))
	}
	if result.Failed > 0 {
		return fmt.Errorf(`the output is incomplete; see the %d lines with "not converted"`, result.Failed)
	}
	if result.Incomplete > 0 {
		return fmt.Errorf(`%d of the networks have lost routes or a plugin; see the lines with "lost"`, result.Incomplete)
	}
	if result.Stopped > 0 {
		return fmt.Errorf("%d of the workloads will not start; see the summary", result.Stopped)
	}
	if len(result.Objects) == 0 {
		fmt.Fprintln(streams.ErrOut, "The input has nothing to convert.")
	}
	return nil
}
