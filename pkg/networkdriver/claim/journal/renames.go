// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/statedir"
	"github.com/cilium/networkdriver/pkg/strictjson"
)

const renameSuffix = ".names"

// renameFile is the file of a device whose interface returned to the host network namespace, but could not get its
// original names back.
type renameFile struct {
	Version int                 `json:"version"`
	BootID  string              `json:"bootID"`
	Rename  links.PendingRename `json:"debt"`
}

// SavePendingRename stores the names that a device's interface still has to get back. There is one file per device,
// which is valid until the node reboots.
func (j *Journal) SavePendingRename(d links.PendingRename) error {
	data, err := json.Marshal(renameFile{version, j.BootID, d})
	if err == nil {
		_, err = decodeRename(data)
	}
	if err != nil {
		return fmt.Errorf("encode the pending rename of device %s: %w", d.Device, err)
	}
	path := filepath.Join(j.Dir, d.Device+renameSuffix)
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := j.write(path, data); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// PendingRenames returns what [Journal.SavePendingRename] stored since the node booted. It skips an unreadable file
// with a warning.
func (j *Journal) PendingRenames() ([]links.PendingRename, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	files, err := os.ReadDir(j.Dir)
	if err != nil {
		return nil, fmt.Errorf("list the pending renames: %w", err)
	}
	var renames []links.PendingRename
	for _, file := range files {
		device, ok := strings.CutSuffix(file.Name(), renameSuffix)
		if !ok {
			continue
		}
		path := filepath.Join(j.Dir, file.Name())
		var o renameFile
		data, err := statedir.Read(path, maxSize)
		if err == nil {
			o, err = decodeRename(data)
		}
		switch {
		case err != nil || o.Rename.Device != device:
			j.Logger.Warn("Cannot read the pending-rename file; the interface keeps its temporary name. Rename it with `ip link set`",
				"device", device, "file", path, "error", err)
		case o.BootID != j.BootID:
			if err := j.remove(path); err != nil {
				return nil, fmt.Errorf("remove %s from a previous boot: %w", path, err)
			}
		default:
			renames = append(renames, o.Rename)
		}
	}
	return renames, nil
}

// decodeRename decodes and validates a pending-rename file.
func decodeRename(data []byte) (renameFile, error) {
	var o renameFile
	if err := strictjson.Unmarshal(data, &o); err != nil {
		return renameFile{}, err
	}
	switch {
	case o.Version != version:
		return renameFile{}, fmt.Errorf("version: %d is not supported, only %d", o.Version, version)
	case len(validation.IsDNS1123Label(o.Rename.Device)) > 0:
		return renameFile{}, fmt.Errorf("device: %.64q is not a valid device name", o.Rename.Device)
	case o.Rename.Link.IsZero():
		return renameFile{}, errors.New("link: is missing")
	}
	state := nic.State{Name: o.Rename.Name, AltNames: o.Rename.AltNames}
	if err := nic.ValidateName(state.Name); err != nil {
		return renameFile{}, fmt.Errorf("name: %w", err)
	}
	return o, state.Validate()
}
