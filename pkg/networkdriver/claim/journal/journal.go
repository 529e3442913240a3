// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package journal records on the node what the agent has changed, so that the agent can undo it even after a crash,
// after the pod and claim are deleted, or while the API server is down. There is one checkpoint file per device. It is
// written before the device's first change and removed when the device is restored.
//
// The directory belongs to the node, not to the agent's pod. Like the changes that it records, it does not survive a
// reboot. The record in a claim's status names the journal by its ID. If that ID matches, the journal overrides the
// record: a device is set up only if it has an entry.
package journal

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/cilium/statedb"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/crashpoint"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/statedir"
)

// For example, a claim gets the VF 0000-03-10-0 in VLAN 100. Before the agent changes the VF, Save writes the file
// 0000-03-10-0.json with the VF's original state, the claim and the boot ID. The agent then sets the VLAN, and saves
// the entry again as "committed". When the claim is released, the agent restores the VF, and Remove deletes the file.
//
// If the agent crashes in between, Open finds the file at the next start, so the agent can still restore the VF, even
// if the claim is gone. If the node has rebooted, the boot ID differs, and Open deletes the file, because the reboot
// has reset the VF. If the file cannot be read, the VF's original state is unknown. The VF is then "quarantined": no
// claim gets it until an administrator repairs or removes the file.

const (
	suffix = ".json"
	// idFile contains the journal's ID.
	idFile = "id"
	// maxSize limits a file's size. Real entries are much smaller.
	maxSize = 64 << 10
)

// Params are the dependencies of a [Journal].
type Params struct {
	Logger *slog.Logger
	DB     *statedb.DB
	Table  statedb.RWTable[*Entry]
	// Dir is the journal's directory on the node.
	Dir string
	// Backup is the directory of a second copy, or empty for none.
	Backup string
	// BootID is the kernel's boot id.
	BootID string
	// Proc is the mount point of procfs. It defaults to /proc.
	Proc string
	// DriverName and NodeName are written to each entry.
	DriverName string
	NodeName   string
}

// Journal manages the directory and the StateDB table that mirrors it.
type Journal struct {
	Params
	// Unwritable says why the journal can take no new entry, or is "". See [Journal.CheckWritable].
	Unwritable concurrency.Watchable[string]

	mu sync.Mutex // serializes changes, and guards the fields below
	id string
	// files has the content of the files in Dir, by name. outdated names those that Backup may not have yet.
	files    map[string][]byte
	outdated map[string]bool
	// repaired is the state of the directories in which Repair last succeeded.
	repaired dirStamps
	// hasFailedWrite is true from a failed write until [Journal.CheckWritable] succeeds.
	hasFailedWrite bool
	// locks are the open lock files.
	locks []*os.File
	// needsReprepare lists the claims that kubelet may consider prepared although their devices were released.
	needsReprepare map[kubetypes.UID]tables.ClaimRef
}

// New returns a journal. Call [Journal.Open] before using it.
func New(p Params) *Journal {
	p.Proc = cmp.Or(p.Proc, "/proc")
	return &Journal{
		Params: p, needsReprepare: map[kubetypes.UID]tables.ClaimRef{}, files: map[string][]byte{}, outdated: map[string]bool{},
	}
}

