// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

// pfConfig is what one entry of the configuration asks of a PF. A zero number leaves the PF as it is.
type pfConfig struct {
	vfCount, mtu int
	resize       bool
	waitForDrain bool
	// bySelector is true for an entry of pfSelectors that names no PF.
	bySelector bool
	// acceptsMore is true if a PF with more VFs than vfCount needs no change.
	acceptsMore bool
	// wishedCount and wishedMTU are true for the settings that come from wishes.
	wishedCount, wishedMTU bool
}

// target is an entry of the configuration with one PF that it applies to.
type target struct {
	// entry is the entry's path, such as sriov.ifaces[0].
	entry string
	want  pfConfig
	// addr is the PF's PCI address. name and index identify its interface, and are zero if it has none.
	addr, name string
	index      int
	// unusable is set if the entry has no PF that the agent can configure.
	unusable finding
}

// String names the PF in messages.
func (t target) String() string { return "PF " + cmp.Or(t.name, t.addr) }

// failed returns a finding about one of the entry's fields.
func (t target) failed(field, format string, args ...any) finding {
	return finding{v2alpha1.PFFailed, field, t.String() + ": " + fmt.Sprintf(format, args...)}
}

// withFix adds an instruction to the finding's message.
func (f finding) withFix(fix string) finding {
	f.message = problem.Sprintf("%s", f.message).Fix("%s", fix)
	return f
}

// in returns a finding that is not a failure.
func (t target) in(state v2alpha1.PFState, format string, args ...any) finding {
	return finding{state: state, message: t.String() + ": " + fmt.Sprintf(format, args...)}
}

// targets resolves the configuration to the node's PFs. It reads nothing that blocks while a PF's driver is busy.
func (p *provisioner) targets() []target {
	targets := p.writtenTargets()
	for _, pf := range p.config.Wished {
		t := target{entry: wishes.PFEntry, name: pf.IfName}
		if err := p.findByName(&t); err != nil {
			t.unusable = t.failed("ifName", "%v %s", err, device.Candidates(p.sysfs.pfNames()))
		}
		i := slices.IndexFunc(targets, func(other target) bool {
			return t.unusable == finding{} && other.unusable == finding{} && other.addr == t.addr
		})
		if i < 0 {
			i = len(targets)
			targets = append(targets, t)
		}
		targets[i].want.fill(pf)
	}
	return targets
}

// fill sets from a wish what is still unset.
func (c *pfConfig) fill(wish v2alpha1.SRIOVDeviceConfig) {
	if c.vfCount == 0 && wish.VfCount > 0 {
		c.vfCount = int(wish.VfCount)
		c.wishedCount = true
		c.waitForDrain = true
		c.resize = wish.Resize == v2alpha1.ResizeWhenFree
		c.acceptsMore = wish.Resize == ""
	}
	if c.mtu == 0 && wish.MTU > 0 {
		c.mtu = int(wish.MTU)
		c.wishedMTU = true
		c.waitForDrain = true
	}
}

// pathOf returns the path of one of the entry's fields, or of the entry itself if the field is empty.
func (t target) pathOf(field string) string {
	entry := t.entry
	if (t.want.wishedMTU && field == "mtu") || (t.want.wishedCount && (field == "vfCount" || field == "resize")) {
		entry = wishes.PFEntry
	}
	return strings.TrimSuffix(entry+"."+field, ".")
}

// writtenTargets returns the targets of ifaces and pfSelectors.
func (p *provisioner) writtenTargets() []target {
	var targets []target
	entryOf := map[string]string{} // keyed by PCI address
	for i, iface := range p.config.Ifaces {
		t := target{entry: fmt.Sprintf("sriov.ifaces[%d]", i), name: iface.IfName, want: pfConfig{
			vfCount: int(iface.VfCount), mtu: int(iface.MTU), resize: iface.Resize == v2alpha1.ResizeWhenFree,
			waitForDrain: iface.WaitForDrain,
		}}
		switch err := p.findByName(&t); {
		case err != nil:
			t.unusable = t.failed("ifName", "%v %s", err, device.Candidates(p.sysfs.pfNames()))
		case entryOf[t.addr] != "":
			t.unusable = t.failed("ifName", "%s already configures this PF (%s)", entryOf[t.addr], t.addr).
				withFix("remove one entry")
		default:
			entryOf[t.addr] = t.entry
		}
		targets = append(targets, t)
	}
	if len(p.config.PFSelectors) == 0 {
		return targets
	}
	pfs, err := p.sysfs.networkPFs()
	for i, selector := range p.config.PFSelectors {
		t := target{entry: fmt.Sprintf("sriov.pfSelectors[%d]", i), want: pfConfig{
			vfCount: int(selector.VfCount), mtu: int(selector.MTU), resize: selector.Resize == v2alpha1.ResizeWhenFree,
			waitForDrain: selector.WaitForDrain, bySelector: len(selector.IfNames) == 0,
		}}
		before := len(targets)
		for _, pf := range pfs {
			if entryOf[pf.Address] == "" && pf.SelectedBy(selector) && p.isAmong(pf.Address, selector.IfNames) {
				entryOf[pf.Address] = t.entry
				targets = append(targets, p.selectedTarget(t, pf.Address))
			}
		}
		if len(targets) > before {
			continue
		}
		t.unusable = finding{state: v2alpha1.PFSkipped, message: describeNoMatch(pfs, entryOf)}
		if err != nil {
			t.unusable = finding{state: v2alpha1.PFFailed, message: err.Error()}
		}
		targets = append(targets, t)
	}
	return targets
}

