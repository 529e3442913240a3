// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"encoding/json"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"
)

// leaseSuffix ends the name of a file in which release 0.13.0 has kept a part of an entry's DHCP lease.
const leaseSuffix = ".lease"

// leaseFile is the content of such a file. It counts only for the claim, boot and lease that it names.
type leaseFile struct {
	For        leaseID      `json:"for"`
	ByMAC      bool         `json:"byMAC"`
	Router     netip.Addr   `json:"router"`
	DNSServers []netip.Addr `json:"dnsServers"`
	NotApplied string       `json:"notApplied"`
	IsUnused   bool         `json:"unused"`
}

// leaseID identifies one reply of a server, because each renewal has a later end.
type leaseID struct {
	ClaimUID kubetypes.UID `json:"claimUID"`
	BootID   string        `json:"bootID"`
	Address  netip.Prefix  `json:"address"`
	Server   netip.Addr    `json:"server"`
	Expires  time.Time     `json:"expires"`
}

// leaseIDOf needs an entry that has a lease. Times in UTC can be compared with ==.
func leaseIDOf(e *Entry) leaseID {
	lease := e.Config.Lease()
	return leaseID{e.ClaimUID, e.BootID, lease.Address, lease.Server, lease.Expires.UTC()}
}

// migrateLeaseFiles moves the content of each lease file into its entry, which was just read. It removes a file only
// after it has written the entry, so the next start repeats a migration that was interrupted. It also removes the files
// that belong to no entry. The caller must hold j.mu.
func (j *Journal) migrateLeaseFiles(entries []*Entry) error {
	for name, data := range j.files {
		device, isLeaseFile := strings.CutSuffix(name, leaseSuffix)
		if !isLeaseFile {
			continue
		}
		i := slices.IndexFunc(entries, func(e *Entry) bool { return e.Name == device })
		if i >= 0 && completeLease(entries[i], data) {
			complete, err := json.Marshal(entries[i])
			if err == nil {
				err = j.write(j.path(device), complete)
			}
			if err != nil {
				// A full disk must not keep the devices from being restored, or their leases from being renewed.
				j.Logger.Warn("Cannot move a lease file into its journal entry; the file stays until the entry is saved",
					"device", device, "error", err)
				continue
			}
		}
		if err := j.remove(filepath.Join(j.Dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// completeLease copies a file's fields into the entry's lease. It returns false if the file is unreadable, or belongs
// to another lease.
func completeLease(e *Entry, data []byte) bool {
	var file leaseFile
	lease := e.Config.Lease()
	if err := json.Unmarshal(data, &file); err != nil || lease == nil || file.For != leaseIDOf(e) {
		return false
	}
	lease.ByMAC = file.ByMAC
	lease.Router = file.Router
	lease.DNSServers = file.DNSServers
	lease.NotApplied = file.NotApplied
	lease.IsUnused = file.IsUnused
	return true
}

// removeLeaseFile removes a file that the migration has left, once the device's entry is saved or removed. It would
// otherwise overwrite newer values at the next start. The caller must hold j.mu.
func (j *Journal) removeLeaseFile(device string) error {
	if _, isLeft := j.files[device+leaseSuffix]; !isLeft {
		return nil
	}
	return j.remove(filepath.Join(j.Dir, device+leaseSuffix))
}
