// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package problem

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStage(t *testing.T) {
	cause := errors.New("no")
	require.NoError(t, InStage("setup", nil))
	require.Equal(t, NoStage, StageOf(nil))
	require.Equal(t, OtherStage, StageOf(cause))
	err := InStage("prepare", fmt.Errorf("set up: %w", InStage("setup", cause)))
	require.EqualError(t, err, "set up: no")
	require.ErrorIs(t, err, cause)
	require.Equal(t, "setup", StageOf(err))
	require.Equal(t, "setup", StageOf(errors.Join(errors.New("x"), err)))
}
