// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cardmodel

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The PF's PCI address and interface name.
const (
	PFAddr = "0000:03:00.0"
	PFName = "ens1f0"
)

const (
	vfioDriver = "vfio-pci"
	// rootPort is the sysfs directory that holds all PCI functions.
	rootPort = "devices/pci0000:00/0000:00:01.0"
	maxVFs   = 128
	// switchIndex is the interface index of the switch that has the representors as its ports.
	switchIndex = 1 << 20
)

// VFAddr returns the PCI address of a VF.
func VFAddr(vf int) string { return fmt.Sprintf("0000:03:%02x.%d", 1+vf/8, vf%8) }

// Node is a machine with one card, in exclusive RDMA mode. Network namespaces are strings, and "" is the host's. A Node
// is safe for concurrent use.
type Node struct {
	Card Card
	// Sysfs is the root of the node's sysfs tree.
	Sysfs string

	tb testing.TB

	// rtnl is the kernel's lock. It is a channel, because time does not pass in synctest while one waits for a mutex.
	rtnl chan struct{}

	mu    sync.Mutex // guards the fields below and the tree; nobody waits while holding it
	pf    *function
	vfs   []*function
	links map[int]*Link
	// serial is a counter from which interface indexes and random addresses are derived.
	serial int
	// noCable is true while the PF has no carrier. bond is the PF's bond, or nil.
	noCable bool
	bond    *Link
	// hasBooted is false while NewNode creates the devices, which udev has named long ago.
	hasBooted bool
	// keys counts the random RSS keys.
	keys     int
	stalled  time.Duration
	requests []string
}

// function is a PCI function. id is -1 for the PF.
type function struct {
	id               int
	addr             string
	driver, override string
	link             *Link
	representor      *Link
	rdma             *rdmaDevice
	entry            Entry
	macWasSet        bool
	// lacksFilter is true while the PF delivers no frames for the interface's own address.
	lacksFilter bool
	// The VF is missing from the VF table until resetUntil, and its interface is busy until busyUntil.
	resetUntil, busyUntil time.Time
}

// NewNode returns a node whose card has the given number of VFs. The PF is up, and all representors are up and
// connected to a switch.
func NewNode(tb testing.TB, card Card, vfs int) *Node {
	n := &Node{Card: card, Sysfs: tb.TempDir(), tb: tb, links: map[int]*Link{}, rtnl: make(chan struct{}, 1)}
	n.mkdir("bus/pci/drivers/" + vfioDriver)
	n.mkdir("devices/virtual/misc/rdma_cm")
	n.pf = n.addFunction(-1, PFAddr)
	n.write(n.pf.path("sriov_totalvfs"), maxVFs)
	n.write(n.pf.path("sriov_numvfs"), vfs)
	n.bind(n.pf, card.PFDriver)
	if n.pf.link != nil {
		n.pf.link.Up = true
	}
	for range vfs {
		n.addVF()
	}
	n.hasBooted = true
	return n
}

func (f *function) path(elem ...string) string {
	return filepath.Join(append([]string{rootPort, f.addr}, elem...)...)
}

func (n *Node) addFunction(id int, addr string) *function {
	f := &function{id: id, addr: addr}
	class := "0x020000"
	if n.Card.InfiniBand {
		class = "0x020700"
	}
	n.write(f.path("class"), class)
	n.write(f.path("vendor"), n.Card.Vendor)
	n.write(f.path("device"), n.Card.VFDeviceID)
	n.write(f.path("driver_override"), "(null)")
	n.symlink(fmt.Sprint("kernel/iommu_groups/", 1001+id), f.path("iommu_group"))
	n.symlink(f.path(), "bus/pci/devices/"+addr)
	return f
}

func (n *Node) addVF() {
	id := len(n.vfs)
	f := n.addFunction(id, VFAddr(id))
	n.vfs = append(n.vfs, f)
	n.symlink(n.pf.path(), f.path("physfn"))
	n.symlink(f.path(), n.pf.path(fmt.Sprint("virtfn", id)))
	f.entry.SpoofCheck = n.Card.InitialSpoofCheck
	if n.Card.InitialMAC {
		f.entry.MAC = n.randomMAC()
		f.entry.Pinned = true
	}
	if n.Card.NoGUIDs {
		f.entry.LinkState = linkDisable
	}
	if n.Card.Switchdev {
		f.entry.LinkState = linkDisable
		f.representor = n.addLink(n.pf, fmt.Sprint("rep", id), n.randomMAC(), fmt.Sprint("pf0vf", id))
		f.representor.Up = true
		f.representor.master = switchIndex
	}
	n.bind(f, n.Card.VFDriver)
}

