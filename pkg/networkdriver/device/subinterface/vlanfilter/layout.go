// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package vlanfilter

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/cilium/ebpf/btf"

	"github.com/cilium/networkdriver/pkg/kernel/btfmember"
)

// The kernel's table of a device's VLAN interfaces is an array of pointers to parts, by protocol and by the high bits
// of the VLAN ID. Each part is an array of pointers to interfaces (struct vlan_group in net/8021q/vlan.h).
const (
	pointerSize = 8
	protocols   = 2
	parts       = 8
	partLen     = 512
)

// layout holds the offsets in bytes of the members that the program reads.
type layout struct {
	// skbDev is in sk_buff, and the others are in net_device.
	skbDev, uppers, privFlags, rxHandler int32
	// adjacentList and adjacentDev are in netdev_adjacent.
	adjacentList, adjacentDev int32
	// hasVLANs is false for a kernel that is built without VLAN interfaces.
	hasVLANs bool
	// vlanInfo is in net_device, and table is in vlan_info.
	vlanInfo, table int32
}

// Kernel has what the filters know about the running kernel. The zero value is ready to use.
type Kernel struct {
	// readBTF replaces [btf.LoadKernelSpec] if it is set.
	readBTF func() (*btf.Spec, error)

	mu     sync.Mutex // guards the fields below
	isRead bool
	layout layout
	err    error
	// loaded is the program that was last attached, at loadedFor.
	loaded    *attached
	loadedFor place
}

// readLayout reads the kernel's BTF only once. It repeats a failed read, because the node may only have lacked memory.
func (k *Kernel) readLayout() (layout, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.isRead {
		return k.layout, k.err
	}
	read := btf.LoadKernelSpec
	if k.readBTF != nil {
		read = k.readBTF
	}
	spec, err := read()
	if err != nil {
		return layout{}, fmt.Errorf("read the kernel's BTF: %w", err)
	}
	k.isRead = true
	k.layout, k.err = layoutOf(spec)
	return k.layout, k.err
}

func layoutOf(spec *btf.Spec) (l layout, _ error) {
	r := reader{spec: spec}
	l.skbDev = r.offset("sk_buff.dev", pointerSize)
	l.uppers = r.offset("net_device.adj_list.upper.next", pointerSize)
	l.privFlags = r.offset("net_device.priv_flags", anySize)
	l.rxHandler = r.offset("net_device.rx_handler", pointerSize)
	l.adjacentList = r.offset("netdev_adjacent.list.next", pointerSize)
	l.adjacentDev = r.offset("netdev_adjacent.dev", pointerSize)
	if r.err != nil {
		return l, r.err
	}
	if _, err := spec.AnyTypesByName("vlan_info"); errors.Is(err, btf.ErrNotFound) {
		return l, nil
	}
	l.hasVLANs = true
	l.vlanInfo = r.offset("net_device.vlan_info", pointerSize)
	l.table = r.offset("vlan_info.grp.vlan_devices_arrays", protocols*parts*pointerSize)
	return l, r.err
}

// reader keeps its first error.
type reader struct {
	spec *btf.Spec
	err  error
}

const anySize = 0

// offset returns the offset of a member, which must have the size. path starts with the name of a struct.
func (r *reader) offset(path string, size int) int32 {
	names := strings.Split(path, ".")
	candidates, _ := r.spec.AnyTypesByName(names[0])
	for _, outer := range candidates {
		member, found := btfmember.Find(outer, names[1:]...)
		if !found {
			continue
		}
		if actual, _ := btf.Sizeof(member.Type); member.Offset%8 == 0 && (size == anySize || size == actual) {
			return int32(member.Offset.Bytes())
		}
	}
	if r.err == nil {
		r.err = fmt.Errorf("the kernel's BTF does not have %s as expected", path)
	}
	return 0
}
