// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package pools

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestClaimWaitsWhileAPodListsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isGone atomic.Bool
		p := &Reservations{IsListed: func(kubetypes.NamespacedName) bool { return !isGone.Load() }}
		after := func(d time.Duration) map[kubetypes.UID]*Waiting {
			time.Sleep(d)
			synctest.Wait()
			waiting, _ := p.Waiting()
			return waiting
		}
		w := Waiting{Claim: kubetypes.NamespacedName{Name: "a"}, Allocations: []Allocation{{Pool: "p", Device: "d"}}}
		p.Await("first", w)
		require.Contains(t, after(time.Hour), kubetypes.UID("first"))
		p.Await("recreated", w)
		require.Equal(t, map[kubetypes.UID]*Waiting{"recreated": &w}, after(time.Hour))
		isGone.Store(true)
		require.Empty(t, after(podCheckInterval))
	})
}

// threeLinks is a parent with three shares.
type threeLinks struct{ device.Extended }

func (threeLinks) Info() device.Info {
	return device.Info{Name: "lan", Shares: 3, NewShare: func(string, string) device.Extended { return nil }}
}

func TestSharesUnderAnotherNameAreNotPublished(t *testing.T) {
	parent := &tables.DRADevice{
		Name: "lan", Manager: types.DeviceManagerTypeMacvlan, Dev: threeLinks{&discoverytest.FakeDevice{Name: "lan"}},
	}
	for name, c := range map[string]struct {
		held []Allocation
		want map[string]int64
	}{
		"numbered": {[]Allocation{{Pool: "new", Device: "lan-0"}, {Pool: "old", Device: "lan-1"}},
			map[string]int64{"lan-0": 0, "lan-2": 0}},
		"a capacity": {[]Allocation{{Pool: "new", Device: "lan", Share: "a"}, {Pool: "old", Device: "lan", Share: "b"}},
			map[string]int64{"lan": 2}},
	} {
		d := NewDescriber("node")
		d.Shares = c.held[0].Share != ""
		d.Held = Use{Waiting: map[kubetypes.UID]*Waiting{"claim": {Allocations: c.held}}}.PoolsByDevice()
		resources, _ := d.Slices(Assignment{"new": {parent}}, nil, nil)
		published := map[string]int64{}
		for _, entry := range resources.Pools["node/new"].Slices[0].Devices {
			links := entry.Capacity[CapacityLinks].Value
			published[entry.Name] = links.Value()
		}
		require.Equal(t, c.want, published, name)
	}
}