func (n *Node) removeLastVF() {
	f := n.vfs[len(n.vfs)-1]
	n.vfs = n.vfs[:f.id]
	if f.driver != "" {
		n.unbind(f)
	}
	if f.representor != nil {
		n.hide(f.representor)
		delete(n.links, f.representor.Index)
	}
	n.remove(n.pf.path(fmt.Sprint("virtfn", f.id)))
	n.remove("bus/pci/devices/" + f.addr)
	n.remove(f.path())
}

func (n *Node) bind(f *function, driver string) {
	f.driver = driver
	n.symlink(f.path(), filepath.Join("bus/pci/drivers", driver, f.addr))
	n.symlink("bus/pci/drivers/"+driver, f.path("driver"))
	if driver != vfioDriver {
		n.addRDMA(f)
		n.addOwnLink(f)
	}
}

func (n *Node) unbind(f *function) {
	n.removeOwnLink(f)
	n.removeRDMA(f)
	n.remove(f.path("driver"))
	n.remove(filepath.Join("bus/pci/drivers", f.driver, f.addr))
	f.driver = ""
	f.resetUntil = time.Now().Add(n.Card.ResetTime)
}

// WriteAttribute writes to a file in sysfs: driver_override, a driver's bind or unbind, or sriov_numvfs.
func (n *Node) WriteAttribute(path, value string) error {
	file, dir := filepath.Base(path), filepath.Base(filepath.Dir(path))
	value = strings.TrimSpace(value)
	switch file {
	case "sriov_numvfs":
		return n.setVFCount(value)
	case "driver_override":
		return n.withVF(dir, func(f *function) error {
			f.override = value
			if value == "" {
				value = "(null)"
			}
			n.write(f.path(file), value)
			return nil
		})
	case "unbind":
		time.Sleep(n.Card.BindTime)
		return n.withVF(value, func(f *function) error {
			if f.driver == "" {
				return unix.ENODEV
			}
			n.record("vf", f.id, "unbind")
			n.unbind(f)
			return nil
		})
	case "bind":
		if dir != vfioDriver {
			time.Sleep(n.Card.BindTime)
		}
		return n.withVF(value, func(f *function) error {
			switch {
			case f.driver != "":
				return unix.EBUSY
			case f.override != dir && (f.override != "" || dir != n.Card.VFDriver):
				return unix.ENODEV
			}
			n.record("vf", f.id, "bind", dir)
			n.bind(f, dir)
			return nil
		})
	}
	return unix.EACCES
}

// setVFCount adds or removes the VFs one after another. Like sriov_numvfs_store, it refuses to change a nonzero number
// to another.
func (n *Node) setVFCount(value string) error {
	count, err := strconv.Atoi(value)
	have := 0
	n.locked(func() { have = len(n.vfs) })
	switch {
	case err != nil:
		return unix.EINVAL
	case count == have:
		return nil
	case count != 0 && have != 0:
		return unix.EBUSY
	}
	for range have {
		time.Sleep(n.Card.BindTime)
		n.locked(n.removeLastVF)
	}
	for range count {
		time.Sleep(n.Card.CreateTime)
		n.locked(n.addVF)
	}
	n.locked(func() { n.write(n.pf.path("sriov_numvfs"), count) })
	return nil
}

func (n *Node) locked(do func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	do()
}

func (n *Node) withVF(addr string, do func(*function) error) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, f := range n.vfs {
		if f.addr == addr {
			return do(f)
		}
	}
	return unix.ENODEV
}

func (n *Node) randomMAC() string {
	n.serial++
	return fmt.Sprintf("02:00:00:00:%02x:%02x", n.serial>>8, n.serial&0xff)
}

func (n *Node) check(err error) {
	if err != nil {
		n.tb.Errorf("update the model's sysfs: %v", err)
	}
}

func (n *Node) mkdir(dir string) { n.check(os.MkdirAll(filepath.Join(n.Sysfs, dir), 0o755)) }

func (n *Node) remove(path string) { n.check(os.RemoveAll(filepath.Join(n.Sysfs, path))) }

func (n *Node) write(path string, value any) {
	n.mkdir(filepath.Dir(path))
	n.check(os.WriteFile(filepath.Join(n.Sysfs, path), fmt.Appendln(nil, value), 0o644))
}

// symlink creates a relative link. Both paths start at the root of the tree.
func (n *Node) symlink(target, path string) {
	n.mkdir(filepath.Dir(path))
	n.check(os.Symlink(strings.Repeat("../", strings.Count(path, "/"))+target, filepath.Join(n.Sysfs, path)))
}
