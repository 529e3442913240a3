// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// confirmation returns the function that asks the user. It takes the answer that was given in advance, and otherwise
// asks only at a terminal, so that a pipeline never waits.
func confirmation(given string, in *os.File, out io.Writer) func(context.Context) (bool, error) {
	return func(ctx context.Context) (bool, error) {
		if given != "" || !term.IsTerminal(int(in.Fd())) {
			return isYes(given), nil
		}
		return ask(ctx, in, out)
	}
}

// ask reads one line. It returns when ctx ends, because the program catches Ctrl-C.
func ask(ctx context.Context, in io.Reader, out io.Writer) (bool, error) {
	fmt.Fprint(out, "Type yes to go on: ")
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(in).ReadString('\n') // The end of the input means no.
		answer <- line
	}()
	select {
	case line := <-answer:
		return isYes(line), nil
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
}

func isYes(answer string) bool { return strings.EqualFold(strings.TrimSpace(answer), "yes") }
