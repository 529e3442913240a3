// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/statedir"
)

const claimSuffix = ".claim"

// reprepareFile marks a claim that kubelet may consider prepared although its devices were released. It is valid until
// the node reboots, because kubelet then prepares all claims again.
type reprepareFile struct {
	Version   int           `json:"version"`
	BootID    string        `json:"bootID"`
	Namespace string        `json:"namespace"`
	Name      string        `json:"name"`
	UID       kubetypes.UID `json:"uid"`
}

// MarkNeedsReprepare records that the claim loses its devices while kubelet considers it prepared, and returns once the
// file is durable. If the write fails, the mark is kept in memory until the agent exits.
func (j *Journal) MarkNeedsReprepare(claim tables.ClaimRef) error {
	o := reprepareFile{version, j.BootID, claim.Namespace, claim.Name, claim.UID}
	data, err := json.Marshal(o)
	if err == nil {
		err = o.check()
	}
	if err != nil {
		return fmt.Errorf("mark claim %s as needing to be prepared again: %w", claim, err)
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.needsReprepare[claim.UID] = claim
	if err := j.write(j.claimPath(claim.UID), data); err != nil {
		return fmt.Errorf("write %s: %w", j.claimPath(claim.UID), err)
	}
	return nil
}

// ClearNeedsReprepare removes the mark that [Journal.MarkNeedsReprepare] set.
func (j *Journal) ClearNeedsReprepare(claim kubetypes.UID) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if _, known := j.needsReprepare[claim]; !known {
		return nil
	}
	if err := j.remove(j.claimPath(claim)); err != nil {
		return fmt.Errorf("remove %s: %w", j.claimPath(claim), err)
	}
	delete(j.needsReprepare, claim)
	return nil
}

// ClaimsToReprepare returns the claims that need to be prepared again, sorted by UID.
func (j *Journal) ClaimsToReprepare() []tables.ClaimRef {
	j.mu.Lock()
	defer j.mu.Unlock()
	var claims []tables.ClaimRef
	for _, uid := range slices.Sorted(maps.Keys(j.needsReprepare)) {
		claims = append(claims, j.needsReprepare[uid])
	}
	return claims
}

func (j *Journal) claimPath(claim kubetypes.UID) string {
	return filepath.Join(j.Dir, string(claim)+claimSuffix)
}

// loadReprepareFile loads one claim's file. It removes a file from a previous boot, and skips an unreadable file with a
// warning. The caller must hold j.mu.
func (j *Journal) loadReprepareFile(file string) error {
	uid, ok := strings.CutSuffix(file, claimSuffix)
	if !ok {
		return nil
	}
	path := filepath.Join(j.Dir, file)
	var o reprepareFile
	data, err := statedir.Read(path, maxSize)
	if err == nil {
		err = json.Unmarshal(data, &o)
	}
	if err == nil {
		err = o.check()
	}
	switch {
	case err != nil || string(o.UID) != uid:
		j.Logger.Warn("Cannot read the file that marks a claim to be prepared again; if the claim's pod does not start, restart kubelet",
			"file", path, "error", err)
	case o.BootID != j.BootID:
		if err := j.remove(path); err != nil {
			return fmt.Errorf("remove %s from a previous boot: %w", path, err)
		}
	default:
		j.needsReprepare[o.UID] = tables.ClaimRef{Namespace: o.Namespace, Name: o.Name, UID: o.UID}
	}
	return nil
}

// check validates the file's content. An error names the invalid field.
func (o reprepareFile) check() error {
	switch {
	case o.Version != version:
		return fmt.Errorf("version: %d is not supported, only %d", o.Version, version)
	case o.BootID == "" || o.Namespace == "" || o.Name == "":
		return fmt.Errorf("bootID, namespace and name are required")
	case len(validation.IsDNS1123Subdomain(string(o.UID))) > 0:
		return fmt.Errorf("uid: %.64q is not a valid UID", o.UID)
	}
	return nil
}
