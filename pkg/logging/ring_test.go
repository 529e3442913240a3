// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package logging

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// The ring holds the most recent complete lines, of any length, within its size.
func TestRing(t *testing.T) {
	for _, size := range []int{40, 41, 64, 1000} {
		r := &Ring{size: size}
		var written []string
		for i := range 200 {
			line := fmt.Sprintf("line %d%s\n", i, strings.Repeat("x", i%7))
			n, err := r.Write([]byte(line))
			require.NoError(t, err)
			require.Equal(t, len(line), n)
			written = append(written, line)

			all := strings.Join(written, "")
			got := string(r.Lines())
			require.LessOrEqual(t, len(got), size)
			require.True(t, strings.HasSuffix(all, got))
			require.True(t, got == all || strings.HasSuffix(all[:len(all)-len(got)], "\n"), "%q is cut", got)
			require.Contains(t, got, line, "the last one")
			if len(all) < size {
				require.Equal(t, all, got)
			}
		}
	}
}

// An overlong line does not push out all other lines.
func TestLongLine(t *testing.T) {
	r := NewRing()
	_, _ = r.Write([]byte("before\n"))
	n, err := r.Write([]byte(strings.Repeat("x", 2*RingSize) + "\n"))
	require.NoError(t, err)
	require.Equal(t, 2*RingSize+1, n)
	got := string(r.Lines())
	require.True(t, strings.HasPrefix(got, "before\n"))
	require.True(t, strings.HasSuffix(got, "x [cut]\n"))
	require.Less(t, len(got), 2*maxLine)
}

// TestConcurrent is for the race detector.
func TestConcurrent(t *testing.T) {
	r := &Ring{size: 1000}
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for range 1000 {
				_, _ = r.Write([]byte("a line\n"))
				_ = r.Lines()
			}
		})
	}
	writers.Wait()
	require.Equal(t, strings.Repeat("a line\n", 142), string(r.Lines()))
}
