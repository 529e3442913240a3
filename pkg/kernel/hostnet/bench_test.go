// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostnet

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// BenchmarkScan reads a host network namespace with as many interfaces as 100 pods have.
func BenchmarkScan(b *testing.B) {
	inNewNetNS(b)
	for i := range 50 {
		addVeth(b, fmt.Sprint("lxc", i))
	}
	conn, err := rtlink.DialPath(slog.New(slog.DiscardHandler), "")
	require.NoError(b, err)
	defer conn.Close()
	for b.Loop() {
		_, err := Scan(Kernel{conn}, nil)
		require.NoError(b, err)
	}
}
