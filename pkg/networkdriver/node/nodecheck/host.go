// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package nodecheck finds what would keep the driver from working on a node.
package nodecheck

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/nic/driverbind"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// minKernel is the first release that reports the PCI device of an interface (IFLA_PARENT_DEV_NAME).
const minKernel = "5.14"

// The values of [checkreport.PF.Link].
const linkUp, linkDown, linkNoCarrier = "up", "down", "no-carrier"

// representorPort matches the phys_port_name of a representor.
var representorPort = regexp.MustCompile(`pf\d`)

// Host is a node's kernel and hardware.
type Host struct {
	// Sysfs is the mount point of the host's sysfs.
	Sysfs  string
	Kernel Kernel
	// SharedRDMA is true if a pool or the agent's flag allows RDMA in shared mode.
	SharedRDMA bool
}

// Check returns the parts of the report that do not depend on the agent's state. It changes nothing.
func (h Host) Check() checkreport.Report {
	r := checkreport.Report{Kernel: h.Kernel.Release(), IOMMU: "off"}
	if v, err := version.ParseGeneric(r.Kernel); err == nil && v.LessThan(version.MustParseGeneric(minKernel)) {
		r.Add(checkreport.Error, "kernel", "the kernel does not report the PCI device of an interface: upgrade to "+minKernel+" or later")
	}
	if groups, _ := filepath.Glob(h.path("*", "iommu_group")); len(groups) > 0 {
		r.IOMMU = "on"
	}
	addrs, err := PFAddresses(h.Sysfs)
	if err != nil {
		r.Add(checkreport.Warning, "sysfs", err.Error())
	}
	for _, addr := range addrs {
		pf := h.readPF(addr)
		r.PFs = append(r.PFs, pf)
		h.checkPF(&r, pf)
	}
	h.checkSRIOV(&r)
	h.checkRDMA(&r)
	return r
}

// PFAddresses lists the PCI network functions that are not VFs.
func PFAddresses(sysfsRoot string) (addrs []string, err error) {
	h := Host{Sysfs: sysfsRoot}
	entries, err := os.ReadDir(h.path(""))
	if err != nil {
		return nil, fmt.Errorf("cannot list the PCI devices: mount the host's /sys/bus/pci and /sys/devices: %w", err)
	}
	for _, e := range entries {
		if strings.HasPrefix(h.read(e.Name(), "class"), nicdriver.ClassNetwork) && len(h.glob(e.Name(), "physfn")) == 0 {
			addrs = append(addrs, e.Name())
		}
	}
	return addrs, nil
}

func (h Host) readPF(addr string) checkreport.PF {
	// Reading sriov_numvfs would block while VFs are being created.
	pf := checkreport.PF{Address: addr, VFs: len(h.glob(addr, "virtfn*"))}
	if vendor := h.read(addr, "vendor"); vendor != "" {
		pf.ID = strings.ReplaceAll(vendor+":"+h.read(addr, "device"), "0x", "")
	}
	pf.MaxVFs, _ = strconv.Atoi(h.read(addr, "sriov_totalvfs"))
	pf.Driver, _ = h.bus().Driver(addr)
	for _, dir := range slices.Concat(h.glob(addr, "net/*"), h.glob(addr, "virtio*/net/*")) {
		if !representorPort.MatchString(attribute(dir, "phys_port_name")) {
			pf.Interface = filepath.Base(dir)
			pf.Firmware = h.Kernel.Firmware(pf.Interface)
			// The kernel refuses to report the carrier of an interface that is down.
			pf.Link = map[string]string{"1": linkUp, "0": linkNoCarrier, "": linkDown}[attribute(dir, "carrier")]
			break
		}
	}
	for _, dir := range h.glob(addr, "infiniband/*") {
		pf.Firmware = cmp.Or(pf.Firmware, attribute(dir, "fw_ver"))
	}
	switch {
	case strings.HasPrefix(h.read(addr, "class"), nicdriver.ClassInfiniBand):
		pf.Mode = "infiniband"
	case pf.MaxVFs > 0:
		pf.Mode = cmp.Or(h.Kernel.EswitchMode(addr), "legacy")
	}
	return pf
}

