// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func TestGUIDBlocks(t *testing.T) {
	for _, test := range []struct {
		from, to     string
		first, count uint64
	}{
		{"02:00:00:00:00:00:00:00", "0200:0000:0000:00FF", 0x0200000000000000, 1},
		{"0x0200000000000001", "02-00-00-00-00-00-03-fe", 0x0200000000000100, 2},
		{"0000000000000000", "ffffffffffffffff", 0x100, 1<<56 - 2},
		{from: "0200000000000001", to: "02000000000001fe"},
		{from: "0300000000000000", to: "0200000000000000"},
		{from: "02:00:00:00:00:00", to: "ffffffffffffffff"},
	} {
		first, count, err := v2alpha1.GUIDRange{From: test.from, To: test.to}.Blocks()
		require.Equal(t, test.count == 0, err != nil, "%+v: %v", test, err)
		require.Equal(t, []uint64{test.first, test.count}, []uint64{first, count}, "%+v", test)
	}
}
