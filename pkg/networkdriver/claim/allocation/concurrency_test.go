// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"
)

// Two claims that were wrongly allocated the same device are prepared at the same time.
func TestPrepareConcurrentlyOnOneDevice(t *testing.T) {
	f := newFixture(t, "a")
	f.Host.Block["setup a"] = make(chan struct{})
	done := make(chan error)
	go func() {
		_, err := f.Prepare(t.Context(), newClaim("one", with("net", "a")))
		done <- err
	}()
	require.Eventually(t, f.Host.Seen("setup a"), waitFor, tick)
	_, err := f.Prepare(t.Context(), newClaim("two", with("net", "a")))
	require.EqualError(t, err, `prepare claim default/two: request "net": device a is being prepared for claim default/one (uid uid-one)`)
	close(f.Host.Block["setup a"])
	require.NoError(t, <-done)
	require.Equal(t, []string{"setup a"}, f.Host.TakeCalls())
}

// The name conflict is reported as permanent, because a retry a minute later would fail too.
func TestPrepareConcurrentlyOneNameInThePod(t *testing.T) {
	f := newFixture(t, "a", "b")
	f.Host.Block["setup a"] = make(chan struct{})
	done := make(chan error)
	go func() {
		_, err := f.Prepare(t.Context(), newClaim("one", forPod("p"), with("net", "a"), fromClaim(`{"podIfName":"net1"}`)))
		done <- err
	}()
	require.Eventually(t, f.Host.Seen("setup a"), waitFor, tick)
	_, err := f.Prepare(t.Context(), newClaim("two", forPod("p"), with("req", "b"), fromClaim(`{"podIfName":"net1"}`)))
	require.EqualError(t, err, `prepare claim default/two: request "req": podIfName: "net1" is already used by request "net" of claim default/one in the same pod `+
		`(permanent: trying again does not help)`)
	close(f.Host.Block["setup a"])
	require.NoError(t, <-done)
}

// A slow Setup delays only its own claim. A second call for that claim waits for the first.
func TestPrepareSlowClaimDelaysNoOther(t *testing.T) {
	f := newFixture(t, "a", "b")
	slow := newClaim("slow", with("net", "a"))
	f.Host.Block["setup a"] = make(chan struct{})
	done := make(chan error)
	go func() {
		_, err := f.Prepare(t.Context(), slow)
		done <- err
	}()
	require.Eventually(t, f.Host.Seen("setup a"), waitFor, tick)
	_, err := f.Prepare(t.Context(), newClaim("quick", with("net", "b")))
	require.NoError(t, err)
	require.NoError(t, f.Unprepare(t.Context(), "uid-quick"))

	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = f.prepareOnce(impatient, slow, func() {}) // Prepare would already fail to get a slot.
	require.EqualError(t, err, "prepare claim default/slow: wait for an earlier call for the same claim: context canceled")
	require.ErrorIs(t, f.Unprepare(impatient, "uid-slow"), context.Canceled)

	go func() {
		_, err := f.Prepare(t.Context(), slow)
		done <- err
	}()
	close(f.Host.Block["setup a"])
	require.NoError(t, <-done)
	require.NoError(t, <-done)
	require.Equal(t, []string{"setup a", "setup b", "return b", "free b"}, f.Host.TakeCalls())

	require.NoError(t, f.Unprepare(t.Context(), slow.UID))
	_, err = f.Prepare(t.Context(), newClaim("next", with("net", "a"), with("more", "b")))
	require.NoError(t, err, "no call leaves a device reserved")
}

// Many claims compete for a few devices. No device ever belongs to two claims.
func TestPrepareUnderContention(t *testing.T) {
	f := newFixture(t, "a", "b", "c")
	const claims, rounds = 12, 20
	done := make(chan error)
	for i := range claims {
		go func() {
			name := fmt.Sprintf("c%d", i)
			device := string(rune('a' + i%3))
			for range rounds {
				if _, err := f.Prepare(t.Context(), newClaim(name, with("net", device), fromClaim(fmt.Sprintf(`{"vlan":%d}`, i+1)))); err != nil {
					continue
				}
				if row := f.Row(device); row.ClaimName != name {
					done <- fmt.Errorf("device %s belongs to claim %s after claim %s got it", device, row.ClaimName, name)
					return
				}
				if id, _ := f.Host.VLAN(device); id != i+1 {
					done <- fmt.Errorf("device %s has vlan %d of another claim", device, id)
					return
				}
				if err := f.Unprepare(t.Context(), kubetypes.UID("uid-"+name)); err != nil {
					done <- err
					return
				}
			}
			done <- nil
		}()
	}
	for range claims {
		require.NoError(t, <-done)
	}
	require.Empty(t, f.Rows())
}
