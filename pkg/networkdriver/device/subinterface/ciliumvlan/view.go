// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ciliumvlan

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
)

// hostInterface exists from Cilium's first start until the node reboots.
const hostInterface = "cilium_host"

// vlanOnLink is a VLAN of the interface with that index.
type vlanOnLink struct{ index, vlan int }

// Kernel reads the node's interfaces.
type Kernel interface {
	List() ([]netlink.Link, error)
	// HasProgram reports whether the interface has Cilium's program on its ingress.
	HasProgram(index int) (bool, error)
}

// View is the node at one moment. It reads only what a question needs, so a node without Cilium pays little. It is not
// safe for concurrent use.
type View struct {
	detector *Detector
	kernel   Kernel
	err      error

	programs map[int]bool
	// seen is set by vlans.
	seen     map[int]time.Time
	links    func() []netlink.Link
	vlans    func() map[vlanOnLink]netlink.Link
	settings func() *settings
	// firstStart is the index of hostInterface, or 0. An interface with a lower index is older than Cilium.
	firstStart func() int
	// counted is the number of VLAN interfaces that Cilium would put into its list.
	counted func() int
}

// View returns a view that reads from the kernel.
func (d *Detector) View(k Kernel) *View {
	v := &View{detector: d, kernel: k, programs: map[int]bool{}}
	v.links = sync.OnceValue(func() []netlink.Link {
		links, err := k.List()
		if v.err == nil {
			v.err = err
		}
		return links
	})
	v.vlans = sync.OnceValue(v.findVLANs)
	v.settings = sync.OnceValue(d.settings)
	v.counted = sync.OnceValue(v.count)
	v.firstStart = sync.OnceValue(func() int {
		if i := slices.IndexFunc(v.links(), func(l netlink.Link) bool { return l.Attrs().Name == hostInterface }); i >= 0 {
			return v.links()[i].Attrs().Index
		}
		return 0
	})
	return v
}

// Err returns the first failure of the kernel. The view's answers are incomplete after it.
func (v *View) Err() error { return v.err }

func (v *View) hasProgram(l netlink.Link) bool {
	has, isKnown := v.programs[l.Attrs().Index]
	if !isKnown && v.detector != nil {
		var err error
		has, err = v.kernel.HasProgram(l.Attrs().Index)
		if err != nil && v.err == nil {
			v.err = fmt.Errorf("list the BPF programs on %s: %w", l.Attrs().Name, err)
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
	v.seen = v.detector.noteVLANs(vlans)
	return vlans
}

// isOlderThanRun reports whether one of the view's VLAN interfaces is known to have existed at Cilium's last start.
func (v *View) isOlderThanRun(l netlink.Link) bool {
	return l.Attrs().Index < v.firstStart() || v.seen[l.Attrs().Index].Before(v.settings().run.ModTime())
}

func namesOf(l netlink.Link) []string { return append([]string{l.Attrs().Name}, l.Attrs().AltNames...) }

// isDevice reports whether the interface is one of Cilium's devices, or its settings name it as one.
func (v *View) isDevice(l netlink.Link) bool {
	return l != nil && (v.hasProgram(l) || v.settings().selects(namesOf(l)...))
}

// count includes 802.1ad interfaces, as Cilium does.
func (v *View) count() (n int) {
	for _, l := range v.links() {
		vlan, ok := l.(*netlink.Vlan)
		if ok && v.isDevice(v.byIndex(vlan.ParentIndex)) && (v.isDevice(l) || v.settings().bypasses(vlan.VlanId)) {
			n++
		}
	}
	return n
}
