// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"fmt"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// wantShare returns a request for a share of a parent whose frames leave through pf0.
func wantShare(t *testing.T, number int, parent, parameters string) *wanted {
	config, err := types.ParseDeviceConfig([]byte(parameters))
	require.NoError(t, err)
	shared := device.Info{Name: parent, Ports: []string{"pf0"}, Shares: 9}
	shared.NewShare = func(name, _ string) device.Extended {
		return devicetest.FakeDevice{Description: device.Info{Name: name, ShareOf: parent}}
	}
	name := fmt.Sprint(parent, "-", number)
	return &wanted{
		request: name, name: name, config: config, device: shared.NewShare(name, ""),
		entry: &tables.DRADevice{Name: parent, Dev: devicetest.FakeDevice{Description: shared}},
	}
}

func TestMACInSeveralVLANs(t *testing.T) {
	in := func(vlan int) string { return fmt.Sprintf(`{"mac": "02:00:5e:10:00:01", "vlan": %d}`, vlan) }
	const trunk = `{"mac": "02:00:5e:10:00:01", "vlan": 20, "bridgePort": {"trunk": [10]}}`
	for name, c := range map[string]struct {
		first, second *wanted
		isAllowed     bool
	}{
		"two VLANs":           {wantShare(t, 1, "a", in(10)), wantShare(t, 2, "a", in(20)), true},
		"tagged and untagged": {wantShare(t, 1, "a", in(10)), wantShare(t, 2, "a", in(0)), true},
		"one VLAN":            {wantShare(t, 1, "a", in(10)), wantShare(t, 2, "a", in(10)), false},
		"VLAN 1 and untagged": {wantShare(t, 1, "a", in(1)), wantShare(t, 2, "a", in(0)), false},
		"trunk":               {wantShare(t, 1, "a", in(10)), wantShare(t, 2, "a", trunk), false},
		"two parents":         {wantShare(t, 1, "a", in(10)), wantShare(t, 2, "b", in(20)), false},
		"VF and parent":       {wantVF(t, 1, "pf0", in(10)), wantShare(t, 2, "a", in(20)), false},
		"two VFs":             {wantVF(t, 1, "pf0", in(10)), wantVF(t, 2, "pf0", in(20)), false},
	} {
		t.Run(name, func(t *testing.T) {
			db := statedb.New()
			inventory, err := tables.NewDeviceTable(db)
			require.NoError(t, err)
			allocations, err := tables.NewAllocationTable(db)
			require.NoError(t, err)
			checker := partialChecker(Params{DB: db, Devices: inventory, Allocations: allocations})
			allows := func(devices ...*wanted) bool {
				return checker.checkMACs(db.ReadTxn(), tables.ClaimRef{UID: "own"}, devices) == nil
			}
			require.Equal(t, c.isAllowed, allows(c.first, c.second), "in one claim")

			txn := db.WriteTxn(inventory)
			for _, w := range []*wanted{c.first, c.second} {
				w.published = w.entry.Name
				_, _, err = inventory.Insert(txn, w.entry)
				require.NoError(t, err)
			}
			txn.Commit()
			reserve := func(uid kubetypes.UID, w *wanted) (func(), error) {
				pod := resourceapi.ResourceClaimConsumerReference{UID: uid}
				return checker.reserve(tables.ClaimRef{UID: uid}, pod, []*wanted{w})
			}
			release, err := reserve("other", c.first)
			require.NoError(t, err)
			if _, err = reserve("concurrent", c.second); !c.isAllowed {
				require.ErrorContains(t, err, "is in use on the same PF or parent NIC")
				release()
				_, err = reserve("later", c.second)
			}
			require.NoError(t, err)

			txn = db.WriteTxn(allocations)
			_, _, err = allocations.Insert(txn, &tables.DRAAllocation{
				DeviceName: c.first.name, Pool: "pool", ClaimUID: "other", PreparedDevice: c.first.device,
				Config: c.first.config,
			})
			require.NoError(t, err)
			txn.Commit()
			require.Equal(t, c.isAllowed, allows(c.second), "in two claims")
		})
	}
}
