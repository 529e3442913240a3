// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package controller

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/usage"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// startingController returns a controller that has not compared its claims yet, on a node with a pending pod for each
// claim.
func startingController(t *testing.T, claims ...kubetypes.NamespacedName) (*Controller, *fake.Clientset) {
	db := statedb.New()
	client := fake.NewClientset()
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	c := New(Params{
		Logger: slog.New(slog.DiscardHandler), PriorityClient: client, Phases: phase.NewTracker(),
		State: usage.State{DB: db, Allocations: allocations, Pools: &pools.Applied{}},
	})
	c.session = &Session{Consumers: &consumers.Checker{}, Reservations: &pools.Reservations{}}
	c.Phases.Complete(phase.Alone, phase.Started, phase.Locked)
	var pods []*corev1.Pod
	for _, claim := range claims {
		pods = append(pods, &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: claim.Namespace, UID: kubetypes.UID(claim.String())},
			Spec:       corev1.PodSpec{ResourceClaims: []corev1.PodResourceClaim{{ResourceClaimName: &claim.Name}}},
			Status:     corev1.PodStatus{Phase: corev1.PodPending},
		})
	}
	c.session.Consumers.Assume(pods)
	return c, client
}

// The session applies no wish until a merge says that the allocations are restored.
func TestRestoreBeforeTheFirstPassIsAChange(t *testing.T) {
	c, _ := startingController(t)
	m, err := c.newMerger(&v2alpha1.CiliumNetworkDriverNodeConfig{})
	require.NoError(t, err)

	require.False(t, c.refresh(m, statedb.NewWatchSet()))
	c.Phases.Complete(phase.Restored)
	require.True(t, c.refresh(m, statedb.NewWatchSet()))
	require.False(t, c.refresh(m, statedb.NewWatchSet()), "nothing has changed since")
}

func TestStartingAgentReadsPendingClaimsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, client := startingController(t, kubetypes.NamespacedName{Namespace: "red", Name: "a"})
		merged := &wishes.Merged{Spec: &v2alpha1.CiliumNetworkDriverNodeConfigSpec{}, Outcomes: make([]wishes.Outcome, 1)}
		began := time.Now()
		c.configure(t.Context(), &merger{merged: merged})
		require.Empty(t, client.Actions(), "the restorer reads the claims at the start")

		<-c.passes.due // as the main loop does
		c.notePending(t.Context())
		require.Equal(t, schedulerDelay, time.Since(began))
		require.Len(t, client.Actions(), 1)
		require.True(t, client.Actions()[0].Matches("get", "resourceclaims"))
	})
}

// passesAfter returns the times of the passes after a change of the wishes, if the API server acknowledges the slices at
// the given times.
func passesAfter(t *testing.T, syncs ...time.Duration) (passes []time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startingController(t)
		c.Phases.Complete(phase.Restored, phase.Compared)
		began := time.Now()
		synced := make(chan bool)
		ended := time.After(time.Hour)
		for _, delay := range syncs {
			time.AfterFunc(delay, func() { synced <- true })
		}
		c.passes.request()
		var state dra.State
		for {
			c.followPublication(statedb.NewWatchSet(), func() (dra.State, <-chan struct{}) { return state, make(chan struct{}) })
			select {
			case <-synced:
				state.Syncs++
			case <-c.passes.due:
				c.passes.begin()
				passes = append(passes, time.Since(began))
			case <-ended:
				return
			}
		}
	})
	return passes
}

func TestLastPassFollowsTheAcknowledgedWrite(t *testing.T) {
	const s = time.Second
	require.Equal(t, []time.Duration{5 * s, 25 * s}, passesAfter(t, 20*s), "a slow write")
	require.Equal(t, []time.Duration{5 * s, 9 * s, 13 * s}, passesAfter(t, 2*s, 4*s, 6*s, 8*s), "writes postpone no pass")
}

func TestStartWithoutWishesNeedsNoPass(t *testing.T) {
	c, _ := startingController(t)
	c.Phases.Complete(phase.Restored, phase.Compared)
	c.followPublication(statedb.NewWatchSet(), func() (dra.State, <-chan struct{}) {
		return dra.State{Syncs: 1}, make(chan struct{})
	})
	require.Nil(t, c.passes.due)
}

func TestFailedPassGoesOnWithTheUnreadClaims(t *testing.T) {
	c, client := startingController(t, kubetypes.NamespacedName{Namespace: "crowded", Name: "a"},
		kubetypes.NamespacedName{Namespace: "crowded", Name: "b"}, kubetypes.NamespacedName{Namespace: "small", Name: "a"})
	c.noted = map[kubetypes.NamespacedName]bool{}
	var read []string
	client.PrependReactor("get", "resourceclaims", func(a clienttesting.Action) (bool, runtime.Object, error) {
		read = append(read, a.GetNamespace())
		return len(read) == 2, nil, errors.New("no answer")
	})

	c.notePending(t.Context())
	require.Equal(t, []string{"small", "crowded"}, read)
	require.NotNil(t, c.passes.due)

	c.notePending(t.Context())
	require.Equal(t, []string{"small", "crowded", "crowded", "crowded"}, read)
	require.Empty(t, c.noted, "the next pass reads all claims again")
}
