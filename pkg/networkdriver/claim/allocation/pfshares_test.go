// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const pf0 = "pf-eth0"

// addVFs adds VFs of the PF eth0, and one VF of another PF that no share of eth0 may get.
func (f *fixture) addVFs(names ...string) {
	for _, name := range names {
		f.AddDevice(&claimtest.FakeDevice{Name: name, PFName: "eth0"})
	}
	f.AddDevice(&claimtest.FakeDevice{Name: "z", PFName: "eth1"})
}

func (f *fixture) setFault(vf, of string) {
	txn := f.DB.WriteTxn(f.Faults)
	defer txn.Commit()
	fault := tables.DeviceFault{Fault: types.Fault{Cause: types.CauseNoCarrier, Of: of}}
	_, _, err := f.Faults.Insert(txn, &tables.DeviceHealth{Device: vf, Faults: []tables.DeviceFault{fault}})
	require.NoError(f.T, err)
}

func pfClaim(name string, options ...claimOption) *resourceapi.ResourceClaim {
	return newClaim(name, append([]claimOption{withShare("net", pf0, kubetypes.UID("share-"+name))}, options...)...)
}

// recordedVF adds the record of a VF for the share of pfClaim(claim).
func recordedVF(claim, vf, pf string, change func(*types.Record)) claimOption {
	record := types.Record{
		Version: types.RecordVersion, Manager: types.DeviceManagerTypeSRIOV, BootID: testBoot,
		PodUID: kubetypes.UID("uid-pod-" + claim), Config: types.DeviceConfig{PFShare: &types.PFShare{Device: pf0, VF: vf}},
		Device: fmt.Appendf(nil, `{"name":%q,"found":true,"pfName":%q}`, vf, pf),
	}
	if change != nil {
		change(&record)
	}
	return func(c *resourceapi.ResourceClaim) {
		recorded(pf0, record)(c)
		c.Status.Devices[0].ShareID = new("share-" + claim)
	}
}

func TestShareOfPFGetsAVF(t *testing.T) {
	one := newClaim("one", withShare("x", pf0, share1), withShare("y", pf0, share2), fromClaim(`{"vlan":5}`))
	exclusive := newClaim("two", with("net", "b"))
	tooMany := pfClaim("three")
	f := newWriterFixture(t, claimtest.NewAPI(one, exclusive, tooMany))
	f.addVFs("a", "b", "c")
	_, err := f.Prepare(t.Context(), exclusive)
	require.NoError(t, err)
	result, err := f.Prepare(t.Context(), one)
	require.NoError(t, err)
	require.Equal(t, []admission.PreparedDevice{
		{Request: "x", Pool: testNode + "/pool", Device: pf0, ShareID: share1},
		{Request: "y", Pool: testNode + "/pool", Device: pf0, ShareID: share2},
	}, result.Devices)
	require.Equal(t, map[string]int{"a": 5, "b": 0, "c": 5}, f.Host.VLANs)
	require.Equal(t, "c", f.Row("c").Inventoried())
	entry := f.api.Devices("one")[0]
	record, err := types.DecodeRecord(entry.Data.Raw)
	require.NoError(t, err)
	require.Equal(t, []string{pf0, string(share1)}, []string{entry.Device, *entry.ShareID})
	require.Equal(t, types.RecordVersion, record.Version)
	require.Equal(t, &types.PFShare{Device: pf0, VF: "c"}, record.Config.PFShare)

	_, err = f.Prepare(t.Context(), tooMany)
	require.ErrorContains(t, err, `request "net": device pf-eth0 has no free usable VF in pool pool`)
	_, err = f.Prepare(t.Context(), newClaim("four", with("net", "c")))
	require.ErrorContains(t, err, "device c is still held")

	t.Log("A restarted agent finds the VFs, with the journal and without it.")
	journal := claimtest.NewJournal(t, t.TempDir(), testDriver)
	pods := []*corev1.Pod{podWith("pod-one", "one"), podWith("pod-two", "two")}
	for range 2 {
		r := newRestoredWith(t, f.api, journal)
		require.NoError(t, r.restorer.Restore(t.Context(), pods))
		require.Zero(t, r.log.Count("level=WARN"), r.log.String())
		require.Len(t, journal.Entries(), 3)
		require.Equal(t, []string{pf0 + "-" + string(share2), "b", pf0 + "-" + string(share1)},
			[]string{r.Row("a").Allocated(), r.Row("b").Allocated(), r.Row("c").Allocated()})
		again, err := r.Prepare(t.Context(), one)
		require.NoError(t, err)
		require.Equal(t, result, again)
		require.Empty(t, r.Host.TakeCalls())
	}

	require.NoError(t, f.Unprepare(t.Context(), one.UID))
	_, err = f.Prepare(t.Context(), tooMany)
	require.NoError(t, err)
}

func TestChoiceOfVF(t *testing.T) {
	rebooted := func(r *types.Record) { r.BootID = "boot-0" }
	for name, c := range map[string]struct {
		prepare func(*fixture)
		options []claimOption
		want    string
	}{
		"the last one":           {want: "c"},
		"not an unhealthy one":   {prepare: func(f *fixture) { f.setFault("c", types.OfVF) }, want: "b"},
		"despite the PF's fault": {prepare: func(f *fixture) { f.setFault("c", types.OfPF) }, want: "c"},
		"not of another pool":    {prepare: func(f *fixture) { f.Networks.Pools["c"] = "other" }, want: "b"},
		"the same after a boot":  {options: []claimOption{recordedVF("c", "a", "eth0", rebooted)}, want: "a"},
		"fewer VFs after a boot": {options: []claimOption{recordedVF("c", "d", "eth0", rebooted)}, want: "c"},
		"not of another PF":      {options: []claimOption{recordedVF("c", "z", "eth0", rebooted)}, want: "c"},
		"not one that has failed": {want: "b", prepare: func(f *fixture) {
			f.Host.Fail["setup c"] = errors.New("broken")
			_, err := f.Prepare(t.Context(), pfClaim("earlier"))
			require.ErrorContains(f.T, err, "broken")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.addVFs("a", "b", "c")
			if c.prepare != nil {
				c.prepare(f)
			}
			_, err := f.Prepare(t.Context(), pfClaim("c", c.options...))
			require.NoError(t, err)
			require.Len(t, f.Rows(), 1)
			require.Equal(t, c.want, f.Rows()[0].DeviceName)
		})
	}
}

