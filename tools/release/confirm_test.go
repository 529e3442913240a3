// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"context"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// silentPipe is an input that neither ends nor has a line.
func silentPipe(t *testing.T) *os.File {
	in, writer, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() {
		writer.Close()
		in.Close()
	})
	return in
}

func TestConfirmationWithoutATerminal(t *testing.T) {
	for given, want := range map[string]bool{"": false, "no": false, "yes": true} {
		confirmed, err := confirmation(given, silentPipe(t), io.Discard)(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, confirmed, given)
	}
}

func TestAsk(t *testing.T) {
	for typed, want := range map[string]bool{"": false, "\n": false, "no\nyes\n": false, " Yes\r\n": true} {
		confirmed, err := ask(t.Context(), strings.NewReader(typed), io.Discard)
		require.NoError(t, err)
		require.Equal(t, want, confirmed, typed)
	}
	interrupted, interrupt := context.WithCancel(t.Context())
	interrupt()
	_, err := ask(interrupted, silentPipe(t), io.Discard)
	require.ErrorIs(t, err, context.Canceled)
}