// checkPF reports the state of a link only if the PF has VFs, because most servers have ports that nobody uses.
func (h Host) checkPF(r *checkreport.Report, pf checkreport.PF) {
	name := cmp.Or(pf.Interface, pf.Address)
	switch {
	case pf.Driver == "":
		r.Add(checkreport.Warning, name, "no driver is bound to the card: load its kernel module, and look for errors in dmesg")
	case pf.VFs == 0:
	case pf.Link == linkDown:
		r.Add(checkreport.Warning, name, "the PF is down, so its VFs pass no frames: run ip link set "+name+" up")
	case pf.Link == linkNoCarrier:
		r.Add(checkreport.Warning, name, "the PF has no carrier: check the cable and the switch port")
	}
	if h.read(pf.Address, "sriov_drivers_autoprobe") == "0" {
		r.Add(checkreport.Warning, name, fmt.Sprintf("new VFs get no driver, and the agent does not publish such VFs: "+
			"write 1 to /sys/bus/pci/devices/%s/sriov_drivers_autoprobe", pf.Address))
	}
}

func (h Host) checkSRIOV(r *checkreport.Report) {
	if !slices.ContainsFunc(r.PFs, func(pf checkreport.PF) bool { return pf.MaxVFs > 0 }) {
		r.Add(checkreport.Warning, "SR-IOV", "no card supports VFs: if you need them, enable SR-IOV in the firmware of the host and "+
			"of the card")
	} else if r.IOMMU != "on" {
		r.Add(checkreport.Warning, "IOMMU", "claims for "+v2alpha1.DriverVFIO+" are refused without an IOMMU: enable VT-d or AMD-Vi "+
			"in the firmware, and boot Intel hosts with intel_iommu=on")
	} else if err := h.bus().CheckLoaded(v2alpha1.DriverVFIO); err != nil {
		r.Add(checkreport.Warning, "DPDK", err.Error())
	}
}

func (h Host) checkRDMA(r *checkreport.Report) {
	mode, err := h.Kernel.RDMAMode()
	r.RDMAMode = cmp.Or(mode, "not loaded")
	if err != nil {
		r.RDMAMode = "unknown"
		r.Add(checkreport.Warning, "RDMA", err.Error())
	}
	for _, pf := range r.PFs {
		d, _ := rdma.Sysfs(h.Sysfs).Of(pf.Address, "")
		if d.Name == "" {
			continue
		}
		if mode == rdma.ModeShared && !h.SharedRDMA {
			r.Add(checkreport.Warning, "RDMA", "claims for the RDMA device of a NIC or VF are refused in shared mode: "+
				"set the module option netns_mode=0 for ib_core and reboot, or set allowSharedRDMA: true in the pool")
		}
		if _, err := rdma.Sysfs(h.Sysfs).DeviceFiles(d, pf.Address); err != nil {
			r.Add(checkreport.Warning, "RDMA", err.Error())
		}
		return // The mode and the modules are the same for all devices.
	}
}

func (h Host) bus() driverbind.Bus { return driverbind.Bus{Name: "pci", Root: h.Sysfs} }

func (h Host) path(addr string, elem ...string) string {
	return filepath.Join(sysfs.DeviceDir(h.Sysfs, "pci", addr), filepath.Join(elem...))
}

func (h Host) glob(addr, pattern string) []string {
	paths, _ := filepath.Glob(h.path(addr, pattern)) // This fails only for an invalid pattern.
	return paths
}

func (h Host) read(addr, name string) string { return attribute(h.path(addr), name) }

// attribute returns "" for an attribute that is missing or unreadable.
func attribute(dir, name string) string {
	value, _ := sysfs.Attribute(filepath.Join(dir, name))
	return value
}
