// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package metadata

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Remove removes the files of a deleted claim, in case kubelet did not unprepare it.
func (f *Files) Remove(claim tables.ClaimRef) {
	f.removeAll(func(dir string) bool { return dir == filepath.Base(f.dirOf(claim)) },
		func(uid kubetypes.UID) bool { return uid == claim.UID })
}

// RemoveOthers removes the files of all claims except the given ones and those that have devices. Such files are left
// by an agent that was killed.
func (f *Files) RemoveOthers(claims []tables.ClaimRef) {
	f.removeAll(func(dir string) bool {
		return !slices.ContainsFunc(claims, func(c tables.ClaimRef) bool { return dir == filepath.Base(f.dirOf(c)) })
	}, func(uid kubetypes.UID) bool {
		return !slices.ContainsFunc(claims, func(c tables.ClaimRef) bool { return uid == c.UID })
	})
}

// RemoveAll removes all files of a driver that has no agent any more.
func RemoveAll(cdiDir, pluginDir, driver string) error {
	f := newFiles(Params{Driver: driver, CDIDir: cdiDir, PluginDir: pluginDir})
	names, err := f.list(cdiDir)
	for _, name := range names {
		if _, ours := f.claimOf(strings.TrimPrefix(name, ".")); ours {
			err = errors.Join(err, os.Remove(filepath.Join(cdiDir, name)))
		}
	}
	return errors.Join(err,
		os.RemoveAll(filepath.Join(pluginDir, metadataDir)), os.RemoveAll(filepath.Join(pluginDir, backupDir)))
}

// removeAll removes the claim directories whose names match dirs, and the CDI spec files whose claim UIDs match specs.
func (f *Files) removeAll(dirs func(string) bool, specs func(kubetypes.UID) bool) {
	var errs []error
	list := func(dir string) []string {
		names, err := f.list(dir)
		errs = append(errs, err)
		return names
	}
	for _, name := range list(filepath.Join(f.PluginDir, metadataDir)) {
		if dirs(name) {
			errs = append(errs, f.removeDir(filepath.Join(f.PluginDir, metadataDir, name)))
		}
	}
	for _, name := range append(list(f.CDIDir), list(filepath.Join(f.PluginDir, backupDir))...) {
		// A name with a leading dot is the temporary file of an interrupted write.
		if uid, ours := f.claimOf(strings.TrimPrefix(name, ".")); ours && specs(uid) {
			errs = append(errs, f.removeSpec(filepath.Join(f.CDIDir, name)))
		}
	}
	if err := errors.Join(errs...); err != nil {
		f.Logger.Error("Cannot remove unused device metadata files", "error", err)
	}
}

// removeDir removes a claim's directory, unless a claim with that name has devices or needs to be prepared again.
// Kubelet can unprepare a claim that a pod still uses, and its call for an earlier claim of the same name can arrive
// late.
func (f *Files) removeDir(path string) error {
	claim := strings.Replace(filepath.Base(path), "_", "/", 1) // a namespace has no underscore
	for row := range f.Allocations.List(f.DB.ReadTxn(), tables.AllocationsByClaimName(claim)) {
		if f.dirOf(row.ClaimRef()) == path {
			return nil
		}
	}
	if slices.ContainsFunc(f.ClaimsToReprepare(), func(c tables.ClaimRef) bool { return f.dirOf(c) == path }) {
		return nil
	}
	return os.RemoveAll(path)
}

// removeSpec removes a CDI spec file and its backup, unless the claim has devices or needs to be prepared again.
func (f *Files) removeSpec(path string) error {
	if uid, ours := f.claimOf(filepath.Base(path)); ours {
		for range f.Allocations.List(f.DB.ReadTxn(), tables.AllocationsByClaim(uid)) {
			return nil
		}
		if slices.ContainsFunc(f.ClaimsToReprepare(), func(c tables.ClaimRef) bool { return c.UID == uid }) {
			return nil
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	backup := f.backupOf(path)
	return errors.Join(f.specs.Remove(path, specFile(path, nil)), f.specs.Remove(backup, specFile(backup, nil)))
}

// glob returns the existing files that match the pattern, and also the missing CDI spec files that Repair would
// restore. kubeletplugin then removes those too, so that they are not restored after their claim is gone.
func (f *Files) glob(pattern string) ([]string, error) {
	dir := filepath.Dir(pattern)
	if dir != filepath.Clean(f.CDIDir) {
		return filepath.Glob(pattern)
	}
	names, _ := f.list(dir) // like filepath.Glob, ignore an unreadable directory
	var found []string
	for _, name := range names {
		if match, err := filepath.Match(filepath.Base(pattern), name); err != nil {
			return nil, err
		} else if match {
			found = append(found, filepath.Join(dir, name))
		}
	}
	return found, nil
}

func (f *Files) list(dir string) ([]string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.specs.List(dir)
}
