// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// fakeShared is a device with shares.
type fakeShared struct {
	*claimtest.FakeDevice
	shares int
}

func (d fakeShared) Info() device.Info {
	info := d.FakeDevice.Info()
	info.Shares = d.shares
	info.NewShare = func(name, owner string) device.Extended {
		return &claimtest.FakeDevice{Host: d.Host, Name: name, Of: d.Name, Owner: owner}
	}
	return info
}

func (f *fixture) addShared(name string, shares int) {
	f.T.Helper()
	txn := f.DB.WriteTxn(f.Devices)
	_, _, err := f.Devices.Insert(txn, &tables.DRADevice{Name: name, Manager: types.DeviceManagerTypeSRIOV,
		Dev: fakeShared{&claimtest.FakeDevice{Host: f.Host, Name: name}, shares}})
	require.NoError(f.T, err)
	txn.Commit()
}

func withShare(request, device string, id kubetypes.UID) claimOption {
	return func(c *resourceapi.ResourceClaim) {
		with(request, device)(c)
		c.Status.Allocation.Devices.Results[len(c.Status.Allocation.Devices.Results)-1].ShareID = &id
	}
}

const (
	share1 kubetypes.UID = "aaaaaaaa-0000-4000-8000-000000000001"
	share2 kubetypes.UID = "aaaaaaaa-0000-4000-8000-000000000002"
	share3 kubetypes.UID = "aaaaaaaa-0000-4000-8000-000000000003"
)

// Each share of a device counts as a separate device on the node, in the claim's status, and after a restart.
func TestShares(t *testing.T) {
	// The requests' devices have the same name in the allocation.
	one := newClaim("one", withShare("x", "nic", share1), withShare("y", "nic", share2))
	two := newClaim("two", withShare("x", "nic", share3))
	f := newWriterFixture(t, claimtest.NewAPI(one, two))
	f.addShared("nic", 3)
	result, err := f.Prepare(t.Context(), one)
	require.NoError(t, err)
	require.Equal(t, []admission.PreparedDevice{
		{Request: "x", Pool: testNode + "/pool", Device: "nic", ShareID: share1},
		{Request: "y", Pool: testNode + "/pool", Device: "nic", ShareID: share2},
	}, result.Devices)
	_, err = f.Prepare(t.Context(), two)
	require.NoError(t, err)
	require.Equal(t, []string{"setup nic-" + string(share1), "setup nic-" + string(share2), "setup nic-" + string(share3)}, f.Host.TakeCalls())
	row := f.Row("nic-" + string(share2))
	require.Equal(t, "nic", row.Published())
	require.Equal(t, "nic", row.Inventoried())
	require.Equal(t, "uid-one/y/0", row.PreparedDevice.(*claimtest.FakeDevice).Owner)

	r := newRestored(t, f.api)
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("pod-one", "one"), podWith("pod-two", "two")}))
	require.Len(t, r.Rows(), 3)
	for i, row := range r.Rows() {
		want := f.Rows()[i]
		want.PreparedDevice.(*claimtest.FakeDevice).Host = r.Host
		require.Equal(t, want.With(func(r *tables.DRAAllocation) { r.State = tables.StateUnlocated }), row)
	}
	require.Zero(t, r.log.Count("level=WARN"), r.log.String())
	_, err = r.Prepare(t.Context(), one)
	require.NoError(t, err)
	require.Empty(t, r.Host.TakeCalls())
	require.NoError(t, r.Unprepare(t.Context(), one.UID))
	require.Equal(t, []string{
		"return nic-" + string(share1), "free nic-" + string(share1), "return nic-" + string(share2), "free nic-" + string(share2),
	}, r.Host.TakeCalls())
	require.Len(t, r.Rows(), 1, "the other claim keeps its share")
}

// If the API server does not support shares, they are published as numbered devices.
func TestNumberedShares(t *testing.T) {
	f := newFixture(t)
	f.addShared("nic", 2)
	_, err := f.Prepare(t.Context(), newClaim("one", with("net", "nic-1")))
	require.NoError(t, err)
	require.Equal(t, "nic", f.Row("nic-1").Inventoried())
	require.Equal(t, "nic-1", f.Row("nic-1").Published())

	for device, want := range map[string]string{
		"nic":    "device nic was allocated exclusively, but is shared",
		"nic-2":  "device nic-2 is gone",
		"nic-01": "device nic-01 is gone",
		"nic--1": "device nic--1 is gone",
		"nic-":   "device nic- is gone",
	} {
		_, err := f.Prepare(t.Context(), newClaim("two", with("net", device)))
		require.ErrorContains(t, err, want)
	}

	// After an upgrade of the API server, the scheduler does not count the shares that were allocated before.
	_, err = f.Prepare(t.Context(), newClaim("two", withShare("net", "nic", share1)))
	require.NoError(t, err)
	_, err = f.Prepare(t.Context(), newClaim("three", withShare("net", "nic", share2)))
	require.ErrorContains(t, err, `request "net": device nic has 2 shares, and other claims have them all`)
}

// The scheduler and the operator can both allocate a parent's last share.
func TestLastShareIsPreparedOnce(t *testing.T) {
	f := newFixture(t)
	f.addShared("nic", 1)
	f.Host.Block["setup nic-0"] = make(chan struct{})
	done := make(chan error)
	go func() {
		_, err := f.Prepare(t.Context(), newClaim("one", with("net", "nic-0")))
		done <- err
	}()
	require.Eventually(t, f.Host.Seen("setup nic-0"), waitFor, tick)
	_, err := f.Prepare(t.Context(), newClaim("two", withShare("net", "nic", share1)))
	close(f.Host.Block["setup nic-0"])
	require.NoError(t, <-done)
	require.ErrorContains(t, err, "other claims have them all")
}
