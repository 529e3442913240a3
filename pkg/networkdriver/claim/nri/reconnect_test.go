// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nri

import (
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReconnectDelays(t *testing.T) {
	_, absent := net.Dial("unix", filepath.Join(t.TempDir(), "nri.sock"))
	d := newReconnectDelays()
	lastOfTen := func(err error) (delay time.Duration) {
		for range 10 {
			delay = d.after(err, time.Second)
		}
		return delay
	}
	require.Equal(t, maxAbsentDelay, lastOfTen(absent))
	require.Equal(t, maxDroppedDelay, lastOfTen(nil))
	require.Equal(t, minDelay, d.after(nil, steadyConnection), "the node has recovered")

	require.Equal(t, maxDroppedDelay, lastOfTen(nil))
	require.Equal(t, minDelay, d.after(absent, 0), "the runtime restarts")
	require.Equal(t, minDelay, d.after(nil, time.Second))
}
