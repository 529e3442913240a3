// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package client

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBusyNamespacesDelayNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := NewFairLimiter(50, 100)
		began := time.Now()
		var busy sync.WaitGroup
		for i := range 900 {
			busy.Go(func() { assert.NoError(t, limiter.Wait(OnBehalfOf(t.Context(), fmt.Sprint(i%3)))) })
		}
		synctest.Wait()
		other := OnBehalfOf(t.Context(), "other")
		for range 20 {
			require.NoError(t, limiter.Wait(other))
		}
		require.Zero(t, time.Since(began), "within the allowance")
		require.NoError(t, limiter.Wait(other))
		require.Less(t, time.Since(began), 100*time.Millisecond, "beyond it, after one turn of each namespace")
		busy.Wait()
		require.Greater(t, time.Since(began), 14*time.Second, "the limit holds for the busy namespaces")
	})
}

func TestSteadyNamespaceWaitsForNoBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := NewFairLimiter(50, 100)
		var busy sync.WaitGroup
		for range 900 {
			busy.Go(func() { assert.NoError(t, limiter.Wait(OnBehalfOf(t.Context(), "busy"))) })
		}
		for range 200 { // This is twice the allowance.
			time.Sleep(50 * time.Millisecond)
			began := time.Now()
			require.NoError(t, limiter.Wait(OnBehalfOf(t.Context(), "other")))
			require.Zero(t, time.Since(began))
		}
		busy.Wait()
	})
}
