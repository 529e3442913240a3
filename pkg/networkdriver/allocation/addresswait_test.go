// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package allocation

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/ipam"
)

func TestWaitingClaimsShareTheirRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const freeAfter, setUp = 12 * time.Second, 100 * time.Millisecond
		var failures atomic.Int32
		start := time.Now()
		f := crowdedFixture(t, func(context.Context) error {
			if time.Since(start) >= freeAfter {
				time.Sleep(setUp)
				return nil
			}
			failures.Add(1)
			return ipam.ErrUnavailable
		})
		f.prepareCrowd("c")()
		require.EqualValues(t, 2*maxClaims+3*maxClaims, failures.Load(), "all first attempts, and those after 1, 5 and 9 seconds")
		require.Less(t, time.Since(start), 13*time.Second+4*setUp, "claims that get an address are prepared side by side")
	})
}

func TestRetriesOfOneNamespaceDelayNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(Params{})
		for range maxClaims {
			wait := m.newAddressWait("busy")
			require.True(t, wait.next(t.Context()))
		}
		start := time.Now()
		require.True(t, m.newAddressWait("other").next(t.Context()))
		require.Equal(t, firstAddressWait, time.Since(start))
		require.False(t, m.newAddressWait("busy").next(t.Context()), "no turn ends")
		require.Equal(t, firstAddressWait+addressPatience, time.Since(start))
	})
}
