// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package allocation

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/ipam"
)

func TestOnlyOneWaitingClaimTriesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const freeAfter = 10 * time.Second
		var failures atomic.Int32
		start := time.Now()
		f := crowdedFixture(t, func(context.Context) error {
			if time.Since(start) >= freeAfter {
				return nil
			}
			failures.Add(1)
			return ipam.FullError{Cause: ipam.ErrUnavailable, Network: "n"}
		})
		f.prepareCrowd("c")()
		require.EqualValues(t, 2*maxClaims+3, failures.Load(), "each claim's first attempt, and those after 1, 3 and 7 seconds")
		require.Equal(t, 11*time.Second, time.Since(start), "the others follow the first at once")
	})
}

func TestLineHoldsUpNobodyElse(t *testing.T) {
	full := func(network string) error { return ipam.FullError{Cause: ipam.ErrUnavailable, Network: network} }
	for name, c := range map[string]struct {
		namespace string
		failure   error
		// thenFirst is the second failure of the first claim in the line, if it has one.
		thenFirst error
		want      time.Duration
	}{
		"the same line has a last attempt": {"a", full("n"), nil, addressPatience},
		"another namespace":                {"b", full("n"), nil, firstAddressWait},
		"another network":                  {"a", full("other"), nil, firstAddressWait},
		"a static address":                 {"a", fmt.Errorf("taken: %w", ipam.ErrUnavailable), nil, firstAddressWait},
		"the first waits for another":      {"a", full("n"), full("other"), firstAddressWait},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &Manager{}
				first := m.newAddressWait("a")
				require.True(t, first.next(t.Context(), full("n")))
				var running sync.WaitGroup
				defer running.Wait()
				if c.thenFirst != nil {
					running.Go(func() { first.next(t.Context(), c.thenFirst) })
				}
				start := time.Now()
				require.True(t, m.newAddressWait(c.namespace).next(t.Context(), c.failure))
				require.Equal(t, c.want, time.Since(start))
			})
		})
	}
}
