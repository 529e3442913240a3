// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package compat

import (
	"encoding/json"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netdev"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/subinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/dummy"
	"github.com/cilium/networkdriver/pkg/networkdriver/sriov"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/nic/vfio"
)

// openJournal opens a new journal that contains the samples.
func openJournal(t *testing.T, samples ...sample) *journal.Journal {
	dir := filepath.Join(t.TempDir(), "journal")
	for _, s := range samples {
		write(t, s.data, dir, s.name())
	}
	db := statedb.New()
	table, err := journal.NewTable(db)
	require.NoError(t, err)
	j := journal.New(journal.Params{
		Logger: logger, DB: db, Table: table, Dir: dir, BootID: bootID, DriverName: driverName, NodeName: nodeName,
	})
	require.NoError(t, j.Open(), unreadable)
	return j
}

// restoreDevice decodes a device with its manager. The sysfs is empty, so all that is known comes from the data.
func restoreDevice(t *testing.T, manager types.DeviceManagerType, data []byte, from device.Store) device.Extended {
	managers := netmanager.New("")
	bindings := &vfio.NodeState{}
	for _, kind := range []device.Kind{
		sriov.Kind(managers, bindings), netdev.Kind(managers, bindings), dummy.Kind(),
		subinterface.Macvlan(managers, nil), subinterface.IPvlan(managers, nil), subinterface.Bridge(managers, nil),
		subinterface.IPoIB(managers),
	} {
		if kind.Type == manager {
			restored, err := kind.Start(types.Node{Logger: logger, SysfsPath: t.TempDir()})(nil).Decode(data, from)
			require.NoError(t, err, unreadable)
			return device.From(restored)
		}
	}
	t.Fatalf("No device manager is called %q. %s", manager, unreadable)
	return nil
}

func TestJournalEntry(t *testing.T) {
	eachSample(t, "journal/*.json", func(t *testing.T, s sample) {
		entries := openJournal(t, s).Entries()
		require.Len(t, entries, 1, unreadable)
		entry := entries[0]
		require.Empty(t, entry.Quarantine, unreadable)
		restored := restoreDevice(t, entry.Manager, entry.Device, device.Journal)
		j := openJournal(t)
		require.NoError(t, j.Save(entry.Row(restored), entry.Committed))
		s.requireSame(t, read(t, j.Dir, s.name()))
	})
}

// Release 0.13.0 has kept a part of a lease in a file beside the entry.
func TestJournalLeaseFile(t *testing.T) {
	eachSample(t, "journal/*.lease", func(t *testing.T, s sample) {
		entryPath := strings.TrimSuffix(s.path, ".lease") + ".json"
		entry := sample{entryPath, read(t, entryPath)}
		j := openJournal(t, s, entry)
		require.NoFileExists(t, filepath.Join(j.Dir, s.name()))

		var file, want map[string]any
		require.NoError(t, json.Unmarshal(s.data, &file))
		require.NoError(t, json.Unmarshal(entry.data, &want))
		delete(file, "for")
		joined := want["config"].(map[string]any)["joined"].(map[string]any)
		maps.Copy(joined["lease"].(map[string]any), file)
		merged, err := json.Marshal(want)
		require.NoError(t, err)
		require.JSONEq(t, string(merged), string(read(t, j.Dir, entry.name())), different)
	})
}

func TestJournalClaimFile(t *testing.T) {
	eachSample(t, "journal/*.claim", func(t *testing.T, s sample) {
		claims := openJournal(t, s).ClaimsToReprepare()
		require.Len(t, claims, 1, unreadable)
		j := openJournal(t)
		require.NoError(t, j.MarkNeedsReprepare(claims[0]))
		s.requireSame(t, read(t, j.Dir, s.name()))
	})
}

func TestJournalNamesFile(t *testing.T) {
	eachSample(t, "journal/*.names", func(t *testing.T, s sample) {
		renames, err := openJournal(t, s).PendingRenames()
		require.NoError(t, err, unreadable)
		require.Len(t, renames, 1, unreadable)
		j := openJournal(t)
		require.NoError(t, j.SavePendingRename(renames[0]))
		s.requireSame(t, read(t, j.Dir, s.name()))
	})
}

func TestJournalConfigFile(t *testing.T) {
	eachSample(t, "journal/config", func(t *testing.T, s sample) {
		last, err := openJournal(t, s).LastConfig()
		require.NoError(t, err, unreadable)
		require.NotNil(t, last, unreadable)
		j := openJournal(t)
		require.NoError(t, j.SaveConfig(last.Config, last.Addresses, last.ClusterRanges))
		s.requireSame(t, read(t, j.Dir, s.name()))
	})
}

func TestJournalIDFile(t *testing.T) {
	eachSample(t, "journal/id", func(t *testing.T, s sample) {
		require.Equal(t, string(s.data), openJournal(t, s).ID(), unreadable)
	})
}

func TestNICOwnerFile(t *testing.T) {
	eachSample(t, "nics/*.json", func(t *testing.T, s sample) {
		key := strings.ReplaceAll(strings.TrimSuffix(s.name(), ".json"), "_", "/")
		owner, err := nicowner.Dir(filepath.Dir(write(t, s.data, t.TempDir(), "nics", s.name()))).Owner(key)
		require.NoError(t, err, unreadable)
		require.NotNil(t, owner, unreadable)
		dir := filepath.Join(t.TempDir(), "nics")
		_, err = nicowner.Dir(dir).Claim(key, *owner)
		require.NoError(t, err)
		s.requireSame(t, read(t, dir, s.name()))
	})
}

func TestClaimStatusRecord(t *testing.T) {
	eachSample(t, "claim-status/*.json", func(t *testing.T, s sample) {
		record, err := types.DecodeRecord(s.data)
		require.NoError(t, err, unreadable)
		record.Device, err = restoreDevice(t, record.Manager, record.Device, device.ClaimStatus).Encode(device.ClaimStatus)
		require.NoError(t, err)
		written, err := json.Marshal(record)
		require.NoError(t, err)
		// The API server sorts the keys, so their order is not part of the format.
		require.JSONEq(t, string(s.data), string(written), different)
	})
}

func TestClaimParameters(t *testing.T) {
	eachSample(t, "claim-parameters/*.json", func(t *testing.T, s sample) {
		config, err := types.ParseDeviceConfig(s.data)
		require.NoError(t, err, "The current code refuses claim parameters that a release accepted. Keep accepting them.")
		written, err := json.Marshal(config)
		require.NoError(t, err)
		s.requireSame(t, written)
	})
}

// The backup has the same files as the journal.
func TestJournalBackup(t *testing.T) {
	eachSample(t, "journal/*.json", func(t *testing.T, s sample) {
		params := openJournal(t).Params
		params.Dir = filepath.Join(t.TempDir(), "deleted")
		params.Backup = filepath.Dir(write(t, s.data, t.TempDir(), "backup", s.name()))
		j := journal.New(params)
		require.NoError(t, j.Open(), unreadable)
		require.Len(t, j.Entries(), 1, unreadable)
		require.Empty(t, j.Entries()[0].Quarantine, unreadable)
	})
}
