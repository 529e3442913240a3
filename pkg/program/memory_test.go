// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package program

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyASmallHeapGrowsByMoreThanHalf(t *testing.T) {
	const mib = 1 << 20
	for base, want := range map[uint64]int{0: 300, 4 * mib: 300, 12 * mib: 100, 24 * mib: 50, 100 * mib: 50} {
		require.Equal(t, want, growthFor(base, 12*mib), "a heap of %d bytes", base)
	}
}
