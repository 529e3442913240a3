// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cardmodel

import (
	"cmp"
	"fmt"
	"strings"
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
	// master is the index of the switch that the interface is a port of, or 0.
	master int
	// tuning is nil for an interface without ethtool settings.
	tuning  *tuning
	upSince time.Time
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
	f.link.tuning = n.newTuning(f)
	n.nameLink(f.link)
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

func (n *Node) byName(namespace, name string) *Link {
	for _, l := range n.links {
		if l.Namespace == namespace && l.Name == name {
			return l
		}
	}
	return nil
}

// isKeptDown reports whether the PF or the representor gives a VF no link.
func (f *function) isKeptDown() bool {
	if f.representor != nil {
		return !f.representor.Up
	}
	return f.entry.LinkState == linkDisable
}

func (n *Node) hasCarrier(l *Link) bool {
	switch {
	case !l.Up:
		return false
	case l == n.pf.link:
		return !n.noCable
	case l.of == nil || l != l.of.link: // a bond or a representor
		return true
	case n.Card.Defect == NoCarrier, l.of.isKeptDown():
		return false
	}
	return min(time.Since(l.upSince), time.Since(l.of.busyUntil)) >= n.Card.CarrierTime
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

// SetLink gives the interface with want's index the namespace, MAC address, MTU, name and state of want.
func (n *Node) SetLink(want Link) error {
	return n.withRTNL(func() error {
		l := n.links[want.Index]
		if l == nil {
			return unix.ENODEV
		}
		ch := linkChange{namespace: &want.Namespace, mtu: want.MTU, name: want.Name, up: &want.Up}
		if want.MAC != l.MAC {
			ch.mac = want.MAC
		}
		return n.change(l, ch)
	})
}

// linkChange is a request to change an interface. A zero field changes nothing.
type linkChange struct {
	namespace *string
	mac       string
	mtu       int
	// name may be a pattern with %d.
	name string
	up   *bool
}

// change applies the fields in order and stops at the first error, as do_setlink does.
func (n *Node) change(l *Link, ch linkChange) error {
	if ch.namespace != nil && *ch.namespace != l.Namespace {
		n.setUp(l, false)
		n.update(l, func() { l.Namespace = *ch.namespace })
	}
	if ch.mac != "" {
		if err := n.changeMAC(l, ch.mac); err != nil {
			return err
		}
	}
	if ch.mtu != 0 && ch.mtu != l.MTU {
		n.update(l, func() { l.MTU = ch.mtu })
	}
	if ch.name != "" && ch.name != l.Name {
		if err := n.rename(l, ch.name); err != nil {
			return err
		}
	}
	if ch.up == nil {
		return nil
	}
	if *ch.up && !l.Up && time.Now().Before(l.of.busyUntil) {
		return unix.EBUSY
	}
	n.setUp(l, *ch.up)
	return nil
}

// update changes what sysfs shows of an interface.
func (n *Node) update(l *Link, change func()) {
	n.hide(l)
	change()
	n.show(l)
}

func (n *Node) rename(l *Link, pattern string) error {
	name := pattern
	if strings.Contains(pattern, "%d") {
		for number := 0; name == pattern || n.byName(l.Namespace, name) != nil; number++ {
			name = fmt.Sprintf(pattern, number)
		}
	}
	if n.byName(l.Namespace, name) != nil {
		return unix.EEXIST
	}
	n.update(l, func() { l.Name = name })
	return nil
}

// mailboxTime is how long a PF takes to answer its VF.
const mailboxTime = 5 * time.Millisecond

func (n *Node) changeMAC(l *Link, mac string) error {
	apply := func() error {
		if n.links[l.Index] != l {
			return unix.ENODEV
		}
		if err := n.chooseMAC(l.of, mac); err != nil {
			return err
		}
		n.update(l, func() { l.MAC = mac })
		return nil
	}
	switch {
	case n.Card.InfiniBand && l.MAC[:ipoibPrefixLen] != mac[:ipoibPrefixLen]:
		return unix.EINVAL // ipoib_check_lladdr
	case n.Card.MACStall == 0:
		return apply()
	}
	n.stall(n.Card.MACStall)
	n.later(max(time.Until(l.of.busyUntil), 0)+mailboxTime, func() { _ = apply() })
	return unix.EAGAIN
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
	if up && !l.Up {
		l.upSince = time.Now()
		if l.tuning != nil && n.Card.RSSKey == KeyPerOpen {
			l.tuning.key = n.randomKey()
		}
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

// DisconnectRepresentor removes a VF's representor from the switch.
func (n *Node) DisconnectRepresentor(vf int) { n.locked(func() { n.vfs[vf].representor.master = 0 }) }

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
