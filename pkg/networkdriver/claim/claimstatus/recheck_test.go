// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func attachedClaim(t *testing.T) (*writerFixture, *resourceapi.ResourceClaim) {
	claim := newClaim("c", with("net", "a"), fromClaim(`{"network":"data"}`))
	f := newWriterFixture(t, claimtest.NewAPI(claim.DeepCopy()), "a")
	f.Networks.ByName["data"] = &types.Network{Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.4/24")}}
	f.run()
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	f.MarkAttached("a")
	time.Sleep(time.Second)
	return f, claim
}

// restore replaces the claim's entries as a backup would, and reconnects.
func (f *writerFixture) restore(entries []resourceapi.AllocatedDeviceStatus) {
	f.api.Mu.Lock()
	f.api.Claims["default/c"].Status.Devices = entries
	f.api.Mu.Unlock()
	f.writer.Recheck()
	time.Sleep(time.Second)
}

func TestRecheckWritesOnlyWhatDiffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _ := attachedClaim(t)
		want := f.api.Devices("c")
		_, before := f.api.Counts()
		f.restore(want)
		f.restore(nil)
		require.Equal(t, want, f.api.Devices("c"))
		_, after := f.api.Counts()
		require.Equal(t, before+1, after)
	})
}

func TestNotPreparedShowsNoAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, claim := attachedClaim(t)
		backup := f.api.Devices("c")
		require.Contains(t, string(backup[0].Data.Raw), "192.0.2.4")
		requireNotPrepared := func() {
			time.Sleep(time.Second)
			entry := f.api.Devices("c")[0]
			require.Equal(t, metav1.ConditionFalse, condition(t, entry).Status)
			require.Equal(t, claimdevices.ReasonNotPrepared, condition(t, entry).Reason)
			require.Contains(t, condition(t, entry).Message, "no such network")
			require.Nil(t, entry.NetworkData)
			require.NotContains(t, string(entry.Data.Raw), "192.0.2.4")
			_, err := types.DecodeRecord(entry.Data.Raw)
			require.NoError(t, err)
		}
		f.Delete("a")
		f.writer.NotPrepared(claiminfo.Ref(claim), "no such network")
		requireNotPrepared()
		f.restore(backup)
		requireNotPrepared()
		f.writer.NotPrepared(claiminfo.Ref(claim), "") // The agent restarts.
		requireNotPrepared()

		_, err := f.Prepare(t.Context(), claim)
		require.NoError(t, err)
		f.restore(f.api.Devices("c"))
		require.Equal(t, "Prepared", condition(t, f.api.Devices("c")[0]).Reason)
	})
}
