// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package metadata

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles"
)

// specFile describes a CDI spec file or its backup.
func specFile(path string, data []byte) containerfiles.File {
	write := func(path string, data []byte) error { return containerfiles.WriteSpec(path, data) }
	kind := containerfiles.Kind{Name: "CDI spec file", Write: write, Remove: os.Remove}
	return containerfiles.File{Kind: kind, Path: path, Data: data}
}

// writeSpec writes a CDI spec file and its backup. They are separate groups, so that the spec is repaired even if the
// backup cannot be written. The caller must hold f.mu.
func (f *Files) writeSpec(path string, data []byte) error {
	backup := f.backupOf(path)
	return errors.Join(f.specs.Write(backup, specFile(backup, data)), f.specs.Write(path, specFile(path, data)))
}

func (f *Files) backupOf(spec string) string {
	return filepath.Join(f.PluginDir, backupDir, filepath.Base(spec))
}

func (f *Files) specPrefix() string { return filepath.Join(f.CDIDir, f.Driver+specInfix) }

// claimOf returns the claim that a spec file belongs to. ours is false for any other file.
func (f *Files) claimOf(name string) (claim kubetypes.UID, ours bool) {
	rest, ours := strings.CutPrefix(name, filepath.Base(f.specPrefix()))
	uid, _, isFile := strings.Cut(rest, "_")
	return kubetypes.UID(uid), ours && isFile
}

// Run repairs the CDI spec files periodically until the context is done.
func (f *Files) Run(ctx context.Context) error {
	f.specs.RepairLoop(ctx, f.Repair)
	return nil
}

// Repair restores CDI spec files that someone deleted or changed. A container cannot start without its spec, and
// kubelet does not ask for the spec again.
func (f *Files) Repair() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.specs.Repair()
}

// RestoreSpecs loads the CDI spec files that a previous run of the agent wrote, and restores those that were deleted or
// changed since.
func (f *Files) RestoreSpecs() {
	f.mu.Lock()
	defer f.mu.Unlock()
	// Backups take precedence. An older agent wrote none, so the spec files themselves are the fallback.
	backups, _ := filepath.Glob(f.backupOf(f.specPrefix() + "*.json"))
	specs, _ := filepath.Glob(f.specPrefix() + "*.json")
	loaded := map[string]bool{}
	for _, source := range append(backups, specs...) {
		path := filepath.Join(f.CDIDir, filepath.Base(source))
		if loaded[path] {
			continue
		}
		data, err := os.ReadFile(source)
		if err != nil {
			f.Logger.Warn("Cannot read the CDI spec file for device metadata; it may not be restored if it is deleted",
				"file", source, "error", err)
			continue
		}
		loaded[path] = true
		_ = f.writeSpec(path, data) // a failure is logged, and Repair retries
	}
}
