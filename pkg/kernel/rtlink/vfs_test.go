// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rtlink

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// The message of a PF with 256 VFs and their counters exceeds 64 KiB. Alternative names make a message as long.
func TestLongLinkMessage(t *testing.T) {
	c := dial(t)
	lo, err := c.ByName("lo")
	require.NoError(t, err)
	index := lo.Attrs().Index
	for i := range 494 {
		require.NoError(t, c.AddAltName(index, fmt.Sprintf("%0127d", i)))
	}
	msg, err := c.VFTable(index)
	require.NoError(t, err)
	require.Greater(t, len(msg), 1<<16)
	counters, err := c.VFCounters(index)
	require.NoError(t, err)
	require.Nil(t, counters)

	_, err = c.VFTable(index + 1000)
	require.ErrorIs(t, err, unix.ENODEV)
}
