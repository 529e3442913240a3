// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package dra

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"

	"github.com/cilium/networkdriver/pkg/concurrency/slots"
	"github.com/cilium/networkdriver/pkg/networkdriver/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/ipam"
)

func manyClaims(n int) (cs []*resourceapi.ResourceClaim) {
	for i := range n {
		cs = append(cs, &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{UID: kubetypes.UID(fmt.Sprint("waiting-", i))}})
	}
	return cs
}

// Unprepare may release what slow Prepare calls need, so it must not wait for them.
func TestUnprepareHasItsOwnSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unprepared := make(chan struct{})
		p := newKubeletPlugin(nil, "", fakeClaims{prepare: func(context.Context, *resourceapi.ResourceClaim) (admission.Result, error) {
			<-unprepared
			return admission.Result{}, nil
		}}, nil, noMetadata{}, fakeRuntime{})
		defer close(unprepared)
		go func() { _, _ = p.PrepareResourceClaims(t.Context(), manyClaims(2*maxClaims)) }()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		results, err := p.UnprepareResourceClaims(ctx, []kubeletplugin.NamespacedObject{{UID: "other"}})
		require.NoError(t, err)
		require.NoError(t, results["other"])
	})
}

// Claims that wait for an IP address hold no slot, so another tenant's claim is prepared at once.
func TestWaitingForAddressTakesNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		prepare := func(_ context.Context, claim *resourceapi.ResourceClaim) (admission.Result, error) {
			if claim.UID != "other" && time.Since(start) < 20*time.Second {
				return admission.Result{}, fmt.Errorf("network n: %w", ipam.ErrUnavailable)
			}
			return admission.Result{}, nil
		}
		p := newKubeletPlugin(nil, "", fakeClaims{prepare: prepare}, nil, noMetadata{}, fakeRuntime{})
		waiting := make(chan map[kubetypes.UID]kubeletplugin.PrepareResult)
		go func() {
			results, _ := p.PrepareResourceClaims(t.Context(), manyClaims(2*maxClaims))
			waiting <- results
		}()
		synctest.Wait()

		other := &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{UID: "other"}}
		results, err := p.PrepareResourceClaims(t.Context(), []*resourceapi.ResourceClaim{other})
		require.NoError(t, err)
		require.NoError(t, results["other"].Err)
		require.Zero(t, time.Since(start))

		results = <-waiting
		require.Len(t, results, 2*maxClaims)
		for uid, result := range results {
			require.NoError(t, result.Err, uid)
		}
	})
}

func TestPrepareCanLeaveItsSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		prepare := func(ctx context.Context, _ *resourceapi.ResourceClaim) (admission.Result, error) {
			slots.Leave(ctx)
			time.Sleep(time.Second)
			return admission.Result{}, nil
		}
		p := newKubeletPlugin(nil, "", fakeClaims{prepare: prepare}, nil, noMetadata{}, fakeRuntime{})
		_, err := p.PrepareResourceClaims(t.Context(), manyClaims(2*maxClaims))
		require.NoError(t, err)
		require.Equal(t, time.Second, time.Since(start))
	})
}
