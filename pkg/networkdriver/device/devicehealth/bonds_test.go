// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// A bond's traffic moves to a member that works. A failed member evicts its pod only while no other member works.
func TestBondMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		var failed atomic.Value
		w.room.FailedMembers = func(devices sets.Set[string]) { failed.Store(devices) }
		txn := w.db.WriteTxn(w.allocations)
		for i, name := range []string{"a", "b"} {
			_, _, err := w.allocations.Insert(txn, &tables.DRAAllocation{
				DeviceName: name, Pool: "pool", Manager: types.DeviceManagerTypeSRIOV, ClaimUID: "claim", PodUID: "pod",
				PreparedDevice: &discoverytest.FakeDevice{Name: name},
				Attachment:     &types.Attachment{IfName: name, IfIndex: 1 + i},
				Config:         types.DeviceConfig{Bond: &types.Bond{Mode: types.BondActiveBackup}, BondMember: i},
			})
			require.NoError(t, err)
		}
		txn.Commit()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = w.room.Run(ctx) }()
		effectAfter := func(device string, faults ...types.Fault) resourceapi.DeviceTaintEffect {
			w.observe(device, faults...)
			time.Sleep(debounceDelay + time.Second)
			synctest.Wait()
			row, _, _ := w.faults.Get(w.db.ReadTxn(), tables.HealthByDevice("a"))
			return Taints(row, v2alpha1.FaultEffectNoExecute)[0].Effect
		}
		noCarrier := types.Fault{Cause: types.CauseNoCarrier, Of: types.OfPF, Message: "no carrier"}

		require.Equal(t, resourceapi.DeviceTaintEffectNoSchedule, effectAfter("a", noCarrier))
		require.Equal(t, sets.New("a"), failed.Load())
		w.with(func() { require.Contains(t, w.told[0], "no carrier; its bond continues with another member") })
		require.Equal(t, resourceapi.DeviceTaintEffectNoSchedule, effectAfter("b", types.Fault{Cause: types.CauseSlowLink}))
		require.Equal(t, resourceapi.DeviceTaintEffectNoExecute, effectAfter("b", noCarrier))
		require.Equal(t, sets.New("a", "b"), failed.Load())
		require.Equal(t, resourceapi.DeviceTaintEffectNoSchedule, effectAfter("b"), "before the recovery delay has passed")
	})
}
