// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
)

// exitStatus is the result of a command that has worked, for a script. It is never 1, which means an error.
type exitStatus int

func (s exitStatus) Error() string { return fmt.Sprint("exit status ", int(s)) }

// exitWith ends a command that has printed its result already.
func exitWith(cmd *cobra.Command, status exitStatus) error {
	if status == 0 {
		return nil
	}
	cmd.SilenceErrors = true
	return status
}

// ExitStatus returns the program's exit status for the error of [Command].
func ExitStatus(err error) int {
	var status exitStatus
	if err != nil && !errors.As(err, &status) {
		return 1
	}
	return int(status)
}
