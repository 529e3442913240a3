// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/client-go/dynamic"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/ndev/reach"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

func policyCommand(config *genericclioptions.ConfigFlags, print *printing) *cobra.Command {
	return &cobra.Command{
		Use:   "policy FROM TO PORT[/PROTOCOL]",
		Short: "Explain whether network policy lets one pod connect to another",
		Long: `Evaluates the MultiNetworkPolicies of both ends, for each network and IP family that they share. If they share no
network, it evaluates all pairs of their addresses. The command sends no packet, and does not check that there is a route.

FROM and TO are [NAMESPACE/]POD or an IP address. An address stands for the pod that has it, or else for a host outside
the cluster. PORT is a number or the name of a port of TO. PROTOCOL is TCP, UDP or SCTP, and the default is TCP.

What you may not read is reported as unknown. The exit status is 0 if at least one path is allowed.`,
		Example: `  kubectl ndev policy team-a/app team-b/db 5432
  kubectl ndev policy app 192.0.2.53 53/UDP -o json`,
		Args: cobra.ExactArgs(3),
		RunE: func(cmd *cobra.Command, args []string) error {
			restConfig, err := config.ToRESTConfig()
			if err != nil {
				return err
			}
			var c reach.Cluster
			c.Namespace, _, err = config.ToRawKubeConfigLoader().Namespace()
			if err != nil {
				return err
			}
			c.API, err = dynamic.NewForConfig(restConfig)
			if err != nil {
				return err
			}
			paths, err := c.Explain(cmd.Context(), args[0], args[1], args[2])
			if err == nil {
				err = print.policyPaths(cmd.OutOrStdout(), paths)
			}
			if err == nil && len(paths) > 0 && !slices.ContainsFunc(paths, func(p reach.Path) bool { return p.Verdict != reach.Denied }) {
				return errors.New("network policy denies the connection")
			}
			if err == nil && !slices.ContainsFunc(paths, func(p reach.Path) bool { return p.Verdict == reach.Allowed }) {
				return errors.New("no path is known to be allowed")
			}
			return err
		},
	}
}

func (p *printing) policyPaths(w io.Writer, paths []reach.Path) error {
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&struct {
		APIVersion string       `json:"apiVersion"`
		Kind       string       `json:"kind"`
		Paths      []reach.Path `json:"paths"`
	}{inventory.APIVersion, "PolicyVerdict", paths})
	if err != nil {
		return err
	}
	if printed, err := p.object(w, &unstructured.Unstructured{Object: content}); printed {
		return err
	}
	describe := func(s reach.Side) string {
		text := fmt.Sprintf("%s: %s", s.Verdict, s.Reason)
		if len(s.Policies) > 0 {
			text += " (" + strings.Join(s.Policies, ", ") + ")"
		}
		if s.Note != "" {
			text += "; the agent reports: " + strconv.Quote(s.Note)
		}
		const nextLine = "\n           "
		text = advice.Safe(text)
		switch {
		case s.Rule != "":
			text += nextLine + "rule: " + advice.Safe(s.Rule)
		case s.NearestMiss != "":
			text += nextLine + "nearest miss: " + advice.Safe(s.NearestMiss)
		}
		return text
	}
	end := func(address, pod string) string {
		if pod == "" {
			return address
		}
		return address + " (" + pod + ")"
	}
	for _, path := range paths {
		where := "on network " + cmp.Or(path.Network, "<none>")
		if path.ToNetwork != "" {
			where = "from network " + cmp.Or(path.Network, "<none>") + " to network " + path.ToNetwork
		}
		title := end(path.From, path.FromPod) + " -> " + end(path.To, path.ToPod) + " " + where
		if _, err := fmt.Fprintf(w, "%s: %s\n  egress   %s\n  ingress  %s\n", advice.Safe(title), path.Verdict,
			describe(path.Egress), describe(path.Ingress)); err != nil {
			return err
		}
	}
	return nil
}
