// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/nic/driverbind"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// representorPort matches the phys_port_name of a representor. Representors belong to the PF's PCI device, like the
// PF's own interface (Documentation/networking/switchdev.rst).
var representorPort = regexp.MustCompile(`pf\d+((vf|sf)\d+)?$`)

var (
	// errGone is returned for a PCI device that is no longer there.
	errGone = errors.New("the PCI device is gone")
	// errNotVF is returned for a PCI device that is not a virtual function.
	errNotVF = errors.New("the PCI device is not an SR-IOV virtual function")
)

// sysfs reads PCI network devices from sysfs. root is /sys, or the mount point of the host's sysfs.
type sysfs struct {
	root string
	// write writes an attribute.
	write func(path, value string) error
}

func (s sysfs) bus() driverbind.Bus { return driverbind.Bus{Name: "pci", Root: s.root, Write: s.write} }

// netdev is a network interface of a PCI device.
type netdev struct {
	name  string
	index int
	mtu   int
	mac   string
}

// virtFn is a virtual function.
type virtFn struct {
	addr             string
	class            string
	vendor, deviceID string
	// driver is empty when none is bound.
	driver string
	// netdev is nil when the VF has no interface in the host's namespace.
	netdev *netdev
	pf     *physFn
	id     int
}

func (v *virtFn) name() string { return device.PCIName(v.addr) }

func (s sysfs) path(addr string, elem ...string) string {
	return filepath.Join(append([]string{s.root, "bus/pci/devices", addr}, elem...)...)
}

// virtFn reads a virtual function. It caches physical functions in pfs, so that a scan reads each PF once.
func (s sysfs) virtFn(addr string, pfs map[string]*physFn) (*virtFn, error) {
	return s.virtFnWithIDHint(addr, 0, pfs)
}

// virtFnOf reads the current state of a device's virtual function.
func (s sysfs) virtFnOf(d *VFDevice) (*virtFn, error) {
	return s.virtFnWithIDHint(d.Addr, d.VFID, map[string]*physFn{})
}

// virtFnWithIDHint is like [sysfs.virtFn], but is faster if likelyID is the VF's index.
func (s sysfs) virtFnWithIDHint(addr string, likelyID int, pfs map[string]*physFn) (*virtFn, error) {
	v, err := s.readVirtFn(addr, likelyID, pfs)
	if err != nil {
		// The error may only mean that the device was removed while it was read.
		if _, statErr := os.Stat(s.path(addr)); errors.Is(statErr, fs.ErrNotExist) {
			return nil, errGone
		}
		return nil, err
	}
	return v, nil
}

// checkSysfsMounted is for a PCI device that seems to be gone. It returns an error if the real cause is that the agent
// lacks a mount of sysfs or of its devices directory.
func (s sysfs) checkSysfsMounted(addr string) error {
	if _, err := os.Stat(s.path("")); err != nil {
		return fmt.Errorf("look for the PCI device: %w", err)
	}
	// If Lstat finds the device's link and Stat does not, the link dangles: the devices directory is not mounted.
	if _, err := os.Lstat(s.path(addr)); err == nil {
		if _, err := os.Stat(s.path(addr)); err != nil {
			return fmt.Errorf("read the PCI device: %w", err)
		}
	}
	return nil
}

func (s sysfs) readVirtFn(addr string, likelyID int, pfs map[string]*physFn) (*virtFn, error) {
	pfAddr, err := s.linkBase(addr, "physfn")
	if err != nil {
		return nil, err
	}
	if pfAddr == "" {
		return nil, errNotVF
	}
	v := &virtFn{addr: addr}
	for file, value := range map[string]*string{"class": &v.class, "vendor": &v.vendor, "device": &v.deviceID} {
		*value, err = nicsysfs.Attribute(s.path(addr, file))
		if err != nil {
			return nil, err
		}
	}
	v.driver, err = s.linkBase(addr, "driver")
	if err != nil {
		return nil, err
	}
	v.netdev, err = s.netdev(addr)
	if err != nil {
		return nil, err
	}
	pf, known := pfs[pfAddr]
	if !known {
		pf, err = s.physFn(pfAddr)
		if err != nil {
			return nil, fmt.Errorf("read its physical function: %w", err)
		}
		pfs[pfAddr] = pf
	}
	v.pf = pf
	v.id, err = s.vfID(pf, addr, likelyID)
	if err != nil {
		return nil, err
	}
	return v, nil
}

// vfID returns the index of a VF. It tries the likely index first, to avoid reading the symbolic links of up to
// hundreds of other VFs.
func (s sysfs) vfID(pf *physFn, addr string, likely int) (_ int, err error) {
	if pf.vfIDs == nil {
		if vf, _ := s.linkBase(pf.addr, "virtfn"+strconv.Itoa(likely)); vf == addr {
			return likely, nil
		}
		pf.vfIDs, err = s.vfIDs(pf.addr)
		if err != nil {
			return 0, fmt.Errorf("read its physical function: %w", err)
		}
	}
	id, known := pf.vfIDs[addr]
	if !known {
		return 0, fmt.Errorf("physical function %s has no virtfn link to it", pf.addr)
	}
	return id, nil
}

// vfIDs reads the indexes of all VFs of a physical function.
func (s sysfs) vfIDs(addr string) (map[string]int, error) {
	ids := map[string]int{}
	entries, err := os.ReadDir(s.path(addr))
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		number, ok := strings.CutPrefix(e.Name(), "virtfn")
		if !ok {
			continue
		}
		id, err := strconv.Atoi(number)
		if err != nil {
			continue
		}
		vf, err := s.linkBase(addr, e.Name())
		if err != nil {
			return nil, err
		}
		ids[vf] = id
	}
	return ids, nil
}

