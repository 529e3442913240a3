// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"encoding/json"
	"fmt"
	"io"
)

// format is the value of --output.
type format string

func (f format) check() error {
	if f != "table" && f != "json" {
		return fmt.Errorf("--output: %q is neither table nor json", f)
	}
	return nil
}

// printAs prints the value as JSON, or with printTable.
func printAs[T any](f format, w io.Writer, value T, printTable func(io.Writer, T) error) error {
	if f == "table" {
		return printTable(w, value)
	}
	raw, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return printJSON(w, raw)
}
