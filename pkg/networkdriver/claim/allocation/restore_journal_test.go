// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Withdraw is counted under a separate key.
func (o fakeObserver) Withdraw(claim tables.ClaimRef) { o["withdrawn "+claim.UID]++ }

// The journal determines what was done to a device, regardless of the claim status data. The claim determines whether
// the device stays prepared.
func TestRestoreFromTheJournal(t *testing.T) {
	journaled := func(id string, change func(*types.Record)) types.Record {
		return changed(func(r *types.Record) {
			r.Journal = id
			change(r)
		})
	}
	as := func(r *types.Record) {}
	tests := []struct {
		name      string
		claim     func(id string) *resourceapi.ResourceClaim
		unsettled bool
		noPod     bool
		alsoPod   bool // pod q exists too
		empty     bool // the journal has no entry
		restored  string
		state     string
		withdrawn bool
		logs      string
	}{
		{name: "recorded", claim: func(id string) *resourceapi.ResourceClaim {
			return newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", journaled(id, as)))
		}, restored: "c", state: "Prepared"},
		{name: "without a record", claim: func(string) *resourceapi.ResourceClaim {
			return newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters))
		}, restored: "c", state: "Prepared", withdrawn: true},
		{name: "garbage in the record", claim: func(string) *resourceapi.ResourceClaim {
			return newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", `{"version":`))
		}, restored: "c", state: "Prepared", withdrawn: true},
		{name: "the record of a later version", claim: func(string) *resourceapi.ResourceClaim {
			return newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", changed(func(r *types.Record) { r.Version = 14 })))
		}, restored: "c", state: "Prepared", withdrawn: true},
		{name: "Prepare never completed", unsettled: true, claim: func(id string) *resourceapi.ResourceClaim {
			return newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", journaled(id, as)))
		}, restored: "c", state: "Releasing"},
		{name: "the claim is gone", restored: "c", state: "Releasing", logs: "left over"},
		{name: "pod and claim are gone", noPod: true, restored: "c", state: "Releasing"},
		{name: "the pod is gone, the claim still reserved for it", noPod: true, claim: func(id string) *resourceapi.ResourceClaim {
			return newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", journaled(id, as)))
		}, restored: "c", state: "Prepared"},
		{name: "another claim of that name", claim: func(string) *resourceapi.ResourceClaim {
			c := newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters))
			c.UID = "uid-2"
			return c
		}, restored: "c", state: "Releasing"},
		{name: "deallocated", claim: func(string) *resourceapi.ResourceClaim {
			c := newClaim("c", forPod("p"), with("net", "a"))
			c.Status.Allocation = nil
			return c
		}, restored: "c", state: "Releasing"},
		{name: "allocated another device", claim: func(string) *resourceapi.ResourceClaim {
			return newClaim("c", forPod("p"), with("net", "b"), fromClaim(parameters))
		}, restored: "c", state: "Releasing"},
		{name: "reserved for another pod", claim: func(id string) *resourceapi.ResourceClaim {
			return newClaim("c", forPod("q"), with("net", "a"), fromClaim(parameters), recorded("a", journaled(id, as)))
		}, restored: "c", state: "Releasing"},
		{name: "reserved for another pod that is here", claim: func(id string) *resourceapi.ResourceClaim {
			return newClaim("c", forPod("q"), with("net", "a"), fromClaim(parameters), recorded("a", journaled(id, as)))
		}, alsoPod: true, restored: "c", state: "Releasing"},
		{name: "reserved for nobody", claim: func(id string) *resourceapi.ResourceClaim {
			c := newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", journaled(id, as)))
			c.Status.ReservedFor = nil
			return c
		}, restored: "c", state: "Releasing"},
		{name: "released, with the record still there", empty: true, claim: func(id string) *resourceapi.ResourceClaim {
			return newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", journaled(id, as)))
		}, withdrawn: true, logs: "its claim status data is ignored"},
		{name: "the journal is lost", empty: true, claim: func(string) *resourceapi.ResourceClaim {
			return newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", journaled("another", as)))
		}, restored: "c", state: "Prepared", withdrawn: true},
		{name: "a former version of the agent", empty: true, claim: func(string) *resourceapi.ResourceClaim {
			return newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", journaled("", as)))
		}, restored: "c", state: "Prepared", withdrawn: true},
		{name: "another claim since, by an agent without a journal", claim: func(string) *resourceapi.ResourceClaim {
			return newClaim("d", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", journaled("", as)))
		}, restored: "d", state: "Prepared", withdrawn: true, logs: "Dropped an outdated journal entry"},
		{name: "another claim's record that was rolled back", claim: func(id string) *resourceapi.ResourceClaim {
			return newClaim("d", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", journaled(id, as)))
		}, restored: "c", state: "Releasing", withdrawn: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			j := claimtest.NewJournal(t, dir, testDriver)
			if !tt.empty {
				require.NoError(t, j.Save(claimtest.PreparedRow("a"), !tt.unsettled))
			}
			j = claimtest.NewJournal(t, dir, testDriver)
			api := claimtest.NewAPI()
			if tt.claim != nil {
				claim := tt.claim(j.ID())
				api = claimtest.NewAPI(claim)
			}
			var pods []*corev1.Pod
			if !tt.noPod {
				pods = []*corev1.Pod{podWith("p", "c", "d")}
			}
			if tt.alsoPod {
				pods = append(pods, podWith("q", "c"))
			}
			r := newRestored(t, api)
			r.restorer.Journal = j
			require.NoError(t, r.restorer.Restore(t.Context(), pods))
			if tt.restored == "" {
				require.Empty(t, r.Rows())
			} else {
				require.Len(t, r.Rows(), 1)
				row := r.Rows()[0]
				require.Equal(t, tt.restored, row.ClaimName)
				require.Equal(t, tt.state, row.Summary())
				want := claimtest.PreparedRow("a")
				want.PreparedDevice.(*claimtest.FakeDevice).Host = r.Host
				if tt.empty || tt.restored == "d" {
					want.PreparedDevice.(*claimtest.FakeDevice).Checkpoint = "" // it comes from the record
				}
				want.ClaimUID = kubetypes.UID("uid-" + row.ClaimName)
				want.ClaimName = row.ClaimName
				want.State = tables.StateUnlocated
				if row.State.Releasing() {
					want.State = tables.StateReleasingUnlocated
				}
				require.Equal(t, want, row)
				require.Len(t, j.Entries(), 1)
				require.Equal(t, row.ClaimUID, j.Entries()[0].ClaimUID, "every row has its entry")
			}
			withdrawn := false
			for uid := range r.observed {
				withdrawn = withdrawn || strings.HasPrefix(string(uid), "withdrawn ")
			}
			require.Equal(t, tt.withdrawn, withdrawn)
			require.Contains(t, r.log.String(), tt.logs)
		})
	}
}