// A quarantined VF is not in the inventory, and may still be in its pod.
func TestShareGetsNoSecondVF(t *testing.T) {
	f := newFixture(t)
	f.addVFs("a")
	_, err := f.Prepare(t.Context(), pfClaim("c", recordedVF("c", "b", "eth0", nil)))
	require.ErrorContains(t, err, "device b is gone")
	require.Empty(t, f.Rows())
}

func TestConcurrentSharesGetDifferentVFs(t *testing.T) {
	f := newFixture(t)
	f.addVFs("a", "b", "c", "d")
	errs := make([]error, 5)
	var preparing sync.WaitGroup
	for i := range errs {
		preparing.Go(func() { _, errs[i] = f.Prepare(t.Context(), pfClaim(fmt.Sprint(i))) })
	}
	preparing.Wait()
	require.Len(t, slices.DeleteFunc(errs, func(err error) bool { return err == nil }), 1)
	require.ElementsMatch(t, []string{"setup a", "setup b", "setup c", "setup d"}, f.Host.TakeCalls())
}

func TestShareWaitsForAFreeVF(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.addVFs("a")
		f.Admission.HolderTimeout = 10 * time.Second
		waited := func(claim string) time.Duration {
			start := time.Now()
			f.Admission.AwaitDevices(t.Context(), pfClaim(claim))
			return time.Since(start)
		}
		require.Zero(t, waited("first"))
		_, err := f.Prepare(t.Context(), pfClaim("first"))
		require.NoError(t, err)
		require.Zero(t, waited("first"))
		require.Equal(t, 10*time.Second, waited("second"))
		time.AfterFunc(time.Second, func() { f.Delete("a") })
		require.Equal(t, time.Second, waited("second"))
	})
}

// Only the record names the VF of a share, and others can write it.
func TestForgedRecordOfAShare(t *testing.T) {
	for name, c := range map[string]struct {
		vf, pf   string
		restored bool
	}{
		"a free VF of the PF":               {"a", "eth0", true},
		"a VF of another PF":                {"z", "eth1", false},
		"a VF of another pool":              {"elsewhere", "eth0", false},
		"a VF that the journal has":         {"journaled", "eth0", false},
		"a VF that the scheduler has given": {"allocated", "eth0", false},
	} {
		t.Run(name, func(t *testing.T) {
			journal := claimtest.NewJournal(t, t.TempDir(), testDriver)
			require.NoError(t, journal.Save(claimtest.PreparedRow("journaled"), true))
			r := newRestoredWith(t, claimtest.NewAPI(
				pfClaim("a", recordedVF("a", c.vf, c.pf, nil)),
				newClaim("c", forPod("p"), with("net", "journaled"), fromClaim(parameters)),
				newClaim("d", forPod("q"), with("net", "allocated"), fromClaim(parameters),
					recorded("allocated", goodRecord("allocated", "q"))),
			), journal)
			r.Networks.Pools["elsewhere"] = "other"
			require.NoError(t, r.restorer.Restore(t.Context(),
				[]*corev1.Pod{podWith("pod-a", "a"), podWith("p", "c"), podWith("q", "d")}))
			require.Equal(t, []string{"c", "d"}, []string{r.Row("journaled").ClaimName, r.Row("allocated").ClaimName})
			require.Equal(t, c.restored, len(r.Executor.RowsOfClaim("uid-a")) == 1)
		})
	}
}

// A VF that is not restored has no row, but its pod still has it, or gets it again after a boot.
func TestUnrestoredVFIsKeptForItsClaim(t *testing.T) {
	rebooted := func(r *types.Record) { r.BootID = "boot-0" }
	invalid := func(r *types.Record) { r.Config.PodIfName = "other" }
	named := func(change func(*types.Record)) *resourceapi.ResourceClaim {
		record := goodRecord("b", "pod-old")
		change(&record)
		return newClaim("old", with("net", "b"), fromClaim(parameters), recorded("b", record))
	}
	for name, c := range map[string]struct {
		claim   *resourceapi.ResourceClaim
		expires bool
	}{
		"a share after a boot":     {pfClaim("old", recordedVF("old", "b", "eth0", rebooted)), true},
		"a share left in its pod":  {pfClaim("old", recordedVF("old", "b", "eth0", invalid)), false},
		"a named VF after a boot":  {named(rebooted), true},
		"a named VF left in a pod": {named(invalid), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRestored(t, claimtest.NewAPI(c.claim))
				r.addVFs("b")
				require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("pod-old", "old")}))
				_, err := r.Prepare(t.Context(), pfClaim("new"))
				require.ErrorContains(t, err, "no free usable VF")
				time.Sleep(time.Hour)
				if _, err = r.Prepare(t.Context(), pfClaim("new")); !c.expires {
					require.ErrorContains(t, err, "no free usable VF")
					require.NoError(t, r.Unprepare(t.Context(), c.claim.UID))
					_, err = r.Prepare(t.Context(), pfClaim("new"))
				}
				require.NoError(t, err)
			})
		})
	}
}
