// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cardmodel

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	zeroGUID = "0000:0000:0000:0000"
	// clearedGUID is what node_guid_gen_from_mac derives from a cleared MAC address, for every VF alike.
	clearedGUID = "0000:00ff:fe00:0000"
)

type rdmaDevice struct {
	name, namespace, guid string
	// verbs is the number of the device file, as in uverbs3.
	verbs int
}

// freeVerbsNumber returns the lowest number that no device has (ib_uverbs_add_one). An open file reserves none.
func (n *Node) freeVerbsNumber() int {
	for number := 0; ; number++ {
		if !slices.ContainsFunc(append([]*function{n.pf}, n.vfs...), func(f *function) bool {
			return f != nil && f.rdma != nil && f.rdma.verbs == number
		}) {
			return number
		}
	}
}

// freeRDMAName returns the name of a new RDMA device. The kernel takes the lowest free number (alloc_name). Since Linux
// 7.3, only the devices on the host count.
func (n *Node) freeRDMAName() string {
	for number := 0; ; number++ {
		name := fmt.Sprint(n.Card.RDMAPrefix, number)
		if !slices.ContainsFunc(append([]*function{n.pf}, n.vfs...), func(f *function) bool {
			return f != nil && f.rdma != nil && f.rdma.name == name && (f.rdma.namespace == "" || !n.Card.RDMANamesPerNamespace)
		}) {
			return name
		}
	}
}

func (n *Node) addRDMA(f *function) {
	if n.Card.RDMAPrefix == "" {
		return
	}
	f.rdma = &rdmaDevice{
		name: n.freeRDMAName(), verbs: n.freeVerbsNumber(), guid: fmt.Sprintf("0200:0000:0000:%04x", f.id+2),
	}
	if n.Card.GUIDFromMAC && f != n.pf && f.entry.MAC == "" {
		f.rdma.guid = zeroGUID
		if f.macWasSet {
			f.rdma.guid = clearedGUID
		}
	}
	if n.Card.NoGUIDs && f != n.pf {
		f.rdma.guid = formatGUID(f.entry.GUID)
	}
	n.showRDMA(f)
	n.nameRDMA(f)
}

func (n *Node) showRDMA(f *function) {
	n.write(f.path("infiniband_verbs", fmt.Sprint("uverbs", f.rdma.verbs), "ibdev"), f.rdma.name)
	n.write(f.path("infiniband", f.rdma.name, "node_guid"), f.rdma.guid)
	n.write(f.path("infiniband", f.rdma.name, "ports/1/state"), "4: ACTIVE")
}

func (n *Node) removeRDMA(f *function) {
	n.remove(f.path("infiniband"))
	n.remove(f.path("infiniband_verbs"))
	f.rdma = nil
}

// FindRDMA returns the index of the VF whose RDMA device has the name in the namespace.
func (n *Node) FindRDMA(name, namespace string) (vf int, found bool) {
	n.locked(func() {
		if f := n.findRDMA(name, namespace); f != nil {
			vf = f.id
			found = true
		}
	})
	return vf, found
}

// RenameRDMA renames an RDMA device on the host.
func (n *Node) RenameRDMA(name, to string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.findRDMA(name, "")
	if f == nil {
		return unix.ENODEV
	}
	n.renameRDMA(f, to)
	return nil
}

func (n *Node) renameRDMA(f *function, to string) {
	n.remove(f.path("infiniband", f.rdma.name))
	f.rdma.name = to
	n.showRDMA(f)
}

func (n *Node) findRDMA(name, namespace string) *function {
	for _, f := range n.vfs {
		if f.rdma != nil && f.rdma.name == name && f.rdma.namespace == namespace {
			return f
		}
	}
	return nil
}

// MoveRDMA moves an RDMA device between namespaces. An IPoIB interface is recreated on the host, wherever it was.
func (n *Node) MoveRDMA(name, from, to string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.findRDMA(name, from)
	if f == nil {
		return unix.ENODEV
	}
	if n.findRDMA(name, to) != nil {
		return unix.EEXIST
	}
	n.remove(f.path("infiniband", name))
	f.rdma.namespace = to
	if to == "" {
		n.showRDMA(f)
		n.nameRDMA(f)
	}
	if n.Card.InfiniBand {
		n.removeOwnLink(f)
		n.addOwnLink(f)
	}
	return nil
}

// CheckRDMACM returns why a program in the namespace cannot connect through the VF with rdma_cm.
func (n *Node) CheckRDMACM(vf int, namespace string) error {
	return n.withVF(VFAddr(vf), func(f *function) error {
		switch {
		case f.rdma == nil || f.rdma.namespace != namespace:
			return fmt.Errorf("VF %d has no RDMA device in namespace %q", vf, namespace)
		case f.rdma.guid == zeroGUID || f.rdma.guid == clearedGUID:
			return fmt.Errorf("RDMA device %s has no node GUID of its own", f.rdma.name)
		}
		return nil
	})
}
