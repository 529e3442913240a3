// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package ciliumvlan

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/vishvananda/netlink"
)

// Kernel reads the node's interfaces.
type Kernel interface {
	List() ([]netlink.Link, error)
	// HasProgram reports whether the interface has Cilium's program on its ingress.
	HasProgram(index int) (bool, error)
}

// View is the node at one moment. It reads only what a question needs, so a node without Cilium pays little. It is not
// safe for concurrent use.
type View struct {
	node   *Node
	kernel Kernel
	err    error

	programs map[int]bool
	links    func() []netlink.Link
	vlans    func() map[vlanOnLink]netlink.Link
	state    func() state
	// counted is the number of VLAN interfaces that Cilium would put into its list.
	counted func() int
}

// View returns a view that reads from the kernel.
func (n *Node) View(k Kernel) *View {
	v := &View{node: n, kernel: k, programs: map[int]bool{}}
	v.links = sync.OnceValue(func() []netlink.Link {
		links, err := k.List()
		v.err = cmp.Or(v.err, err)
		return links
	})
	v.vlans, v.state, v.counted = sync.OnceValue(v.findVLANs), sync.OnceValue(n.read), sync.OnceValue(v.count)
	return v
}

// Err returns the first failure of the kernel. The view's answers are incomplete after it.
func (v *View) Err() error { return v.err }

func (v *View) hasProgram(l netlink.Link) bool {
	has, isKnown := v.programs[l.Attrs().Index]
	if !isKnown && v.node != nil {
		var err error
		if has, err = v.kernel.HasProgram(l.Attrs().Index); err != nil {
			v.err = cmp.Or(v.err, fmt.Errorf("list the BPF programs on %s: %w", l.Attrs().Name, err))
		}
		v.programs[l.Attrs().Index] = has
	}
	return has
}

func (v *View) byIndex(index int) netlink.Link {
	if i := slices.IndexFunc(v.links(), func(l netlink.Link) bool { return l.Attrs().Index == index }); i >= 0 {
		return v.links()[i]
	}
	return nil
}

func (v *View) findVLANs() map[vlanOnLink]netlink.Link {
	vlans := map[vlanOnLink]netlink.Link{}
	for _, l := range v.links() {
		if vlan, ok := l.(*netlink.Vlan); ok && vlan.NetNsID < 0 && vlan.VlanProtocol != netlink.VLAN_PROTOCOL_8021AD {
			vlans[vlanOnLink{vlan.ParentIndex, vlan.VlanId}] = l
		}
	}
	return vlans
}

func namesOf(l netlink.Link) []string { return append([]string{l.Attrs().Name}, l.Attrs().AltNames...) }

// isDevice reports whether the interface is one of Cilium's devices, or will be one in a moment.
func (v *View) isDevice(l netlink.Link) bool {
	return l != nil && (v.hasProgram(l) || v.wouldSelect(namesOf(l)...))
}

func (v *View) wouldSelect(names ...string) bool {
	devices := v.state().devices
	return devices != nil && devices.selects(names...)
}

// count follows Cilium's function vlanFilterMacros, which also counts 802.1ad interfaces.
func (v *View) count() (n int) {
	for _, l := range v.links() {
		vlan, ok := l.(*netlink.Vlan)
		if ok && v.isDevice(v.byIndex(vlan.ParentIndex)) && (v.isDevice(l) || v.state().bypasses(vlan.VlanId)) {
			n++
		}
	}
	return n
}
