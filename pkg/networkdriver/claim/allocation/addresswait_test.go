// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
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

// failsOnce makes the claim "other" wait once for an address of a network. All other claims always wait for "full".
type failsOnce struct {
	executor.Addresses
	network   string
	hasFailed *bool
}

func (a failsOnce) Allocate(_ context.Context, row *tables.DRAAllocation, _ func(*tables.DRAAllocation) error,
) (*tables.DRAAllocation, error) {
	switch {
	case row.ClaimName != "other":
		return nil, problem.InNetwork("full", ipam.ErrUnavailable)
	case *a.hasFailed:
		return row, nil
	}
	*a.hasFailed = true
	return nil, problem.InNetwork(a.network, ipam.ErrUnavailable)
}

func TestRetriesDelayOnlyTheirNamespaceAndNetwork(t *testing.T) {
	for _, c := range []struct {
		namespace, network string
		isDelayed          bool
	}{{"busy", "full", true}, {"busy", "another", false}, {"another", "full", false}} {
		synctest.Test(t, func(t *testing.T) {
			f := crowdedFixture(t, nil)
			f.Dependencies.Addresses = failsOnce{f.Dependencies.Addresses, c.network, new(false)}
			var calls sync.WaitGroup
			defer calls.Wait()
			for i := range 2 * maxClaims {
				claim := newClaim(fmt.Sprint("c", i), with("net", fmt.Sprint("d", i)))
				claim.Namespace = "busy"
				calls.Go(func() {
					_, err := f.Prepare(t.Context(), claim)
					assert.ErrorIs(t, err, ipam.ErrUnavailable)
				})
			}
			time.Sleep(firstAddressWait / 2)
			claim := newClaim("other", with("net", "other"))
			start := time.Now()
			claim.Namespace = c.namespace
			_, err := f.Prepare(t.Context(), claim)
			require.NoError(t, err)
			require.Equal(t, c.isDelayed, time.Since(start) > firstAddressWait, "%+v", c)
		})
	}
}

func TestMoreNetworksGiveANamespaceNoMoreTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Manager{retryLimiter: newRetryLimiter()}
		for i := range 2 * maxClaims {
			require.True(t, m.newAddressWait("busy").next(t.Context(), fmt.Sprint("network", i)))
		}
		require.False(t, m.newAddressWait("busy").next(t.Context(), "another"), "no turn ends")
		require.True(t, m.newAddressWait("other").next(t.Context(), "another"))
	})
}