// vfAddresses computes the PCI addresses of a PF's first VFs, as pci_iov_virtfn_devfn does. It returns nil if they are
// unknown, or if the PF cannot have that many.
func (s sysfs) vfAddresses(pf string, count int) (addresses []string) {
	var domain, bus, slot, function int
	_, err := fmt.Sscanf(pf, "%x:%x:%x.%x", &domain, &bus, &slot, &function)
	offset, offsetErr := nicsysfs.Number(s.path(pf, "sriov_offset"))
	stride, strideErr := nicsysfs.Number(s.path(pf, "sriov_stride"))
	limit, limitErr := nicsysfs.Number(s.path(pf, "sriov_totalvfs"))
	if errors.Join(err, offsetErr, strideErr, limitErr) != nil || count > limit {
		return nil
	}
	for id := range count {
		// A PCI routing ID has 8 bits for the bus, 5 for the slot and 3 for the function.
		routingID := bus<<8 + slot<<3 + function + offset + id*stride
		addresses = append(addresses,
			fmt.Sprintf("%04x:%02x:%02x.%x", domain, routingID>>8, routingID>>3&31, routingID&7))
	}
	return addresses
}

// incarnation distinguishes a PCI device from a later one at the same address. It is the inode number of the device's
// sysfs directory, which does not change with the driver or the interface's namespace.
func (s sysfs) incarnation(addr string) (string, error) {
	var st unix.Stat_t
	if err := unix.Stat(s.path(addr), &st); err != nil {
		return "", fmt.Errorf("inspect PCI device %s: %w", addr, err)
	}
	return strconv.FormatUint(st.Ino, 10), nil
}

// netdevAttempts limits the retries when an interface is renamed while it is read.
const netdevAttempts = 5

// netdev reads the interface of a PCI device, or returns nil if it has none in the host network namespace. If there are
// several, it returns the one with the lowest dev_port.
func (s sysfs) netdev(addr string) (*netdev, error) {
	dev, _, err := s.interfaces(addr)
	return dev, err
}

// interfaces is like [sysfs.netdev], and also returns the names of a PF's VF representors, by VF index.
func (s sysfs) interfaces(addr string) (dev *netdev, representors map[int]string, err error) {
	for range netdevAttempts {
		var names []string
		names, representors, err = s.netdevNames(addr)
		if err != nil || len(names) == 0 {
			return nil, representors, err
		}
		// ErrNotExist means that the interface was just renamed, moved or deleted.
		dev, err = s.readFirstPort(addr, names)
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return dev, representors, err
}

// netdevNames lists a PCI device's own interfaces, and the representors of its VFs.
func (s sysfs) netdevNames(addr string) (own []string, representors map[int]string, err error) {
	entries, err := os.ReadDir(s.path(addr, "net"))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil, nil
	case err != nil:
		return nil, nil, err
	case len(entries) == 1:
		return []string{entries[0].Name()}, nil, nil
	}
	representors = map[int]string{}
	for _, e := range entries {
		port, _ := nicsysfs.Attribute(s.path(addr, "net", e.Name(), "phys_port_name")) // fails if the driver has no port names
		if id, ok := representedVF(port); ok {
			representors[id] = e.Name()
		} else if !representorPort.MatchString(port) {
			own = append(own, e.Name())
		}
	}
	return own, representors, nil
}

// readFirstPort reads the interface with the lowest dev_port. It fails on a tie, because the choice must be the same
// every time.
func (s sysfs) readFirstPort(addr string, names []string) (*netdev, error) {
	first := names[0]
	if len(names) == 1 {
		return s.readNetdev(addr, first)
	}
	lowest := -1
	for _, name := range names {
		port, err := nicsysfs.Number(s.path(addr, "net", name, "dev_port"))
		switch {
		case err != nil:
			return nil, err
		case port == lowest:
			return nil, fmt.Errorf("the interfaces %s and %s are ambiguous, because both are for port %d (dev_port)", first, name, port)
		case lowest < 0 || port < lowest:
			first = name
			lowest = port
		}
	}
	return s.readNetdev(addr, first)
}

func (s sysfs) readNetdev(addr, name string) (*netdev, error) {
	dev := &netdev{name: name}
	var err error
	dev.mac, err = nicsysfs.Attribute(s.path(addr, "net", name, "address"))
	if err != nil {
		return nil, err
	}
	dev.mtu, err = nicsysfs.Number(s.path(addr, "net", name, "mtu"))
	if err != nil {
		return nil, err
	}
	dev.index, err = nicsysfs.Number(s.path(addr, "net", name, "ifindex"))
	if err != nil {
		return nil, err
	}
	return dev, nil
}

// boundTo returns the PCI devices that are bound to a driver. It returns nil if they cannot be read, for example
// because the driver is not loaded.
func (s sysfs) boundTo(driver string) map[string]bool {
	entries, err := os.ReadDir(filepath.Join(s.root, "bus/pci/drivers", driver))
	if err != nil {
		return nil
	}
	addrs := make(map[string]bool, len(entries))
	for _, e := range entries {
		addrs[e.Name()] = true
	}
	return addrs
}

// linkBase returns the base name of the target of a PCI device's symbolic link, or "" if the link does not exist.
func (s sysfs) linkBase(addr, name string) (string, error) {
	return nicsysfs.Target(s.path(addr, name))
}
