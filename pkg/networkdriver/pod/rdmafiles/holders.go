// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package rdmafiles follows which RDMA device files the containers of a node have.
//
// A container keeps the numbers of its device files for as long as it runs. The kernel gives the lowest free number to
// each new RDMA device, so a number can come to mean another device after VFs were recreated or a module was reloaded.
// In the kernel's exclusive mode, a container cannot open a device of another network namespace. In shared mode, it
// can, so the agent reports such a number, and prepares no device that has it.
package rdmafiles

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/cilium/statedb"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/statedir"
)

const (
	suffix      = ".json"
	maxFileSize = 64 << 10
)

// holding has every RDMA device file that the containers of one sandbox may have got for one device. It is stored, so
// its fields never change.
type holding struct {
	Pod     kubetypes.UID `json:"pod"`
	Sandbox string        `json:"sandbox"`
	// Address is the PCI address of the device that the files belonged to.
	Address string   `json:"address"`
	Files   []string `json:"files"`
}

// Holders remembers the device files of each prepared device. It is safe for concurrent use.
type Holders struct {
	Logger *slog.Logger
	// Dir has one file for each device, because a restarted agent sees only the numbers that the devices have now.
	Dir         string
	DB          *statedb.DB
	Allocations statedb.Table[*tables.DRAAllocation]
	// Mode is [rdma.Mode].
	Mode func() (string, error)

	mu sync.Mutex // guards byDevice and the files
	// byDevice is nil until the files have been read.
	byDevice map[string]holding
}

// Hold records that the containers of a sandbox get these device files. Call it before they do.
func (h *Holders) Hold(row *tables.DRAAllocation, sandbox string, given types.Exposure) error {
	files := numbered(given)
	// The agent itself recreates a Soft-RoCE device with each move.
	if len(files) == 0 || device.InfoOf(row.PreparedDevice).RDMADevice().Soft {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.load()
	before := h.byDevice[row.DeviceName]
	if before.Sandbox == sandbox {
		files = slices.Concat(files, before.Files)
		slices.Sort(files)
		files = slices.Compact(files)
		if slices.Equal(files, before.Files) {
			return nil
		}
	}
	now := holding{Pod: row.PodUID, Sandbox: sandbox, Address: given.Address, Files: files}
	if err := h.store(row.DeviceName, now); err != nil {
		return fmt.Errorf("record the RDMA device files that the pod's containers get: %w", err)
	}
	h.byDevice[row.DeviceName] = now
	return nil
}

// holder is a holding whose pod still has its device.
type holder struct {
	holding
	row *tables.DRAAllocation
}

// holders returns the holdings that matter: none in exclusive mode, and none whose device was released.
func (h *Holders) holders() (all []holder, _ error) {
	h.mu.Lock()
	h.load()
	txn := h.DB.ReadTxn()
	restored, _ := h.Allocations.Initialized(txn)
	for _, name := range slices.Sorted(maps.Keys(h.byDevice)) {
		found := holder{holding: h.byDevice[name]}
		for row := range h.Allocations.List(txn, tables.AllocationsByDevice(name)) {
			if row.PodUID == found.Pod {
				found.row = row
			}
		}
		if found.row != nil {
			all = append(all, found)
		} else if restored && statedir.Remove(h.path(name)) == nil {
			delete(h.byDevice, name)
		}
	}
	h.mu.Unlock()
	if len(all) == 0 {
		return nil, nil
	}
	if mode, err := h.Mode(); err != nil {
		return nil, fmt.Errorf("read the node's RDMA mode: %w", err)
	} else if mode == rdma.ModeExclusive {
		return nil, nil
	}
	return all, nil
}

// numbered returns the sorted files that belong to one RDMA device.
func numbered(e types.Exposure) (files []string) {
	for _, file := range e.Nodes {
		if filepath.Dir(file) == "/dev/infiniband" && filepath.Base(file) != "rdma_cm" {
			files = append(files, file)
		}
	}
	slices.Sort(files)
	return files
}

func (h *Holders) path(device string) string { return filepath.Join(h.Dir, device+suffix) }

func (h *Holders) store(device string, held holding) error {
	data, err := json.Marshal(held)
	if err != nil {
		return err
	}
	if err := statedir.Make(h.Dir); err != nil {
		return err
	}
	return statedir.Write(h.path(device), data)
}

// load reads the files of a previous run once. The caller must hold h.mu.
func (h *Holders) load() {
	if h.byDevice != nil {
		return
	}
	h.byDevice = map[string]holding{}
	entries, err := os.ReadDir(h.Dir)
	if err != nil && !os.IsNotExist(err) {
		h.warnUnreadable(err)
	}
	for _, entry := range entries {
		name, isOurs := strings.CutSuffix(entry.Name(), suffix)
		if !isOurs {
			continue
		}
		var held holding
		data, err := statedir.Read(h.path(name), maxFileSize)
		if err == nil {
			err = json.Unmarshal(data, &held)
		}
		if err != nil {
			h.warnUnreadable(fmt.Errorf("%s: %w", h.path(name), err))
			continue
		}
		h.byDevice[name] = held
	}
}

func (h *Holders) warnUnreadable(err error) {
	h.Logger.Error("Cannot read which RDMA device files a running pod has; if VFs were recreated or modules were "+
		"reloaded since it started, recreate that pod", "error", err)
}
