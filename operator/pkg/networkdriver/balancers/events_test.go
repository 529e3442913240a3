// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package balancers

import (
	"net/netip"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/events"
)

func TestEachConflictIsNamedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recorder := events.NewFakeRecorder(100)
		n := networkOf(t, "subnets: [{cidr: 10.88.0.0/24}]")
		a := &announcer{events: recorder, byNetwork: map[string]*announced{}}
		named := func() (addrs []netip.Addr) {
			for len(recorder.Events) > 0 {
				for _, text := range regexp.MustCompile(`10\.88\.0\.\d+`).FindAllString(<-recorder.Events, -1) {
					addrs = append(addrs, netip.MustParseAddr(text))
				}
			}
			return addrs
		}
		var all []netip.Addr
		const burst = eventBurst * maxNamed
		for i := range byte(burst + 3) {
			all = append(all, netip.AddrFrom4([4]byte{10, 88, 0, i}))
		}
		require.Equal(t, eventInterval, a.announce(n, conflicts{shared: all}))
		require.Equal(t, eventInterval, a.announce(n, conflicts{shared: all}))
		require.Equal(t, all[:burst], named())
		time.Sleep(eventInterval)
		require.Zero(t, a.announce(n, conflicts{shared: all}))
		require.Equal(t, all[burst:], named())

		time.Sleep(time.Hour)
		a.announce(n, conflicts{shared: all[1:]})
		require.Empty(t, named())
		a.announce(n, conflicts{shared: all})
		require.Equal(t, all[:1], named(), "the conflict has returned")

		for range 2 {
			a.announce(n, conflicts{shared: all, usedUp: n.Spec.Subnets[0].Prefix()})
		}
		require.Len(t, recorder.Events, 1)
		require.Contains(t, <-recorder.Events, "Warning NoAddressLeft new pods get no address in 10.88.0.0/24")
	})
}
