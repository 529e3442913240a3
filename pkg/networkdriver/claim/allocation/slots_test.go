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
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// delayedAddresses calls before ahead of each allocation, except for the claim "other".
type delayedAddresses struct {
	executor.Addresses
	before func(context.Context) error
}

func (a delayedAddresses) Allocate(ctx context.Context, row *tables.DRAAllocation, _ func(*tables.DRAAllocation) error,
) (*tables.DRAAllocation, error) {
	if row.ClaimName == "other" {
		return row, nil
	}
	return row, a.before(ctx)
}

func crowdedFixture(t *testing.T, before func(context.Context) error) *fixture {
	devices := []string{"other"}
	for i := range 2 * maxClaims {
		devices = append(devices, fmt.Sprint("d", i))
	}
	f := newFixture(t, devices...)
	f.Dependencies.Addresses = delayedAddresses{f.Dependencies.Addresses, before}
	return f
}

// prepareCrowd starts twice as many calls as there are slots, and returns when all of them are blocked.
func (f *fixture) prepareCrowd(name string, changes ...func(*resourceapi.ResourceClaim)) (wait func()) {
	var calls sync.WaitGroup
	for i := range 2 * maxClaims {
		claim := newClaim(fmt.Sprint(name, i), with("net", fmt.Sprint("d", i)))
		for _, change := range changes {
			change(claim)
		}
		calls.Go(func() {
			_, err := f.Prepare(f.T.Context(), claim)
			assert.NoError(f.T, err)
		})
	}
	synctest.Wait()
	return calls.Wait
}

func (f *fixture) prepareOther() error {
	ctx, cancel := context.WithTimeout(f.T.Context(), time.Second/2)
	defer cancel()
	_, err := f.Prepare(ctx, newClaim("other", with("net", "other")))
	return err
}

// Unprepare may release what slow Prepare calls need, so it must not wait for them.
func TestSlotsLimitPrepareButNotUnprepare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int32
		proceed := make(chan struct{})
		f := crowdedFixture(t, func(context.Context) error { running.Add(1); <-proceed; return nil })
		defer f.prepareCrowd("c")()
		defer close(proceed)
		require.EqualValues(t, maxClaims, running.Load())
		require.ErrorContains(t, f.prepareOther(), "waiting for other claims")
		require.NoError(t, f.Unprepare(t.Context(), "uid-other"))
	})
}

func TestBusyNamespaceLeavesSlotForAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proceed := make(chan struct{})
		f := crowdedFixture(t, func(context.Context) error { <-proceed; return nil })
		defer f.prepareCrowd("c", func(c *resourceapi.ResourceClaim) { c.Namespace = "busy" })()
		defer close(proceed)
		require.NoError(t, f.prepareOther())
	})
}

func TestWaitingForAddressTakesNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		f := crowdedFixture(t, func(context.Context) error {
			if time.Since(start) < 20*time.Second {
				return ipam.ErrUnavailable
			}
			return nil
		})
		defer f.prepareCrowd("c")()
		require.NoError(t, f.prepareOther())
		require.Zero(t, time.Since(start))
	})
}

func TestWaitingForDevicesTakesNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := crowdedFixture(t, func(context.Context) error { return nil })
		f.Admission.HolderTimeout = time.Hour
		f.prepareCrowd("old")()
		defer f.prepareCrowd("next")()
		require.NoError(t, f.prepareOther())
		for _, row := range f.Rows() {
			require.NoError(t, f.Unprepare(t.Context(), row.ClaimUID))
		}
	})
}

func TestKeepAddressesTakesNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proceed := make(chan struct{})
		f := crowdedFixture(t, func(context.Context) error { <-proceed; return nil })
		defer f.prepareCrowd("c", withConfig(resourceapi.AllocationConfigSourceClaim, testDriver, `{"keepAddresses":true}`, nil))()
		defer close(proceed)
		require.NoError(t, f.prepareOther())
	})
}