// A journal entry that cannot be restored is kept, and its device is quarantined.
func TestRestoreQuarantines(t *testing.T) {
	for name, change := range map[string]func(*tables.DRAAllocation){
		"an unknown device manager": func(row *tables.DRAAllocation) { row.Manager = "macvlan" },
		"another device":            func(row *tables.DRAAllocation) { row.PreparedDevice = &claimtest.FakeDevice{Name: "b", Found: true} },
		"no prepared device":        func(row *tables.DRAAllocation) { row.PreparedDevice = &claimtest.FakeDevice{Name: "a"} },
	} {
		t.Run(name, func(t *testing.T) {
			j := claimtest.NewJournal(t, t.TempDir(), testDriver)
			require.NoError(t, j.Save(claimtest.PreparedRow("a").With(change), true))
			r := newRestored(t, claimtest.NewAPI())
			r.restorer.Journal = j
			require.NoError(t, r.restorer.Restore(t.Context(), nil))
			require.Empty(t, r.Rows())
			require.NotEmpty(t, j.Entries()[0].Quarantine)
			require.Contains(t, r.log.String(), "Device is quarantined")
		})
	}
	dir := t.TempDir()
	require.NoError(t, claimtest.NewJournal(t, dir, "former.example").Save(claimtest.PreparedRow("a"), true))
	r := newRestored(t, claimtest.NewAPI())
	r.restorer.Journal = claimtest.NewJournal(t, dir, testDriver)
	require.NoError(t, r.restorer.Restore(t.Context(), nil))
	require.Contains(t, r.log.String(), "it belongs to driver former.example")
}

// Claim status data replaces an unreadable journal entry.
func TestRecordRepairsTheJournal(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "a.json"), []byte("{"), 0o600))
	j := claimtest.NewJournal(t, dir, testDriver)
	require.NotEmpty(t, j.Entries()[0].Quarantine)
	record := changed(func(r *types.Record) { r.Journal = j.ID() })
	r := newRestored(t, claimtest.NewAPI(newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", record))))
	r.restorer.Journal = j
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
	require.Len(t, r.Rows(), 1)
	require.Empty(t, claimtest.NewJournal(t, dir, testDriver).Entries()[0].Quarantine)
}

// A later agent may be able to read an unreadable entry, so the files of the pod's containers are kept.
func TestUnreadableEntryWithoutRecord(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "a.json"), []byte("{"), 0o600))
	claim := newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters))
	r := newRestored(t, claimtest.NewAPI(claim))
	r.restorer.Journal = claimtest.NewJournal(t, dir, testDriver)
	require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
	require.Empty(t, r.Rows())
	require.Equal(t, [][]tables.ClaimRef{{claiminfo.Ref(claim)}}, r.Host.KeptMetadata)
}