// isAmong reports whether the PF at the address has one of the names, or whether there are no names.
func (p *provisioner) isAmong(addr string, names []string) bool {
	return len(names) == 0 || slices.ContainsFunc(names, func(name string) bool {
		t := target{name: name}
		return p.findByName(&t) == nil && t.addr == addr
	})
}

// findByName completes a target whose name is a PF's interface name or alternative name.
func (p *provisioner) findByName(t *target) error {
	if err := nic.ValidateAltName(t.name); err != nil {
		return err
	}
	dir := filepath.Join(p.sysfs.root, "class/net", t.name)
	_, err := os.Stat(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return p.findByAltName(t)
	}
	if err == nil {
		_, err = os.Stat(filepath.Join(dir, "device/sriov_totalvfs"))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return errors.New("the interface is not an SR-IOV physical function (it has no device/sriov_totalvfs)")
	}
	if err != nil {
		return err
	}
	function, err := os.Readlink(filepath.Join(dir, "device"))
	if err != nil {
		return err
	}
	t.addr = filepath.Base(function)
	t.index, err = nicsysfs.Number(filepath.Join(dir, "ifindex"))
	return err
}

// findByAltName asks the kernel, because sysfs has no alternative names.
func (p *provisioner) findByAltName(t *target) error {
	pfs, err := p.sysfs.networkPFs()
	if err != nil {
		return err
	}
	for _, pf := range pfs {
		dev, _ := p.sysfs.netdev(pf.Address)
		if dev == nil {
			continue
		}
		if l, err := p.kernel.Link(dev.index); err == nil && slices.Contains(l.AltNames, t.name) {
			t.addr = pf.Address
			t.name = dev.name
			t.index = dev.index
			return nil
		}
	}
	return errors.New("the node has no interface of this name")
}

// selectedTarget completes a selector's target with the PF at the address.
func (p *provisioner) selectedTarget(t target, addr string) target {
	t.addr = addr
	switch pf, err := p.sysfs.physFn(addr); {
	case err != nil:
		t.unusable = t.failed("", "%v", err)
	case !pf.reachable():
		t.unusable = t.in(v2alpha1.PFSkipped, "it has no interface in the host's network namespace")
	default:
		t.name = pf.ifName
		t.index = pf.ifIndex
	}
	return t
}

// describeNoMatch lists the node's PFs with the values that a selector compares.
func describeNoMatch(pfs []device.PCI, entryOf map[string]string) string {
	if len(pfs) == 0 {
		return problem.Sprintf("the node has no PF").Fix("check that SR-IOV is turned on in the firmware; for ConnectX, that is SRIOV_EN and NUM_OF_VFS in mstconfig")
	}
	described := make([]string, len(pfs))
	for i, pf := range pfs {
		described[i] = fmt.Sprintf("%s (vendor %s, device %s, driver %q)", pf.Address, pf.Vendor, pf.DeviceID, pf.Driver)
		if entry := entryOf[pf.Address]; entry != "" {
			described[i] += ", which " + entry + " configures"
		}
	}
	return "the selector applies to no PF; the node has " + strings.Join(described, "; ")
}

// networkPFs lists the Ethernet and InfiniBand controllers that can have VFs.
func (s sysfs) networkPFs() ([]device.PCI, error) {
	addrs, err := nic.PCIAddrs(s.root)
	var pfs []device.PCI
	for _, addr := range addrs {
		if !s.has(addr, "sriov_totalvfs") {
			continue
		}
		if class, _ := nicsysfs.Attribute(s.path(addr, "class")); isNetworkClass(class) {
			pfs = append(pfs, s.identify(addr))
		}
	}
	return pfs, err
}

// pfNames returns the interface names of the PFs that it can read.
func (s sysfs) pfNames() (names []string) {
	pfs, _ := s.networkPFs()
	for _, pf := range pfs {
		if dev, _ := s.netdev(pf.Address); dev != nil {
			names = append(names, dev.name)
		}
	}
	return names
}

// identify reads what a selector compares. A value is empty if it cannot be read, and then matches nothing.
func (s sysfs) identify(addr string) device.PCI {
	pci := device.PCI{Address: addr}
	pci.Vendor, _ = nicsysfs.Attribute(s.path(addr, "vendor"))
	pci.DeviceID, _ = nicsysfs.Attribute(s.path(addr, "device"))
	pci.Driver, _ = s.linkBase(addr, "driver")
	return pci
}

func isNetworkClass(class string) bool {
	return strings.HasPrefix(class, nicdriver.ClassEthernet) || strings.HasPrefix(class, nicdriver.ClassInfiniBand)
}

// countVFs counts the VFs that a PF has at this moment. Unlike a read of sriov_numvfs, it does not block while the
// kernel creates or removes VFs (sriov_numvfs_show).
func (s sysfs) countVFs(addr string) int {
	entries, _ := os.ReadDir(s.path(addr))
	count := 0
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "virtfn") {
			count++
		}
	}
	return count
}
