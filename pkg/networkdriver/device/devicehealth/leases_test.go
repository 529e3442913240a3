// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestBondWithoutLeaseIsUnhealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		txn := w.db.WriteTxn(w.allocations)
		for i, name := range []string{"a", "b"} {
			_, _, err := w.allocations.Insert(txn, &tables.DRAAllocation{
				DeviceName: name, Pool: "pool", Manager: types.DeviceManagerTypeSRIOV, ClaimUID: "claim", PodUID: "pod",
				PreparedDevice: &discoverytest.FakeDevice{Name: name}, Attachment: &types.Attachment{IfIndex: 1 + i},
				Config: types.DeviceConfig{
					Bond: &types.Bond{}, BondMember: i, Network: "lan",
					Joined: &types.Network{DHCP: &v2alpha1.NetworkDHCP{}},
				},
			})
			require.NoError(t, err)
		}
		txn.Commit()
		go func() { _ = w.room.Run(t.Context()) }()
		time.Sleep(debounceDelay + time.Second)
		synctest.Wait()

		require.Equal(t, 1, w.faults.NumObjects(w.db.ReadTxn()), "only member 0 has a lease")
		row, _, _ := w.faults.Get(w.db.ReadTxn(), tables.HealthByDevice("a"))
		require.Equal(t, []string{"LeaseLost"}, row.Causes())
		require.False(t, row.Redundant)
		require.Equal(t, resourceapi.DeviceTaintEffectNoSchedule, Taints(row, v2alpha1.FaultEffectNoExecute)[0].Effect)
	})
}
