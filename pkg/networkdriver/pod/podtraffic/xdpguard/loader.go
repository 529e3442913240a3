// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package xdpguard

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/btf"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"
)

// loader keeps the program loaded while it is detached, because a load reads the kernel's BTF. That costs more than
// the rest of a pod's start, and a node whose pods come and go would pay it each time.
type loader struct {
	load   func() (*ebpf.Collection, error)
	link   func(*ebpf.Program) (link.Link, error)
	loaded *ebpf.Collection
}

func newLoader() *loader {
	return &loader{load: loadForHook, link: func(p *ebpf.Program) (link.Link, error) {
		return link.AttachTracing(link.TracingOptions{Program: p})
	}}
}

// attach attaches the program, whose map is as the last user has left it.
func (l *loader) attach() (_ *program, err error) {
	if l.loaded != nil {
		if p, err := l.attachLoaded(); err == nil {
			return p, nil
		}
		l.close() // The kernel refuses a second link until the former one has gone.
	}
	l.loaded, err = l.load()
	if err != nil {
		return nil, err
	}
	return l.attachLoaded()
}

func (l *loader) attachLoaded() (*program, error) {
	namespaces, err := l.loaded.Maps[mapName].Clone()
	if err != nil {
		return nil, err
	}
	attached, err := l.link(l.loaded.Programs[programName])
	if err != nil {
		return nil, errors.Join(fmt.Errorf("attach to %s: %w", hook, err), namespaces.Close())
	}
	return &program{link: attached, namespaces: namespaces}, nil
}

func (l *loader) close() {
	if l.loaded != nil {
		l.loaded.Close()
	}
	l.loaded = nil
}

// loadForHook loads the program with an empty map. Nothing refers to the kernel's BTF afterwards.
func loadForHook() (*ebpf.Collection, error) {
	cache := btf.NewCache()
	kernel, err := cache.Kernel()
	if err != nil {
		return nil, fmt.Errorf("read the kernel's BTF: %w", err)
	}
	layout, err := layoutOf(kernel)
	if err != nil {
		return nil, err
	}
	return loadWithMap(&ebpf.ProgramSpec{
		Name: programName, Type: ebpf.Tracing, AttachType: ebpf.AttachModifyReturn, AttachTo: hook,
		Instructions: layout.instructions(),
		// The kernel lets only programs with a license that is compatible with its own read its structures.
		License: "Dual BSD/GPL",
	}, cache)
}

func loadWithMap(spec *ebpf.ProgramSpec, cache *btf.Cache) (*ebpf.Collection, error) {
	loaded, err := ebpf.NewCollectionWithOptions(&ebpf.CollectionSpec{
		Maps: map[string]*ebpf.MapSpec{mapName: {
			Name: mapName, Type: ebpf.Hash, KeySize: 8, ValueSize: uint32(binary.Size(listing{})),
			MaxEntries: maxNamespaces, Flags: unix.BPF_F_NO_PREALLOC,
		}},
		Programs: map[string]*ebpf.ProgramSpec{programName: spec},
	}, ebpf.CollectionOptions{Cache: cache})
	if errors.Is(err, unix.EPERM) { // The library blames RLIMIT_MEMLOCK, which no supported kernel applies to BPF.
		return nil, fmt.Errorf("the kernel's security policy refuses it: %w", unix.EPERM)
	}
	return loaded, err
}