// Only the entry or the record could tell which VF a share of a PF has.
func TestUnreadableEntryWithoutRecordOfAShare(t *testing.T) {
	for isQuarantined, kept := range map[bool]int{true: 1, false: 0} {
		dir := t.TempDir()
		if isQuarantined {
			require.NoError(t, os.WriteFile(filepath.Join(dir, "vf0.json"), []byte("{"), 0o600))
		}
		r := newRestored(t, claimtest.NewAPI(pfClaim("c", forPod("p"))))
		r.restorer.Journal = claimtest.NewJournal(t, dir, testDriver)
		require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
		require.Len(t, r.Host.KeptMetadata[0], kept)
	}
}

// lateJournal calls the function after once its entries have been read.
type lateJournal struct {
	Journal
	after func()
}

func (j lateJournal) Entries() []*journal.Entry {
	defer j.after()
	return j.Journal.Entries()
}

// Without the API server, devices are restored from the journal alone. Once the claims can be read, devices that
// contradict them are marked for release, and nothing else changes.
func TestRestoreWithoutAPIServer(t *testing.T) {
	held := func(id string, device string) *resourceapi.ResourceClaim {
		record := goodRecord(device, "p")
		record.Journal = id
		return newClaim("c", forPod("p"), with("net", device), fromClaim(parameters), recorded(device, record))
	}
	tests := []struct {
		name      string
		unsettled bool
		// meanwhile runs before the claims are read.
		meanwhile func(t *testing.T, r *restored)
		claim     func(id string) *resourceapi.ResourceClaim
		alone     string
		claims    []string
		state     string
		noEntry   bool
	}{
		{name: "held", claim: func(id string) *resourceapi.ResourceClaim { return held(id, "a") },
			alone: "Prepared", claims: []string{"c"}, state: "Prepared"},
		{name: "held, and in its pod since", claim: func(id string) *resourceapi.ResourceClaim { return held(id, "a") },
			meanwhile: func(_ *testing.T, r *restored) { r.MarkAttached("a") },
			alone:     "Prepared", claims: []string{"c"}, state: "Attached"},
		{name: "Prepare never completed", unsettled: true, claim: func(id string) *resourceapi.ResourceClaim { return held(id, "a") },
			alone: "Releasing", claims: []string{"c"}, state: "Releasing"},
		{name: "the claim is gone", alone: "Prepared", claims: []string{"c"}, state: "Releasing"},
		{name: "allocated another device", claim: func(id string) *resourceapi.ResourceClaim { return held(id, "b") },
			alone: "Prepared", claims: []string{"c"}, state: "Releasing"},
		{name: "unprepared since", claim: func(id string) *resourceapi.ResourceClaim { return held(id, "a") },
			meanwhile: func(t *testing.T, r *restored) {
				require.NoError(t, r.Unprepare(t.Context(), "uid-c"))
				require.NoError(t, r.restorer.Journal.Remove(claimtest.PreparedRow("a")))
			},
			alone: "Prepared", noEntry: true},
		{name: "unprepared while the claims are compared", claim: func(id string) *resourceapi.ResourceClaim { return held(id, "a") },
			meanwhile: func(t *testing.T, r *restored) {
				before := r.restorer.Journal
				calls := 0
				r.restorer.Journal = lateJournal{before, func() {
					calls++
					if calls == 2 {
						require.NoError(t, r.Unprepare(t.Context(), "uid-c"))
						require.NoError(t, before.Remove(claimtest.PreparedRow("a")))
					}
				}}
			},
			alone: "Prepared", noEntry: true},
		{name: "another claim since, by an agent without a journal", unsettled: true, claim: func(string) *resourceapi.ResourceClaim {
			return newClaim("d", forPod("p"), with("net", "a"), fromClaim(parameters), recorded("a", goodRecord("a", "p")))
		}, alone: "Releasing", claims: []string{"d"}, state: "Prepared"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			j := claimtest.NewJournal(t, dir, testDriver)
			require.NoError(t, j.Save(claimtest.PreparedRow("a"), !tt.unsettled))
			j = claimtest.NewJournal(t, dir, testDriver)
			api := claimtest.NewAPI()
			if tt.claim != nil {
				api = claimtest.NewAPI(tt.claim(j.ID()))
			}
			r := newRestored(t, api)
			r.restorer.Journal = j
			for range 2 {
				require.NoError(t, r.restorer.RestoreFromJournal())
			}
			require.Len(t, r.Rows(), 1)
			require.Equal(t, tt.alone, r.Rows()[0].Summary())
			require.Empty(t, r.Host.KeptMetadata, "the journal may not have all claims that pods use: no file is removed")
			if tt.meanwhile != nil {
				tt.meanwhile(t, r)
			}
			for range 2 {
				require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c", "d")}))
				var claims []string
				for _, row := range r.Rows() {
					claims = append(claims, row.ClaimName)
					require.Equal(t, tt.state, row.Summary())
				}
				require.Equal(t, tt.claims, claims)
				require.Equal(t, tt.noEntry, len(j.Entries()) == 0)
			}
			require.NotEmpty(t, r.Host.KeptMetadata, "what is left over is removed now")
			for claim := range r.observed {
				require.Contains(t, claim, "withdrawn ", "the status writer already has newer state")
			}
		})
	}
}