// Open creates the directory if necessary and loads the entries into the table. It removes entries from a previous
// boot, and quarantines devices whose entries are unreadable.
func (j *Journal) Open() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := statedir.Make(j.Dir); err != nil {
		return fmt.Errorf("open the journal: %w", err)
	}
	if err := j.loadFiles(); err != nil {
		return fmt.Errorf("open the journal: %w", err)
	}
	if err := j.loadID(); err != nil {
		return fmt.Errorf("open the journal: %w", err)
	}
	files, err := os.ReadDir(j.Dir)
	if err != nil {
		return fmt.Errorf("open the journal: %w", err)
	}
	var entries []*Entry
	clear(j.needsReprepare)
	for _, file := range files {
		if err := j.loadReprepareFile(file.Name()); err != nil {
			return fmt.Errorf("open the journal: %w", err)
		}
		name, ok := strings.CutSuffix(file.Name(), suffix)
		if !ok || len(validation.IsDNS1123Label(name)) > 0 {
			continue
		}
		e, err := j.read(name)
		switch {
		case err != nil:
			e = &Entry{Name: name, Quarantine: err.Error()}
			j.Logger.Error("Device is quarantined", "device", name, "reason", e.Quarantine)
		case e.BootID != j.BootID:
			if err := j.remove(j.path(name)); err != nil {
				return fmt.Errorf("remove journal entry %s from a previous boot: %w", j.path(name), err)
			}
			continue
		}
		entries = append(entries, e)
	}
	if err := j.migrateLeaseFiles(entries); err != nil {
		return fmt.Errorf("open the journal: %w", err)
	}
	txn := j.DB.WriteTxn(j.Table)
	defer txn.Abort()
	if err := j.Table.DeleteAll(txn); err != nil {
		return fmt.Errorf("clear table %s: %w", TableName, err)
	}
	for _, e := range entries {
		if _, _, err := j.Table.Insert(txn, e); err != nil {
			return fmt.Errorf("update device %s in table %s: %w", e.Name, TableName, err)
		}
	}
	txn.Commit()
	return nil
}

// read reads the device's entry. An error tells the administrator what to do.
func (j *Journal) read(name string) (*Entry, error) {
	path := j.path(name)
	data, err := statedir.Read(path, maxSize)
	var e *Entry
	if err == nil {
		j.remember(name+suffix, data)
		e, err = decode(data)
	}
	if err == nil && e.Name != name {
		err = fmt.Errorf("the entry belongs to device %s", e.Name)
	}
	if err != nil {
		return nil, problem.Errorf(
			"journal entry %s cannot be read, so the original state of the device is unknown: %w", path, err).
			Fix("make sure that the device is in no pod and in no VLAN, then remove the file")
	}
	return e, nil
}

// loadID reads the journal's ID, or generates one.
func (j *Journal) loadID() error {
	path := filepath.Join(j.Dir, idFile)
	data, err := statedir.Read(path, maxSize)
	if id := string(data); err == nil && len(validation.IsDNS1123Label(id)) == 0 {
		j.id = id
		return nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w", path, err)
	}
	j.id = strings.ToLower(rand.Text())
	if err := statedir.Write(path, []byte(j.id)); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// ID returns the ID by which claim status records refer to this journal.
func (j *Journal) ID() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.id
}

func (j *Journal) path(device string) string { return filepath.Join(j.Dir, device+suffix) }

// Entries returns all entries, quarantined ones included.
func (j *Journal) Entries() []*Entry { return statedb.Collect(j.Table.All(j.DB.ReadTxn())) }

// Save writes the entry for the row's device and returns once the file is durable. For committed, see [Entry.Committed].
func (j *Journal) Save(row *tables.DRAAllocation, committed bool) error {
	return j.saveAs(j.DriverName, j.NodeName, row, committed)
}

// Uncommit saves the row of a device that has an entry as uncommitted, under the driver and the node of that entry.
func (j *Journal) Uncommit(row *tables.DRAAllocation) error {
	e, _, found := j.Table.Get(j.DB.ReadTxn(), ByName(row.DeviceName))
	if !found {
		return fmt.Errorf("device %s has no journal entry", row.DeviceName)
	}
	return j.saveAs(e.Driver, e.Node, row, false)
}

