// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// vfRepresentorPort matches the phys_port_name of the representor of a local VF. The VFs of another host, as on a DPU,
// have a controller prefix such as c1.
var vfRepresentorPort = regexp.MustCompile(`^pf\d+vf(\d+)$`)

// physFn is a physical function.
type physFn struct {
	addr, driver string
	// These describe the PF's interface. They are zero if it has none in the host network namespace.
	ifName       string
	ifIndex, mtu int
	mac          string
	// infiniBand is true for an InfiniBand port. rdmaOnly is true if neither that port nor its VFs have interfaces,
	// because the module ib_ipoib is not loaded.
	infiniBand, rdmaOnly bool
	// representors holds the interface names of the VFs' representors, by VF index.
	representors map[int]string
	// speed returns the link speed in Mbit/s, or 0 if unknown. It reads on first use, because the PF's driver may have
	// to ask the firmware.
	speed func() int
	// identity returns what a pool's filter compares. It reads on first use.
	identity func() device.PCI
	// vfIDs maps the PCI address of each VF to its index. It is filled on first use.
	vfIDs map[string]int
	// topologies caches the topology of the PF's VFs, by the content of their numa_node file.
	topologies map[string]topology
}

// reachable reports whether the agent can manage the PF's VFs.
func (pf *physFn) reachable() bool { return pf.ifName != "" || pf.rdmaOnly }

// switchdev reports whether the PF's embedded switch is in switchdev mode. Only that mode has representors.
func (pf *physFn) switchdev() bool { return len(pf.representors) > 0 }

// physFn reads a physical function.
func (s sysfs) physFn(addr string) (*physFn, error) {
	pf := &physFn{addr: addr, topologies: map[string]topology{}}
	dev, representors, err := s.interfaces(addr)
	if err != nil {
		return nil, err
	}
	pf.representors = representors
	if dev != nil {
		pf.ifName = dev.name
		pf.ifIndex = dev.index
		pf.mtu = dev.mtu
		pf.mac = dev.mac
	}
	pf.speed = sync.OnceValue(func() int {
		if pf.ifName == "" {
			return 0
		}
		return nicsysfs.Speed(s.path(addr, "net", pf.ifName))
	})
	pf.identity = sync.OnceValue(func() device.PCI { return s.identify(addr) })
	pf.driver, err = s.linkBase(addr, "driver")
	if err != nil {
		return nil, err
	}
	class, err := nicsysfs.Attribute(s.path(addr, "class"))
	if err != nil {
		return nil, err
	}
	pf.infiniBand = strings.HasPrefix(class, nicdriver.ClassInfiniBand)
	// A device has a net directory as long as it has an interface in any namespace.
	pf.rdmaOnly = pf.infiniBand && dev == nil && !s.has(addr, "net") && s.has(addr, "infiniband")
	return pf, nil
}

func (s sysfs) has(addr string, elem ...string) bool {
	_, err := os.Stat(s.path(addr, elem...))
	return err == nil
}

// representedVF returns the index of the local VF that an interface with the phys_port_name represents.
func representedVF(port string) (id int, ok bool) {
	match := vfRepresentorPort.FindStringSubmatch(port)
	if match == nil {
		return 0, false
	}
	id, err := strconv.Atoi(match[1])
	return id, err == nil
}

// bondOf returns the bond that the PF's interface is a port of, or nil.
func (s sysfs) bondOf(pf *physFn) (*netdev, error) {
	master := filepath.Join("net", pf.ifName, "master")
	if !s.has(pf.addr, master, "bonding") {
		return nil, nil
	}
	name, err := s.linkBase(pf.addr, master)
	if err != nil {
		return nil, err
	}
	index, err := nicsysfs.Number(s.path(pf.addr, master, "ifindex"))
	if err != nil {
		return nil, fmt.Errorf("read its bond %s: %w", name, err)
	}
	return &netdev{name: name, index: index}, nil
}

// rdmaAttribute reads an attribute of the PCI device's RDMA device. It returns "" if the host's network namespace has
// no such device.
func (s sysfs) rdmaAttribute(addr, name string) string {
	devices, _ := os.ReadDir(s.path(addr, "infiniband"))
	if len(devices) != 1 {
		return ""
	}
	value, _ := nicsysfs.Attribute(s.path(addr, "infiniband", devices[0].Name(), name))
	return value
}

// lacksNodeGUID reports whether the RDMA device has no node GUID of its own. The second value is what mlx5 derives from
// a cleared MAC address (node_guid_gen_from_mac).
func (s sysfs) lacksNodeGUID(addr string) bool {
	guid := s.rdmaAttribute(addr, "node_guid")
	return guid == "0000:0000:0000:0000" || guid == "0000:00ff:fe00:0000"
}
