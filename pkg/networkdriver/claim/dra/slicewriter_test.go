// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShutdownIsNotAPublicationProblem(t *testing.T) {
	d := New(complete(t, Params{
		Logger: slog.New(slog.DiscardHandler), Config: Config{DriverName: testDriver, NodeName: testNode},
	}))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	problemAfterFailure := func() *PublicationProblem {
		d.writer.syncDone("pool", false)
		d.writer.handleError(ctx, errors.New("no answer"), "update")
		d.writer.syncDone("pool", true)
		state, _ := d.State()
		return state.PublicationProblem
	}
	require.NotNil(t, problemAfterFailure())
	cancel()
	require.Nil(t, problemAfterFailure())
}
