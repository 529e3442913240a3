// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// hardware describes the PCI devices below a parent.
type hardware struct {
	// topology holds only the PCIe root and the NUMA node. For a bond or bridge, each value is set only if all ports
	// share it.
	topology device.PCI
	// rdma is zero unless the parent shares its RDMA device.
	rdma sharedRDMA
}

// sharedRDMA is the RDMA device of a parent. It stays on the host, and a pod reaches it with the addresses of its own
// subinterface, for which the kernel adds GIDs.
type sharedRDMA struct {
	rdma.IBDevice
	PCIAddr string `json:"pciAddr"`
}

var pciAddress = regexp.MustCompile(`^[0-9a-f]{4,8}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]$`)

// hardwareOf reads what sysfs shows about the parent, or about its ports if it has any. Values that cannot be read stay
// unknown, for example for a NIC that is not a PCI device.
func (k kernel) hardwareOf(p Parent, ports []string) (found hardware) {
	if len(ports) == 0 {
		ports = []string{p.IfName}
	}
	for i, port := range ports {
		addr := k.pciAddressOf(port)
		var topology device.PCI
		topology.Root, topology.NUMANode = device.Topology(k.sysfs, addr)
		if i == 0 {
			found.topology = topology
		}
		if topology.Root != found.topology.Root {
			found.topology.Root = ""
		}
		if !ptr.Equal(topology.NUMANode, found.topology.NUMANode) {
			found.topology.NUMANode = nil
		}
		// The ports of a bond that supports RoCE have one RDMA device, which belongs to the first port.
		if p.RDMA && addr != "" && found.rdma.Name == "" {
			if d, err := rdma.Sysfs(k.sysfs).Of(addr, p.IfName); err == nil && d.Name != "" {
				found.rdma = sharedRDMA{d, addr}
			}
		}
	}
	return found
}

// pciAddressOf returns the PCI address of an interface, or "". A virtio device is a child of its PCI device.
func (k kernel) pciAddressOf(ifName string) string {
	dir, err := filepath.EvalSymlinks(filepath.Join(k.sysfs, "class/net", ifName, "device"))
	for _, name := range []string{filepath.Base(dir), filepath.Base(filepath.Dir(dir))} {
		if err == nil && pciAddress.MatchString(name) {
			return name
		}
	}
	return ""
}

// Remember implements [device.Extended]. A subinterface has no earlier state. It keeps the parent's RDMA device only if
// the claim uses it.
func (l *link) Remember(_ context.Context, cfg types.DeviceConfig) (types.Device, error) {
	if !cfg.RDMA {
		without := *l
		without.rdma = sharedRDMA{}
		if l.isPort() && cfg.MACIsDerived { // the spoof check needs this address, which Setup does not get
			without.mac = cfg.MAC
		}
		return &without, nil
	}
	if _, err := l.Exposure(cfg); err != nil {
		return nil, fmt.Errorf("rdma: %w", err)
	}
	return l, nil
}

// Exposure implements [device.Extended]. Containers get the device files of the parent's RDMA device.
func (l *link) Exposure(types.DeviceConfig) (types.Exposure, error) {
	nodes, err := rdma.Sysfs(l.kernel.sysfs).DeviceFiles(l.rdma.IBDevice, l.rdma.PCIAddr)
	return types.Exposure{Address: l.rdma.PCIAddr, Nodes: nodes}, err
}

// rdmaPort returns the parent's port of the RDMA device. Most cards have a separate device for each port, and some of
// those still number their interfaces across the card.
func (l *link) rdmaPort() int {
	text, _ := sysfs.Attribute(filepath.Join(l.kernel.sysfs, "class/net", l.parentName(), "dev_port"))
	index, _ := strconv.Atoi(text)
	ports := filepath.Join(l.kernel.sysfs, "bus/pci/devices", l.rdma.PCIAddr, "infiniband", l.rdma.Name, "ports")
	if _, err := os.Stat(filepath.Join(ports, strconv.Itoa(index+1))); err != nil {
		return 1
	}
	return index + 1
}