func (j *Journal) saveAs(driver, node string, row *tables.DRAAllocation, committed bool) error {
	encoded, err := device.From(row.PreparedDevice).Encode(device.Journal)
	if err != nil {
		return fmt.Errorf("encode device %s for the journal: %w", row.DeviceName, err)
	}
	e := &Entry{
		Version: version, Driver: driver, Node: node, Pool: row.Pool, BootID: j.BootID,
		Name: row.DeviceName, ShareID: row.ShareID, Manager: row.Manager, Device: encoded,
		ClaimNamespace: row.ClaimNamespace, ClaimName: row.ClaimName, ClaimUID: row.ClaimUID,
		PodName: row.PodName, PodUID: row.PodUID, Request: row.Request, Config: row.Config, PodClaim: row.PodClaim,
		Remarks: row.Remarks, ServiceAddresses: row.ServiceAddresses,
		IndexBeforeRebind: row.IndexBeforeRebind, Committed: committed,
	}
	data, err := json.Marshal(e)
	if err == nil && len(data) > maxSize {
		err = fmt.Errorf("it has %d bytes, at most %d are allowed", len(data), maxSize)
	}
	if err == nil {
		err = e.check()
	}
	if err != nil {
		return fmt.Errorf("invalid journal entry for device %s: %w", row.DeviceName, err)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	crashpoint.Here(crashpoint.JournalBefore)
	if err := j.write(j.path(e.Name), data); err != nil {
		j.hasFailedWrite = true
		return problem.Errorf("write journal entry %s, which is needed to restore the device after an agent restart: %w",
			j.path(e.Name), err).Fix("make sure that there is space and that %s can be written", j.Dir)
	}
	crashpoint.Here(crashpoint.JournalAfter)
	return errors.Join(j.insert(e), j.removeLeaseFile(e.Name))
}

// Quarantine records in the table why the device cannot be restored from its entry. It does not change the file.
func (j *Journal) Quarantine(device, reason string) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	e := &Entry{Name: device}
	if present, _, found := j.Table.Get(j.DB.ReadTxn(), ByName(device)); found {
		e = present
	}
	if e.Quarantine == reason {
		return nil
	}
	e = new(*e)
	e.Quarantine = reason
	return j.insert(e)
}

// Reread reads a quarantined device's entry again, because an administrator may have repaired the file. If the file is
// gone, the quarantine ends and the entry is nil. An error explains why the entry is still unreadable.
func (j *Journal) Reread(device string) (*Entry, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, err := j.read(device)
	if errors.Is(err, fs.ErrNotExist) && !j.wasDeleted() {
		return nil, errors.Join(j.remove(j.path(device)), j.delete(&Entry{Name: device}))
	}
	return e, err
}

// EndQuarantine ends the quarantine of the entry's device.
func (j *Journal) EndQuarantine(e *Entry) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.insert(e)
}

// Remove removes the entry of the row's device, unless the entry now belongs to another claim.
func (j *Journal) Remove(row *tables.DRAAllocation) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, _, found := j.Table.Get(j.DB.ReadTxn(), ByName(row.DeviceName))
	if !found || e.ClaimUID != row.ClaimUID {
		return nil
	}
	if err := j.remove(j.path(e.Name)); err != nil {
		return fmt.Errorf("remove journal entry %s of a released device: %w", j.path(e.Name), err)
	}
	return errors.Join(j.delete(e), j.removeLeaseFile(e.Name))
}

// insert and delete update the table. The caller must hold j.mu.
func (j *Journal) insert(e *Entry) error {
	txn := j.DB.WriteTxn(j.Table)
	defer txn.Abort()
	if _, _, err := j.Table.Insert(txn, e); err != nil {
		return fmt.Errorf("update device %s in table %s: %w", e.Name, TableName, err)
	}
	txn.Commit()
	return nil
}

func (j *Journal) delete(e *Entry) error {
	txn := j.DB.WriteTxn(j.Table)
	defer txn.Abort()
	if _, _, err := j.Table.Delete(txn, e); err != nil {
		return fmt.Errorf("update device %s in table %s: %w", e.Name, TableName, err)
	}
	txn.Commit()
	return nil
}
