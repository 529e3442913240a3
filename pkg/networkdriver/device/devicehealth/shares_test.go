// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// shareOfNIC is a share of the device "nic".
type shareOfNIC struct{ *discoverytest.FakeDevice }

func (s shareOfNIC) Info() device.Info {
	info := s.FakeDevice.Info()
	info.ShareOf = "nic"
	return info
}

// A share has conditions of its own, which do not affect its parent. It does not repeat those of its parent, and it is
// still examined after its parent has left the configuration.
func TestShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "nic")
		txn := w.db.WriteTxn(w.allocations)
		_, _, err := w.allocations.Insert(txn, &tables.DRAAllocation{
			DeviceName: "nic-0", Manager: types.DeviceManagerTypeSRIOV, Pool: "pool",
			PreparedDevice: shareOfNIC{&discoverytest.FakeDevice{Name: "nic-0", Manager: types.DeviceManagerTypeSRIOV}},
		})
		require.NoError(t, err)
		txn.Commit()
		w.run()
		settled := func() map[string][]string {
			time.Sleep(2 * recoveryDelay)
			return w.causes()
		}

		w.observe("nic-0", fault(types.CausePFDown))
		require.Equal(t, map[string][]string{"nic-0": {"PFDown"}}, settled())
		w.publish(nil, types.Skipped{Device: "nic", Cause: types.CausePFDown, Of: types.OfPF, Reason: "down"})
		require.Equal(t, map[string][]string{"nic": {"PFDown"}}, settled())
		w.publish(nil)
		require.Equal(t, map[string][]string{"nic-0": {"PFDown"}}, settled())
		w.observe("nic-0")
		require.Empty(t, settled())
	})
}

// Each new share costs one query, whatever the number of other shares. A later fault still shows.
func TestNewShareDoesNotQueryOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shares = 20
		w := newWorld(t, "nic")
		var queries int
		var faults []types.Fault
		w.room.ExamineShare = func(types.Prepared) (found []types.Fault, _ error) {
			w.with(func() {
				queries = queries + 1
				found = faults
			})
			return found, nil
		}
		w.run()
		for i := range shares {
			name := fmt.Sprint("nic-", i)
			txn := w.db.WriteTxn(w.allocations)
			_, _, err := w.allocations.Insert(txn,
				&tables.DRAAllocation{DeviceName: name,
					PreparedDevice: shareOfNIC{&discoverytest.FakeDevice{Name: name}}})
			require.NoError(t, err)
			txn.Commit()
			time.Sleep(2 * batchDelay)
		}
		w.with(func() {
			require.Equal(t, shares, queries)
			faults = []types.Fault{fault(types.CauseVLANFiltered)}
		})
		time.Sleep(examineInterval + debounceDelay)
		require.Len(t, w.causes(), shares)
	})
}

// After a restart of the agent, the first scan misses a renamed parent before it can find the shares on that parent.
func TestMissingNameIsNoFaultOfAWorkingShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		txn := w.db.WriteTxn(w.allocations)
		for name, failure := range map[string]string{"nic-0": "", "nic-1": "there is no such interface"} {
			_, _, err := w.allocations.Insert(txn, &tables.DRAAllocation{
				DeviceName: name, Manager: types.DeviceManagerTypeSRIOV, Pool: "pool", Error: failure,
				PreparedDevice: shareOfNIC{&discoverytest.FakeDevice{Name: name,
					Manager: types.DeviceManagerTypeSRIOV}},
			})
			require.NoError(t, err)
		}
		txn.Commit()
		w.publish(nil, types.Skipped{Device: "nic", Cause: types.CauseLinkMissing, Of: types.OfPF, Reason: "gone"})
		w.run()
		time.Sleep(2 * debounceDelay)
		require.Equal(t, map[string][]string{"nic-1": {"LinkMissing"}}, w.causes())
	})
}
