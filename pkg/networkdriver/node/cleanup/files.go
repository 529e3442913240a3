// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cleanup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/metadata"
)

// ownHookDir starts the name of a directory that was made for the gate hook. Any other, such as /opt/bin, stays.
const ownHookDir = "cilium-network-driver"

// removeFiles removes the files that the driver recognizes as its own, and its directories if they are empty then.
func (n *nodeCleanup) removeFiles() error {
	err := errors.Join(n.NetManagers.RemoveFiles(), n.removeGateHook())
	for _, name := range n.DriverNames {
		pluginDir := dra.PluginDir(n.KubeletRootDir, name)
		err = errors.Join(err,
			cdi.RemoveSpecs(n.Logger, n.CDISpecDir, name),
			metadata.RemoveAll(n.CDISpecDir, pluginDir, name),
			dra.RemoveSockets(n.KubeletRootDir, name),
			n.removeIfEmpty(pluginDir))
	}
	if err != nil {
		return err
	}
	return n.removeJournal()
}

func (n *nodeCleanup) removeGateHook() error {
	if n.GateHookPath == "" {
		return nil
	}
	if err := unix.Unlink(n.GateHookPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the gate hook %s: %w", n.GateHookPath, err)
	}
	if dir := filepath.Dir(n.GateHookPath); strings.HasPrefix(filepath.Base(dir), ownHookDir) {
		return n.removeIfEmpty(dir)
	}
	return nil
}

func (n *nodeCleanup) removeJournal() error {
	n.Owners.Reclaim(n.Logger, nil, nil)
	err := n.removeIfEmpty(string(n.Owners.Dir))
	for _, subdir := range n.JournalSubdirs {
		err = errors.Join(err, os.RemoveAll(filepath.Join(n.JournalDir, subdir)))
	}
	err = errors.Join(err, n.journal.Erase(), n.removeIfEmpty(n.JournalDir))
	if n.JournalBackupDir != "" {
		err = errors.Join(err, n.removeIfEmpty(n.JournalBackupDir))
	}
	return err
}

// removeIfEmpty reports a directory that stays, because it has other programs' files or is a mount point.
func (n *nodeCleanup) removeIfEmpty(dir string) error {
	switch err := unix.Rmdir(dir); {
	case errors.Is(err, unix.ENOTEMPTY), errors.Is(err, unix.EBUSY):
		n.Logger.Warn("A directory stays", "directory", dir, "reason", err)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("remove the directory %s: %w", dir, err)
	}
	return nil
}
