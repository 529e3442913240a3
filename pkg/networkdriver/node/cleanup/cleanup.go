// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package cleanup removes the driver from a node on which no agent runs any more. It needs no API server.
//
// It checks that nothing is in use (inuse.go, newuser.go), restores the devices of the journal (devices.go), removes
// what the agent kept for them in the kernel, and at last removes the agent's files (files.go). The journal goes last,
// so a run that fails can be repeated.
package cleanup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/footprint"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/xdpguard"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Params describe the node.
type Params struct {
	Logger *slog.Logger
	Kinds  []device.Kind
	// DriverNames are all names under which an agent may have run.
	DriverNames []string
	// RemoveVFs names the PFs that lose their VFs. Nothing records who has created a VF, so the user must choose.
	RemoveVFs    []string
	RebindReason executor.RebindReason
	NetManagers  *netmanager.Host
	Owners       ownership.NICs
	BootID       string

	JournalDir, JournalBackupDir string
	// JournalSubdirs are the subdirectories of JournalDir that only the agent uses.
	JournalSubdirs             []string
	KubeletRootDir, CDISpecDir string
	// GateHookPath is empty if there is no gate hook.
	GateHookPath string
	// Proc is a procfs that shows the node's processes.
	Proc, Sysfs, NetSysctls string
	// BPFFS are the paths at which the node's BPF file system may be.
	BPFFS []string
}

// vfRemover is a device manager that can create VFs.
type vfRemover interface {
	RemoveVFs(ctx context.Context, pf string) error
}

// nodeCleanup is one run of the cleanup.
type nodeCleanup struct {
	Params
	journal  *journal.Journal
	managers []device.Manager
	host     *executor.Host
}

// Run cleans up the network namespace of the calling thread, and the directories of p.
func Run(ctx context.Context, p Params) error {
	n, err := newNode(p)
	if err != nil {
		return err
	}
	if err := n.checkNoAgent(); err != nil {
		return err
	}
	unlock, err := n.journal.Lock(ctx, func(string) {})
	if err != nil {
		return err
	}
	defer unlock()
	if err := n.journal.Open(); err != nil {
		return err
	}
	rows, unreadable := n.readJournal()
	if err := n.checkNoPod(ctx, rows); err != nil {
		return err
	}
	if err := n.checkNoNewUser(rows); err != nil {
		return err
	}
	// The device of an unreadable entry may be in a pod, which still needs everything that the later steps remove.
	if err := errors.Join(unreadable, n.restoreDevices(ctx, rows)); err != nil {
		return err
	}
	if err := footprint.Remove(ctx, p.Logger, p.NetSysctls, n.managers); err != nil {
		return err
	}
	if err := xdpguard.Unpin(p.BPFFS...); err != nil {
		return err
	}
	if err := n.removeVFs(ctx); err != nil {
		return err
	}
	return n.removeFiles()
}

func newNode(p Params) (*nodeCleanup, error) {
	db := statedb.New()
	table, err := journal.NewTable(db)
	if err != nil {
		return nil, fmt.Errorf("create the journal's table: %w", err)
	}
	n := &nodeCleanup{Params: p, journal: journal.New(journal.Params{
		Logger: p.Logger, DB: db, Table: table, Dir: p.JournalDir, Backup: p.JournalBackupDir, BootID: p.BootID,
	})}
	for _, kind := range p.Kinds {
		newManager := kind.Start(types.Node{
			Logger: p.Logger, SysfsPath: p.Sysfs, NetSysctls: p.NetSysctls, JournalDir: p.JournalDir,
			Addresses: func() ([]netip.Addr, <-chan struct{}) { return nil, nil },
			Pools:     func() []v2alpha1.CiliumNetworkDriverDevicePoolConfig { return nil },
			Prepared:  n.isJournaled,
		})
		n.managers = append(n.managers, newManager(nil))
	}
	n.host = executor.NewHost(executor.HostParams{
		Mover:        links.New(p.Logger, links.Config{Sysfs: p.Sysfs, NetSysctls: p.NetSysctls, Renames: n.journal}),
		RebindReason: p.RebindReason, Owners: p.Owners,
	})
	return n, nil
}

func (n *nodeCleanup) isJournaled(name string) bool {
	return slices.ContainsFunc(n.journal.Entries(), func(e *journal.Entry) bool { return e.Name == name })
}

func (n *nodeCleanup) removeVFs(ctx context.Context) (err error) {
	for _, manager := range n.managers {
		if remover, ok := manager.(vfRemover); ok {
			for _, pf := range n.RemoveVFs {
				err = errors.Join(err, remover.RemoveVFs(ctx, pf))
			}
		}
	}
	return err
}
