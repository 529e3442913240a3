// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cardmodel

import "fmt"

// nameLink gives a VF's new interface the name that udev chooses. A late udev finds the interface by its index, and
// cannot rename one that has left the host.
func (n *Node) nameLink(l *Link) {
	if n.Card.UdevDelay == 0 || !n.hasBooted {
		return
	}
	final := l.Name
	_ = n.change(l, linkChange{name: "eth%d"})
	n.later(n.Card.UdevDelay, func() {
		if n.links[l.Index] == l && l.Namespace == "" {
			_ = n.change(l, linkChange{name: final})
		}
	})
}

// nameRDMA lets udev name an RDMA device that has just appeared on the host.
func (n *Node) nameRDMA(f *function) {
	if !n.Card.UdevNamesRDMA {
		return
	}
	device := f.rdma
	rename := func() {
		if f.rdma == device && device.namespace == "" {
			n.renameRDMA(f, fmt.Sprint("rocep3s0f", f.id+1))
		}
	}
	if n.hasBooted {
		n.later(n.Card.UdevDelay, rename)
	} else {
		rename()
	}
}
