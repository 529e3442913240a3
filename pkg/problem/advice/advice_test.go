// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package advice

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSimilar(t *testing.T) {
	require.Equal(t, "lan, a, b and 2 more", Similar("lann", []string{"a", "b", "c", "lan", "storage"}))
}
