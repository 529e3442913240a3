// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// CRI-O removes the path of a pod's namespace before it reports the stop. The test holds a namespace with a matching
// link, which only a search of the whole node finds.
func TestStopSearchesOnlyIfTheNamespaceSurvives(t *testing.T) {
	for survives, want := range map[bool]links.Place{true: links.Gone, false: links.InPod} {
		t.Run(fmt.Sprint(survives), func(t *testing.T) {
			p := deferredPod(t, network(0, 0))
			mover := p.h.mover()
			netns := testenv.NetNS(t)
			_, err := mover.Attach(t.Context(), netns, p.Device, 0, p.Config, nil)
			require.NoError(t, err)
			testenv.IP(t, p.h.k.netns, "link add witness type veth peer name eth0 netns "+netns)
			toHold := netns
			if !survives {
				testenv.IP(t, netns, "link set net1 down") // Both links have one MAC address.
				toHold = testenv.NetNS(t)
				require.NoError(t, p.attachTo(toHold))
			}
			held, err := os.Open(toHold)
			require.NoError(t, err)
			defer held.Close()
			for _, path := range slices.Compact([]string{netns, toHold}) {
				require.NoError(t, unix.Unmount(path, unix.MNT_DETACH))
			}
			require.Eventually(t, func() bool {
				_, err := p.h.LinkByName("witness")
				return survives || err != nil
			}, time.Minute, 10*time.Millisecond)

			require.NoError(t, mover.Detach(t.Context(), netns, p.Device))
			require.Equal(t, want, p.place(fmt.Sprint("/proc/self/fd/", held.Fd())))
			require.NoError(t, mover.Detach(t.Context(), toHold, p.Device))
		})
	}
}

// A pod with NET_ADMIN can add any number of links.
func TestStopDoesNotReadThePodsOtherLinks(t *testing.T) {
	p := deferredPod(t, network(0, 0))
	mover := p.h.mover()
	allocations := func(pairs int) uint64 {
		netns := testenv.NetNS(t)
		_, err := mover.Attach(t.Context(), netns, p.Device, 0, p.Config, nil)
		require.NoError(t, err)
		testenv.IP(t, netns, slices.Repeat([]string{"link add type veth"}, pairs)...)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		require.NoError(t, mover.Detach(t.Context(), netns, p.Device))
		runtime.ReadMemStats(&after)
		require.Equal(t, links.Gone, p.place(netns))
		return after.Mallocs - before.Mallocs
	}
	require.Less(t, allocations(100), 2*allocations(1))
}