// A quarantined device is rechecked, because an administrator may have repaired its entry or the device may be back.
func TestRecheck(t *testing.T) {
	held := newClaim("c", forPod("p"), with("net", "a"), fromClaim(parameters))
	good := func(t *testing.T) []byte {
		dir := t.TempDir()
		require.NoError(t, claimtest.NewJournal(t, dir, testDriver).Save(claimtest.PreparedRow("a"), true))
		data, err := os.ReadFile(filepath.Join(dir, "a.json"))
		require.NoError(t, err)
		return data
	}
	tests := []struct {
		name string
		// edit changes the entry's file.
		edit       func(t *testing.T, path string)
		api        *claimtest.API
		quarantine string
		state      string // of the prepared device
		err        string
	}{
		{name: "as before", api: claimtest.NewAPI(held), quarantine: "cannot be read, so the original state of the device is unknown"},
		{name: "removed", edit: func(t *testing.T, path string) { require.NoError(t, os.Remove(path)) }, api: claimtest.NewAPI(held)},
		{name: "repaired", edit: func(t *testing.T, path string) { require.NoError(t, os.WriteFile(path, good(t), 0o600)) },
			api: claimtest.NewAPI(held), state: "Prepared"},
		{name: "repaired, and the claim is another pod's", edit: func(t *testing.T, path string) { require.NoError(t, os.WriteFile(path, good(t), 0o600)) },
			api: claimtest.NewAPI(newClaim("c", forPod("q"), with("net", "a"), fromClaim(parameters))), state: "Releasing"},
		{name: "repaired, and the claim is gone", edit: func(t *testing.T, path string) { require.NoError(t, os.WriteFile(path, good(t), 0o600)) },
			api: claimtest.NewAPI(), state: "Releasing"},
		{name: "repaired, but cannot be restored", edit: func(t *testing.T, path string) {
			data := strings.Replace(string(good(t)), `"manager":"sr-iov"`, `"manager":"macvlan"`, 1)
			require.NoError(t, os.WriteFile(path, []byte(data), 0o600))
		}, api: claimtest.NewAPI(held), quarantine: `its journal entry cannot be restored: it names device manager "macvlan"`},
		{name: "repaired, and the API server is unreachable", edit: func(t *testing.T, path string) { require.NoError(t, os.WriteFile(path, good(t), 0o600)) },
			api: &claimtest.API{Fail: func(string, string) error { return errors.New("connection refused") }}, quarantine: "cannot be read", err: "connection refused"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			path := filepath.Join(dir, "a.json")
			require.NoError(t, os.WriteFile(path, []byte("{"), 0o600))
			r := newRestored(t, tt.api)
			j := claimtest.NewJournal(t, dir, testDriver)
			r.restorer.Journal = j
			require.NoError(t, r.restorer.RestoreFromJournal())
			require.NotEmpty(t, j.Entries()[0].Quarantine)
			if tt.edit != nil {
				tt.edit(t, path)
			}
			for range 2 {
				if err := r.restorer.Recheck(t.Context(), "a"); tt.err == "" {
					require.NoError(t, err)
				} else {
					require.ErrorContains(t, err, tt.err)
				}
			}
			switch {
			case tt.quarantine != "":
				require.Contains(t, j.Entries()[0].Quarantine, tt.quarantine)
				require.Empty(t, r.Rows())
			case tt.state == "":
				require.Empty(t, j.Entries())
				require.Empty(t, r.Rows())
			default:
				require.Empty(t, j.Entries()[0].Quarantine)
				require.Len(t, r.Rows(), 1)
				require.Equal(t, tt.state, r.Rows()[0].Summary())
			}
		})
	}
}
