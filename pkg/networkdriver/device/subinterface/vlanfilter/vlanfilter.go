// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package vlanfilter keeps the subinterfaces of a parent from receiving tagged frames.
//
// Linux gives a tagged frame to the parent's VLAN interface, and if there is none, to the subinterfaces. A packet
// socket in a pod gets it before any hook of the pod. A BPF program on the parent's ingress therefore drops the frames
// of each VLAN that has no interface. The program asks the kernel's own table for each frame, so it is right about an
// interface in any namespace, and from the moment of its creation.
//
// The program is attached with tcx and without a BPF link, so it outlives the agent without a BPF file system. Its first
// map lists its users, and it is removed with the last one. Its second map counts its drops. [Parents] finds the filters
// that an earlier agent has left.
package vlanfilter

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

// maxUsers is far more than the subinterfaces that a parent may have.
const maxUsers = 4096

// ErrLockdown means that the kernel withholds the helper with which the program reads the table of VLAN interfaces.
var ErrLockdown = errors.New("the kernel lets no BPF program read its memory, as with lockdown=confidentiality")

// Filter is the filter of one parent. The caller serializes the changes to it.
type Filter struct {
	Kernel *Kernel
	// Name is the program's name, of at most 15 characters. Filters with different names are independent.
	Name string
	// NS and Index identify the parent.
	NS    *netnamespace.Namespace
	Index int
}

// User is a subinterface that needs the filter. It is a key of the program's map, which later agents read.
type User [sha256.Size]byte

// UserOf returns the user for the device with the name.
func UserOf(device string) User { return sha256.Sum256([]byte(device)) }

// Join adds a user, and attaches the program for the first one.
func (f Filter) Join(user User) error {
	return f.with(func(a *attached) error {
		if a != nil {
			return a.users.Put(user, true)
		}
		return f.attach(user)
	})
}

// Leave removes the users, and the program if it has no other.
func (f Filter) Leave(users ...User) error {
	return f.ifAttached(func(a *attached) error {
		for _, user := range users {
			if err := a.users.Delete(user); err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
				return err
			}
		}
		if err := a.users.NextKey(nil, &User{}); !errors.Is(err, ebpf.ErrKeyNotExist) {
			return err
		}
		return link.RawDetachProgram(link.RawDetachProgramOptions{
			Target: f.Index, Program: a.program, Attach: ebpf.AttachTCXIngress,
		})
	})
}

// Users returns the users of the filter, or nil if the parent has no filter. An agent that was killed in [Filter.Leave]
// may have left a filter whose set is empty.
func (f Filter) Users() (users sets.Set[User], _ error) {
	err := f.ifAttached(func(a *attached) error {
		var (
			user  User
			isSet bool
		)
		users = sets.New[User]()
		entries := a.users.Iterate()
		for entries.Next(&user, &isSet) {
			users.Insert(user)
		}
		return entries.Err()
	})
	return users, err
}

// Has reports whether the program is attached for the user.
func (f Filter) Has(user User) (has bool, _ error) {
	err := f.ifAttached(func(a *attached) error {
		if err := a.users.Lookup(user, &has); !errors.Is(err, ebpf.ErrKeyNotExist) {
			return err
		}
		return nil
	})
	return has, err
}

// Drops returns how many frames the program has dropped since it was attached.
func (f Filter) Drops() (frames uint64, _ error) {
	err := f.ifAttached(func(a *attached) error {
		if a.drops == nil {
			return nil
		}
		return a.drops.Lookup(uint32(0), &frames)
	})
	return frames, err
}

// attach puts the program first, because Cilium's program ends the list for each frame that it passes.
func (f Filter) attach(user User) error {
	a := f.Kernel.takeLoaded(f.place())
	if a == nil {
		var err error
		a, err = f.load()
		if err != nil {
			return err
		}
	}
	defer f.Kernel.keepLoaded(f.place(), a)
	if err := errors.Join(a.reset(), a.users.Put(user, true)); err != nil {
		return err
	}
	err := link.RawAttachProgram(link.RawAttachProgramOptions{
		Target: f.Index, Program: a.program, Attach: ebpf.AttachTCXIngress, Anchor: link.Head(),
	})
	if err != nil {
		return fmt.Errorf("attach a program with tcx: %w", err)
	}
	return nil
}

// attached is a filter in the kernel.
type attached struct {
	program *ebpf.Program
	users   *ebpf.Map
	// drops is nil in a filter that release 0.12.0 has attached.
	drops *ebpf.Map
}

func (a *attached) close() {
	a.program.Close()
	a.users.Close()
	a.drops.Close()
}

// ifAttached is [Filter.with], but does nothing for a parent without a filter.
func (f Filter) ifAttached(use func(*attached) error) error {
	return f.with(func(a *attached) error {
		if a == nil {
			return nil
		}
		return use(a)
	})
}

// with calls use in the parent's namespace, with the filter's program, or with nil if the parent has none.
func (f Filter) with(use func(*attached) error) error {
	return f.NS.Do(func() error {
		found, err := link.QueryPrograms(link.QueryOptions{Target: f.Index, Attach: ebpf.AttachTCXIngress})
		// The interface is gone, or this kernel or process cannot have attached a filter.
		if isAny(err, unix.ENODEV, link.ErrNotSupported, errors.ErrUnsupported, unix.EINVAL, fs.ErrPermission) {
			return use(nil)
		} else if err != nil {
			return err
		}
		for _, p := range found.Programs {
			a, err := f.open(p.ID)
			if err != nil && !isAny(err, fs.ErrNotExist, fs.ErrPermission) { // Those are others' programs.
				return err
			}
			if a != nil {
				defer a.close()
				return use(a)
			}
		}
		return use(nil)
	})
}

// open returns nil for a program that is not the filter's.
func (f Filter) open(id ebpf.ProgramID) (*attached, error) {
	program, err := ebpf.NewProgramFromID(id)
	if err != nil {
		return nil, err
	}
	info, err := program.Info()
	if err != nil {
		return nil, errors.Join(err, program.Close())
	}
	maps, _ := info.MapIDs()
	if info.Name != f.Name || len(maps) == 0 {
		return nil, program.Close()
	}
	// The kernel lists the maps in the order in which the program first names them.
	a := &attached{program: program}
	a.users, err = ebpf.NewMapFromID(maps[0])
	if err == nil && len(maps) > 1 {
		a.drops, err = ebpf.NewMapFromID(maps[1])
	}
	if err != nil {
		a.close()
		return nil, err
	}
	return a, nil
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
