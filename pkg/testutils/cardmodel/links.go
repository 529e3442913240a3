// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cardmodel

import (
	"cmp"
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Link is a network interface.
type Link struct {
	Index int
	// Parent is the PCI address of the interface's device.
	Parent    string
	Namespace string
	Name, MAC string
	MTU       int
	Up        bool

	of       *function
	portName string
}

// ipoibPrefixLen is the length of the text of an IPoIB address before its GUID.
const ipoibPrefixLen = 12 * len("00:")

func (n *Node) addLink(f *function, name, mac, portName string) *Link {
	n.serial++
	l := &Link{Index: n.serial, Parent: f.addr, Name: name, MAC: mac, MTU: 1500, of: f, portName: portName}
	n.links[l.Index] = l
	n.show(l)
	return l
}

// addOwnLink creates the interface of a function whose driver has just been bound. The driver takes the address from
// the VF table, or a random one.
func (n *Node) addOwnLink(f *function) {
	if n.Card.NoIPoIB {
		return
	}
	name := fmt.Sprint(PFName, "v", f.id)
	mac := cmp.Or(f.entry.MAC, n.randomMAC())
	if f == n.pf {
		name = PFName
	}
	if n.Card.InfiniBand { // the address starts with a queue pair number, which is new each time
		mac = fmt.Sprintf("00:00:%02x:%02x:fe:80:00:00:00:00:00:00:02:00:00:00:00:00:00:%02x",
			n.serial>>8, n.serial&0xff, f.id+2)
	}
	f.link = n.addLink(f, name, mac, "")
}

func (n *Node) removeOwnLink(f *function) {
	if f.link == nil {
		return
	}
	n.setUp(f.link, false)
	n.hide(f.link)
	n.remove(f.path("net"))
	delete(n.links, f.link.Index)
	f.link = nil
	f.lacksFilter = false
}

// show adds an interface to sysfs if it is in the host's namespace, and hide removes it.
func (n *Node) show(l *Link) {
	if l.Namespace != "" {
		return
	}
	dir := l.of.path("net", l.Name)
	n.write(dir+"/ifindex", l.Index)
	n.write(dir+"/mtu", l.MTU)
	n.write(dir+"/address", l.MAC)
	if l.portName != "" {
		n.write(dir+"/phys_port_name", l.portName)
	}
	n.symlink(l.of.path(), dir+"/device")
	n.symlink(dir, "class/net/"+l.Name)
}

func (n *Node) hide(l *Link) {
	if l.Namespace == "" {
		n.remove(l.of.path("net", l.Name))
		n.remove("class/net/" + l.Name)
	}
}

// Link returns the interface with the given index, in any namespace, and whether it has a carrier.
func (n *Node) Link(index int) (_ Link, carrier bool, _ error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.links[index]
	if l == nil {
		return Link{}, false, unix.ENODEV
	}
	return *l, l.Up && (l != n.pf.link || !n.noCable), nil
}

// LinkOf returns the interface of a VF, in any namespace. The index is 0 if the VF has none.
func (n *Node) LinkOf(vf int) (l Link) {
	n.locked(func() {
		if link := n.vfs[vf].link; link != nil {
			l = *link
		}
	})
	return l
}

// SetLink gives the interface with want's index the namespace, MAC address, MTU, name and state of want. Like
// do_setlink, it applies them in that order and stops at the first error.
func (n *Node) SetLink(want Link) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.links[want.Index]
	if l == nil {
		return unix.ENODEV
	}
	if l.Namespace != want.Namespace || l.MAC != want.MAC || l.MTU != want.MTU || l.Name != want.Name {
		n.hide(l)
		defer n.show(l)
	}
	if l.Namespace != want.Namespace {
		n.setUp(l, false)
		l.Namespace = want.Namespace
	}
	if l.MAC != want.MAC {
		if n.Card.InfiniBand && l.MAC[:ipoibPrefixLen] != want.MAC[:ipoibPrefixLen] {
			return unix.EINVAL // ipoib_check_lladdr
		}
		if err := n.chooseMAC(l.of, want.MAC); err != nil {
			return err
		}
		l.MAC = want.MAC
	}
	l.MTU = want.MTU
	l.Name = want.Name
	if want.Up && !l.Up && time.Now().Before(l.of.busyUntil) {
		return unix.EBUSY
	}
	n.setUp(l, want.Up)
	return nil
}

func (n *Node) setUp(l *Link, up bool) {
	if entry := &l.of.entry; l.Up != up && l == l.of.link && n.Card.MirrorsMAC && !entry.Pinned {
		if up {
			entry.MAC = l.MAC
		} else if n.Card.ForgetsMAC {
			entry.MAC = ""
		}
	}
	if l.Up && !up {
		l.of.lacksFilter = false
	}
	l.Up = up
}

// chooseMAC handles a VF's request to use an address.
func (n *Node) chooseMAC(f *function, mac string) error {
	switch {
	case !n.Card.MirrorsMAC:
	case f.entry.Pinned && !f.entry.Trust && f.entry.MAC != mac:
		return unix.EACCES
	default:
		f.entry.MAC = mac
		f.lacksFilter = false
	}
	return nil
}

// ChooseMAC is the request of a userspace driver to use another address.
func (n *Node) ChooseMAC(vf int, mac string) error {
	return n.withVF(VFAddr(vf), func(f *function) error { return n.chooseMAC(f, mac) })
}

// SetRepresentorUp sets the state of a VF's representor.
func (n *Node) SetRepresentorUp(vf int, up bool) { n.locked(func() { n.vfs[vf].representor.Up = up }) }

// PullCable removes the PF's carrier.
func (n *Node) PullCable() { n.locked(func() { n.noCable = true }) }

// SetBond makes the PF a port of bond0, and sets whether the bond has a carrier.
func (n *Node) SetBond(carrier bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.bond == nil {
		const dir = "devices/virtual/net/bond0"
		n.serial++
		n.bond = &Link{Index: n.serial, Name: "bond0"}
		n.links[n.bond.Index] = n.bond
		n.write(dir+"/ifindex", n.bond.Index)
		n.mkdir(dir + "/bonding")
		n.symlink(dir, n.pf.path("net", PFName, "master"))
	}
	n.bond.Up = carrier
}
