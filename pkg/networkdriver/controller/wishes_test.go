// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package controller

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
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
	"github.com/cilium/networkdriver/pkg/networkdriver/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodestate"
	"github.com/cilium/networkdriver/pkg/networkdriver/phase"
	"github.com/cilium/networkdriver/pkg/networkdriver/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// startingController returns a controller that has not compared its claims yet, on a node with a pending pod for each
// claim.
func startingController(t *testing.T, claims ...kubetypes.NamespacedName) (*Controller, *fake.Clientset) {
	db, client := statedb.New(), fake.NewClientset()
	allocations, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	c := New(Params{
		Logger: slog.New(slog.DiscardHandler), PriorityClient: client, Phases: phase.NewTracker(),
		State: nodestate.State{DB: db, Allocations: allocations, Pools: &pools.Applied{}},
	})
	c.session = &Session{Guard: &consumers.Guard{}}
	c.Phases.Complete(phase.Alone, phase.Started, phase.Locked)
	var pods []*corev1.Pod
	for _, claim := range claims {
		pods = append(pods, &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: claim.Namespace, UID: kubetypes.UID(claim.String())},
			Spec:       corev1.PodSpec{ResourceClaims: []corev1.PodResourceClaim{{ResourceClaimName: &claim.Name}}},
			Status:     corev1.PodStatus{Phase: corev1.PodPending},
		})
	}
	c.session.Guard.Assume(pods)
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
	c, client := startingController(t, kubetypes.NamespacedName{Namespace: "red", Name: "a"})
	merged := &wishes.Merged{Spec: &v2alpha1.CiliumNetworkDriverNodeConfigSpec{}, Outcomes: make([]wishes.Outcome, 1)}
	c.configure(t.Context(), &merger{merged: merged})
	require.Empty(t, client.Actions(), "the restorer reads the claims at the start")
	require.NotNil(t, c.pendingDue)
}

func TestLastPassFollowsThePublication(t *testing.T) {
	for _, publishesFirst := range []bool{false, true} {
		c, _ := startingController(t)
		var state dra.State
		isDueAnew := func() bool {
			fired := make(<-chan time.Time)
			c.pendingDue = fired
			c.followPublication(statedb.NewWatchSet(), func() (dra.State, <-chan struct{}) { return state, make(chan struct{}) })
			return c.pendingDue != fired
		}
		steps := []func(){func() { c.Phases.Complete(phase.Restored, phase.Compared) }, func() { state.Publication = &dra.Publication{} }}
		if publishesFirst {
			slices.Reverse(steps)
		}
		for _, step := range steps {
			require.False(t, isDueAnew())
			step()
		}
		require.True(t, isDueAnew())
		require.False(t, isDueAnew(), "a start ends once")

		state.PublicationProblem = &dra.PublicationProblem{}
		require.False(t, isDueAnew(), "the former slices still stand")
		state.PublicationProblem, c.noted = nil, map[kubetypes.NamespacedName]bool{{Name: "read before"}: true}
		require.True(t, isDueAnew())
		require.Empty(t, c.noted)
	}
}

func TestStartWithoutWishesNeedsNoPass(t *testing.T) {
	c, _ := startingController(t)
	c.Phases.Complete(phase.Restored, phase.Compared)
	c.followPublication(statedb.NewWatchSet(), func() (dra.State, <-chan struct{}) {
		return dra.State{Publication: &dra.Publication{}}, make(chan struct{})
	})
	require.Nil(t, c.pendingDue)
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
	require.NotNil(t, c.pendingDue)

	c.notePending(t.Context())
	require.Equal(t, []string{"small", "crowded", "crowded", "crowded"}, read)
	require.Empty(t, c.noted, "the next pass reads all claims again")
}
