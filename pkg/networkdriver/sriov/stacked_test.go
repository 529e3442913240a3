// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// A claim does not wait for a search of the pods' namespaces, but is still refused if a link may have been stacked
// since the last search.
func TestSharingIsKnownAhead(t *testing.T) {
	const upper = "a pod's link"
	share := func(k *fakeKernel) { k.with(func() { k.shared = map[int]string{3: upper} }) }
	// inSearch runs a function at the end of the search that follows the next event.
	inSearch := func(k *fakeKernel, happen func() error) {
		k.with(func() { k.searchEnds = func() error { share(k); return happen() } })
		k.events <- nil
		after(rescan.QuietPeriod)
	}
	for name, comes := range map[string]func(*fakeKernel){
		"just now":               func(k *fakeKernel) { share(k); k.events <- nil },
		"before the last scan":   func(k *fakeKernel) { share(k); k.events <- nil; after(rescan.PollInterval) },
		"while events are lost":  func(k *fakeKernel) { k.events <- errors.New("lost"); share(k) },
		"while they were lost":   func(k *fakeKernel) { k.events <- errors.New("lost"); share(k); after(rescan.PollInterval) },
		"without any event":      func(k *fakeKernel) { share(k); after(searchTTL + rescan.PollInterval) },
		"where the search fails": func(k *fakeKernel) { inSearch(k, func() error { return errors.New("interrupted") }) },
		"while no name is seen":  func(k *fakeKernel) { share(k); k.with(func() { k.namesErr = errors.New("no descriptor") }) },
		"behind the search":      func(k *fakeKernel) { inSearch(k, func() error { k.events <- nil; <-time.After(1); return nil }) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := newNode(t)
				k := node.kernel
				k.events = make(chan error)
				d := run(t, node.manager(Params{})).published()[0].Devices[0].(*VFDevice)
				require.Equal(t, 3, node.indexOf(d.Addr))
				after(3 * rescan.PollInterval)
				_, err := d.Remember(t.Context(), types.DeviceConfig{})
				require.NoError(t, err)
				k.with(func() {
					require.Equal(t, 1, k.searches, "one for all VFs, none for a scan without news or for the claim")
				})

				comes(k)
				after(rescan.QuietPeriod / 2)
				_, err = d.Remember(t.Context(), types.DeviceConfig{})
				require.ErrorContains(t, err, upper)
			})
		})
	}
}

// No event reports a namespace that is named after it got its link. Only that namespace is searched, by a claim or
// after a scan.
func TestSharingInNamespaceNamedLater(t *testing.T) {
	const upper = "a pod's link"
	old := netnamespace.ID{Ino: 1}
	late := netnamespace.ID{Ino: 2}
	harmless := netnamespace.ID{Ino: 3}
	for name, wait := range map[string]time.Duration{"just now": 0, "before the last scan": rescan.PollInterval} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := newNode(t)
				k := node.kernel
				k.named = []netnamespace.ID{old}
				k.sharer = late
				k.shared = map[int]string{3: upper}
				d := run(t, node.manager(Params{})).published()[0].Devices[0].(*VFDevice)
				after(rescan.PollInterval / 2)

				k.with(func() { k.named = append(k.named, harmless) })
				after(3 * rescan.PollInterval)
				_, err := d.Remember(t.Context(), types.DeviceConfig{})
				require.NoError(t, err)
				k.with(func() {
					require.Equal(t, 2, k.searches, "one at the start, one for the new name")
					require.Equal(t, []netnamespace.ID{old}, k.leftOut)
				})

				k.with(func() { k.named = append(k.named, late) })
				after(wait)
				_, err = d.Remember(t.Context(), types.DeviceConfig{})
				require.ErrorContains(t, err, upper)
			})
		})
	}
}

func TestFailedSearchIsRepeatedSeldom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newNode(t)
		k := node.kernel
		k.searchEnds = func() error { return errors.New("interrupted") }
		d := run(t, node.manager(Params{})).published()[0].Devices[0].(*VFDevice)
		after(3 * rescan.PollInterval)
		k.with(func() { require.Equal(t, 1, k.searches) })

		after(searchTTL)
		_, err := d.Remember(t.Context(), types.DeviceConfig{})
		require.NoError(t, err)
		k.with(func() { require.Equal(t, 2, k.searches, "once more, and not by the claim") })
	})
}
