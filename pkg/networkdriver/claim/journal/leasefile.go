// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"bytes"
	"encoding/json"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"
)

// leaseSuffix ends the name of a file that has the rest of an entry's DHCP lease. Release 0.12.0 ignores that file, and
// may replace the entry after a rollback. The file therefore counts only for the claim, boot and lease that it names.
const leaseSuffix = ".lease"

// leaseFile may get further fields, because its readers ignore those that they do not know.
type leaseFile struct {
	For        leaseID      `json:"for"`
	ByMAC      bool         `json:"byMAC,omitempty"`
	Router     netip.Addr   `json:"router,omitzero"`
	DNSServers []netip.Addr `json:"dnsServers,omitempty"`
	NotApplied string       `json:"notApplied,omitempty"`
	IsUnused   bool         `json:"unused,omitempty"`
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

// saveLease makes the lease file agree with the entry. The caller must hold j.mu.
func (j *Journal) saveLease(e *Entry) error {
	lease := e.Config.Lease()
	if lease == nil {
		return j.removeLease(e.Name)
	}
	data, err := json.Marshal(leaseFile{
		For: leaseIDOf(e), ByMAC: lease.ByMAC, Router: lease.Router, DNSServers: lease.DNSServers,
		NotApplied: lease.NotApplied, IsUnused: lease.IsUnused,
	})
	if err != nil || bytes.Equal(data, j.files[e.Name+leaseSuffix]) {
		return err
	}
	return j.write(filepath.Join(j.Dir, e.Name+leaseSuffix), data)
}

// removeLease removes the device's lease file, if it has one. The caller must hold j.mu.
func (j *Journal) removeLease(device string) error {
	if _, exists := j.files[device+leaseSuffix]; !exists {
		return nil
	}
	return j.remove(filepath.Join(j.Dir, device+leaseSuffix))
}

// loadLeases completes the leases of entries that were just read, and removes the files that belong to none of them. A
// lease works without its file, and the next renewal brings the rest. The caller must hold j.mu.
func (j *Journal) loadLeases(entries []*Entry) error {
	for name, data := range j.files {
		device, isLeaseFile := strings.CutSuffix(name, leaseSuffix)
		if !isLeaseFile {
			continue
		}
		i := slices.IndexFunc(entries, func(e *Entry) bool { return e.Name == device })
		if i >= 0 && completeLease(entries[i], data) {
			continue
		}
		if err := j.removeLease(device); err != nil {
			return err
		}
	}
	return nil
}

// completeLease reports whether the file is readable and belongs to the entry's lease.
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
