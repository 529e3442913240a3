// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package vlanfilter

// The last program stays loaded after its last user. To load it costs as much as the rest of a Prepare, and a node
// whose pods come and go would pay that each time.

import (
	"crypto/sha256"
	"errors"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/features"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

// place identifies a filter. A program serves only one, because its maps belong to it.
type place struct {
	name   string
	netns  netnamespace.ID
	parent int
}

func (f Filter) place() place { return place{f.Name, f.NS.ID, f.Index} }

// takeLoaded returns nil unless the last program was loaded for the place.
func (k *Kernel) takeLoaded(p place) *attached {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.loadedFor != p {
		return nil
	}
	a := k.loaded
	k.loaded = nil
	return a
}

// keepLoaded lets go of the former program, which the kernel keeps for as long as it is attached.
func (k *Kernel) keepLoaded(p place, a *attached) {
	k.mu.Lock()
	former := k.loaded
	k.loaded = a
	k.loadedFor = p
	k.mu.Unlock()
	if former != nil {
		former.close()
	}
}

func (f Filter) load() (*attached, error) {
	layout, err := f.Kernel.readLayout()
	if err != nil {
		return nil, err
	}
	a := &attached{}
	a.users, err = ebpf.NewMap(&ebpf.MapSpec{
		Name: f.Name, Type: ebpf.Hash, KeySize: sha256.Size, ValueSize: 1, MaxEntries: maxUsers,
		Flags: unix.BPF_F_NO_PREALLOC,
	})
	if err == nil {
		a.drops, err = ebpf.NewMap(&ebpf.MapSpec{Name: "drops", Type: ebpf.Array, KeySize: 4, ValueSize: 8, MaxEntries: 1})
	}
	if err != nil {
		a.close()
		return nil, err
	}
	a.program, err = ebpf.NewProgram(&ebpf.ProgramSpec{
		Name: f.Name, Type: ebpf.SchedCLS, Instructions: layout.program(f.Name, a.users.FD(), a.drops.FD()),
		License: "Dual BSD/GPL", // The kernel lets no other program read its memory.
	})
	if err != nil {
		a.close()
		if errors.Is(features.HaveProgramHelper(ebpf.SchedCLS, asm.FnProbeReadKernel), ebpf.ErrNotSupported) {
			return nil, ErrLockdown
		}
		return nil, err
	}
	return a, nil
}

// reset empties the maps. They have users if someone else has detached the program.
func (a *attached) reset() error {
	for {
		var user User
		err := a.users.NextKey(nil, &user)
		if errors.Is(err, ebpf.ErrKeyNotExist) {
			return a.drops.Put(uint32(0), uint64(0))
		}
		if err == nil {
			err = a.users.Delete(user)
		}
		if err != nil {
			return err
		}
	}
}
