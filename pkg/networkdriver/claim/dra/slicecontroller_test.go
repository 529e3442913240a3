// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/dynamic-resource-allocation/resourceslice"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

// ownedSlices is a writer of one slice, in a cluster where the test plays the garbage collector.
type ownedSlices struct {
	*Driver
	t      *testing.T
	client *fake.Clientset
	uid    concurrency.Watchable[kubetypes.UID]
}

func startOwnedSlices(t *testing.T) *ownedSlices {
	o := &ownedSlices{t: t, client: newClient()}
	o.Driver = New(complete(t, Params{
		Logger: slog.New(slog.DiscardHandler), Client: o.client, Config: Config{DriverName: testDriver, NodeName: testNode},
		NodeUID: o.uid.Get,
	}))
	o.uid.Set("node-uid")
	t.Cleanup(o.writer.stop)
	require.NoError(t, o.writer.write(context.Background(), &resourceslice.DriverResources{
		Pools: map[string]resourceslice.Pool{
			"node/pool": {Slices: []resourceslice.Slice{{Devices: []resourceapi.Device{{Name: "d0"}}}}},
		},
	}))
	time.Sleep(2 * syncDelay)
	return o
}

// collect deletes the slices that the Node with the UID does not own, each second for the given time. It returns how
// many slices were left at the end, and the driver's problem.
func (o *ownedSlices) collect(owner kubetypes.UID, duration time.Duration) (left int, _ *PublicationProblem) {
	api := o.client.ResourceV1().ResourceSlices()
	for range duration / time.Second {
		list, err := api.List(o.t.Context(), metav1.ListOptions{})
		require.NoError(o.t, err)
		left = len(list.Items)
		for _, slice := range list.Items {
			if slice.OwnerReferences[0].UID != owner {
				require.NoError(o.t, api.Delete(o.t.Context(), slice.Name, metav1.DeleteOptions{}))
				left--
			}
		}
		time.Sleep(time.Second)
		synctest.Wait()
	}
	state, _ := o.State()
	return left, state.PublicationProblem
}

func TestNodeRegisteredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := startOwnedSlices(t)
		nodes := o.client.CoreV1().Nodes()
		require.NoError(t, nodes.Delete(t.Context(), testNode, metav1.DeleteOptions{}))
		o.uid.Set("")
		left, problem := o.collect("none", 8*time.Second)
		require.Zero(t, left)
		require.Contains(t, problem.Message, `nodes "`+testNode+`" not found`)

		again := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: testNode, UID: "again"}}
		_, err := nodes.Create(t.Context(), again, metav1.CreateOptions{})
		require.NoError(t, err)
		o.uid.Set("again")
		left, problem = o.collect("again", 2*time.Second)
		require.Equal(t, 1, left)
		require.Nil(t, problem)

		// After a lost watch, the agent sees only the new UID.
		o.uid.Set("third")
		left, problem = o.collect("third", 2*syncDelay+time.Second)
		require.Equal(t, 1, left)
		require.Nil(t, problem)
	})
}

func TestVanishingSlicesAreAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := startOwnedSlices(t)
		for range 2 * lossLimit {
			o.collect("none", time.Second)
			left, problem := o.collect("node-uid", lossInterval+syncDelay)
			require.Equal(t, 1, left)
			require.Nil(t, problem, "kubelet deletes the slices at each of its starts")
		}
		_, problem := o.collect("none", (lossLimit+2)*(syncDelay+time.Second))
		require.NotNil(t, problem)
		require.Contains(t, problem.Message, "keeps deleting the ResourceSlices of the pool node/pool")

		left, problem := o.collect("node-uid", lossInterval+2*syncDelay)
		require.Equal(t, 1, left)
		require.Nil(t, problem)
	})
}
