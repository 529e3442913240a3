// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nic

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// The card refuses a delay beside adaptive coalescing like ice, and resets it when that ends like mlx5.
func TestDelayIsRestoredWithAdaptiveCoalescing(t *testing.T) {
	const usecs, adaptive = 4, 40
	card := newRequest(0, 92)
	d := func(data []byte) error {
		switch r := request(data); {
		case r.get(0) == unix.ETHTOOL_GCOALESCE:
			copy(r, card)
		case r.get(adaptive) != 0 && r.get(usecs) != card.get(usecs):
			return unix.EINVAL
		case r.get(adaptive) < card.get(adaptive):
			card = newRequest(0, 92)
		default:
			card = slices.Clone(r)
		}
		return nil
	}
	for _, recorded := range [][]uint32{{0: 50, 9: 1, 21: 0}, {0: 20, 21: 0}} {
		require.NoError(t, coalescing.restore(t.Context(), d, recorded, true))
		now, err := coalescing.read(d)
		require.NoError(t, err)
		require.Equal(t, recorded, now)
	}
}
