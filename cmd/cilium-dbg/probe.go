// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"encoding/json"
	"fmt"
	"os/signal"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/ndev/connectivity/probe"
)

// probeCommand runs in the pods of "kubectl ndev connectivity".
func probeCommand() *cobra.Command {
	return &cobra.Command{
		Use: "probe [REQUEST]", Short: "Send the probes of a JSON request, or without one, wait to be terminated",
		Hidden: true, Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				ctx, stop := signal.NotifyContext(cmd.Context(), unix.SIGTERM)
				defer stop()
				<-ctx.Done()
				return nil
			}
			var request probe.Request
			if err := json.Unmarshal([]byte(args[0]), &request); err != nil {
				return fmt.Errorf("decode the request: %w", err)
			}
			response, err := probe.Run(request)
			if err != nil {
				return err
			}
			return json.NewEncoder(cmd.OutOrStdout()).Encode(response)
		},
	}
}
