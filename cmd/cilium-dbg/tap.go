// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/debug"
	"github.com/cilium/networkdriver/pkg/strictjson"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// maxLinger is how long a slow client can take to read the end of its stream.
const maxLinger = 5 * time.Minute

func tapCommand(program func() debug.Client) *cobra.Command {
	return &cobra.Command{
		Use: "tap REQUEST", Short: "Stream a pod's frames to kubectl ndev capture or observe",
		Args: cobra.ExactArgs(1), Hidden: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			var request traffic.Request
			if err := strictjson.Unmarshal([]byte(args[0]), &request); err != nil {
				return fmt.Errorf("decode the request: %w; use the plugin of the agent's release", err)
			}
			if cmd.OutOrStdout() == os.Stdout && isTerminal(os.Stdout) {
				return errors.New("refusing to write frames to a terminal: use kubectl ndev capture")
			}
			ctx, cancel := context.WithCancel(cmd.Context())
			defer cancel()
			go func() { awaitSilence(cmd.InOrStdin(), traffic.HeartbeatTimeout); cancel() }()
			// A write to a client that has gone can block indefinitely, so the program does not wait for it.
			ended := make(chan error, 1)
			go func() { ended <- program().Tap(ctx, request, cmd.OutOrStdout()) }()
			select {
			case err := <-ended:
				if err == nil { // Exec can lose the output of a program that has exited, so the client hangs up first.
					concurrency.Sleep(ctx, maxLinger)
				}
				return err
			case <-ctx.Done():
				return errors.New("the client has closed the standard input, or has stopped writing to it")
			}
		},
	}
}

// awaitSilence returns when the input has ended, or has had no byte for that long.
func awaitSilence(in io.Reader, maxWait time.Duration) {
	timer := time.NewTimer(maxWait)
	go func() {
		for buffer := make([]byte, 64); ; timer.Reset(maxWait) {
			if _, err := in.Read(buffer); err != nil {
				timer.Reset(0)
				return
			}
		}
	}()
	<-timer.C
}
