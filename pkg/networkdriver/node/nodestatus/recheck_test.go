// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRecheckReportsEachChangeOnce(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	results := []string{"", "a", "a", "", "b"}
	var reported []string
	Recheck(ctx, time.Microsecond, func() (result string) {
		if len(results) == 0 {
			cancel()
			return ""
		}
		result, results = results[0], results[1:]
		return result
	}, func(message string) { reported = append(reported, message) })
	require.Equal(t, []string{"a", "", "b"}, reported)
}
