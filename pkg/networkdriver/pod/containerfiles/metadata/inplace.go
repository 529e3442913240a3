// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package metadata

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// operationsFor returns the file operations for an update of a claim's files. Until the gate opens, a container may be
// waiting in the gate hook. It has mounted the file already and would not see a replacement.
func (f *Files) operationsFor(rows []*tables.DRAAllocation) kubeletplugin.MetadataFileOperations {
	operations := f.Operations()
	i := slices.IndexFunc(rows, func(row *tables.DRAAllocation) bool { return row.Attachment != nil })
	if i >= 0 && !f.GateOpened(rows[i].ClaimUID, rows[i].Attachment.SandboxID) {
		operations.WriteFile = f.withAlphaVersion(overwrite)
	}
	return operations
}

// overwrite replaces the content of a JSON file. The file stays valid if the disk is full or the agent is killed,
// because the space is reserved first and a single write covers all former content.
func overwrite(path string, data []byte, _ fs.FileMode) error {
	file, err := os.OpenFile(path, os.O_WRONLY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	err = unix.Fallocate(int(file.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, int64(len(data)))
	if err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
		return &fs.PathError{Op: "fallocate", Path: path, Err: err}
	}
	padding := bytes.Repeat([]byte{' '}, max(int(info.Size())-len(data), 0))
	if _, err := file.Write(slices.Concat(data, padding)); err != nil {
		return err
	}
	return file.Truncate(int64(len(data)))
}
