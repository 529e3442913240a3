// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cputime

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCPUByProcess(t *testing.T) {
	times, err := parse(`# event histogram
{ comm: runc:[2:INIT]     } hitcount:          3  runtime:  250000000
{ comm: runc              } hitcount:          9  runtime:  500000000
{ comm: containerd-shim   } hitcount:         12  runtime: 1000000000
{ comm: sh                } hitcount:         20  runtime: 2000000000
`)
	require.NoError(t, err)
	assert.Equal(t, Times{"runc": 0.5, "shim": 1, "other": 2}, times.Since(Times{"runc": 0.25}))
	_, err = parse("")
	require.Error(t, err)
}
