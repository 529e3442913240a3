// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/cilium/networkdriver/pkg/networkdriver/node/debug"
)

func interfacesCommand(program func() debug.Client, output *format) *cobra.Command {
	return &cobra.Command{
		Use: "interfaces", Short: "Print the pods' interfaces with their state and next step", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := program().Interfaces(cmd.Context())
			if err != nil {
				return err
			}
			return printAs(*output, cmd.OutOrStdout(), all, printInterfaces)
		},
	}
}

func printInterfaces(w io.Writer, all []debug.Interface) error {
	table := newTable(w)
	fmt.Fprintln(table, "POD\tINTERFACE\tDEVICES\tADDRESSES\tRENEWAL\tSTATE\tNEXT STEP")
	for _, i := range all {
		renewal := "-"
		if !i.Renew.IsZero() {
			renewal = i.Renew.Format(time.RFC3339)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", i.Pod, i.Name, strings.Join(i.Members, ","),
			dash(strings.Join(i.Addresses, ",")), renewal, i.State, dash(i.NextStep))
	}
	return table.Flush()
}
