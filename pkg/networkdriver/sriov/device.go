// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/nic/vfio"
	"github.com/cilium/networkdriver/pkg/problem"
)

// VFDevice is one SR-IOV virtual function. It is immutable. Its JSON form is stored in the claim status record.
type VFDevice struct {
	// Addr is the PCI address, which identifies the device.
	Addr string `json:"pciAddr"`
	// KernelIfaceName is the interface name on the host. It is empty for a VF without an interface.
	KernelIfaceName string `json:"kernelIfName,omitempty"`
	// MTU in bytes, 0 for a VF without an interface.
	MTU int `json:"mtu,omitempty"`
	// MAC is the hardware address in colon notation, empty for a VF without an interface.
	MAC string `json:"mac,omitempty"`
	// PFName is the interface name of the physical function.
	PFName string `json:"pfName"`
	// VFID is the VF's index on its PF.
	VFID int `json:"vfID"`
	// Vendor and DeviceID are the PCI identifiers, such as 0x8086.
	Vendor   string `json:"vendor"`
	DeviceID string `json:"deviceID"`
	// Driver is the bound kernel driver. For a prepared device, it is the driver from before Setup.
	Driver string `json:"driver"`
	// PCIeRoot is the root complex, such as pci0000:00; empty if unknown.
	PCIeRoot string `json:"pcieRoot,omitempty"`
	// IOMMUGroup is nil if the device is not behind an IOMMU.
	IOMMUGroup *int64 `json:"iommuGroup,omitempty"`
	// NUMANode is nil if the device has no NUMA affinity.
	NUMANode *int64 `json:"numaNode,omitempty"`
	// PolicyRouted is true if the interface carried a default route of a policy routing table when the VF was
	// published.
	PolicyRouted bool `json:"policyRouted,omitempty"`
	// Rates are the rates that the PF applied, if it rounded the requested ones. Otherwise, the field is nil.
	Rates *Rates `json:"rates,omitempty"`
	// HiddenVLANProtocol is true if the PF has accepted 802.1ad for the VF, but does not report it.
	HiddenVLANProtocol bool `json:"hiddenVLANProtocol,omitempty"`
	// LinkSpeed is the highest speed in Mbit/s that the PF's link has had since the agent started, or 0 if unknown. It
	// is not stored.
	LinkSpeed int `json:"-"`
	// Original is the snapshot from before Setup, or nil if the device is not prepared.
	Original *Original `json:"original,omitempty"`

	manager *Manager
	// pfMTU and pfDriver are read from the kernel and not stored.
	pfMTU    int
	pfDriver string
	// rdma is the interface's RDMA device. A hardware RDMA device is read from the kernel and not stored. The journal
	// stores the name of a software one (Soft-RoCE), because the kernel destroys that device when the interface moves
	// into a pod.
	rdma rdma.IBDevice
	// linkMoved is true if the record says that the VF had no interface at Setup, but the VF now has one outside the
	// host network namespace.
	linkMoved bool
	// infiniBand and rdmaOnly have the same meaning as in [physFn]. representor is empty unless the PF is in switchdev
	// mode. These fields are read from the kernel and not stored.
	infiniBand, rdmaOnly bool
	representor          string
	// checked is set only between Remember and Setup.
	checked hostCheck
	// facts is nil unless the VF was read from the node. A VF from the journal has no alternative names.
	facts *filterFacts
}

// Original is the state from before Setup, which Free restores.
type Original struct {
	// Link is the state of the VF's interface, or zero if it has none. Records from older agents have only names, mtu,
	// mac and up.
	Link nic.State `json:"link"`
	// PermMAC is the interface's permanent MAC address. It is set only if the VF has several interfaces.
	PermMAC string `json:"permanentMAC,omitempty"`
	// Incarnation distinguishes the VF from a later one at the same PCI address, until the node reboots. It is empty if
	// unknown.
	Incarnation string `json:"incarnation,omitempty"`
	// Rebound is true if the VF is bound to another driver while the claim has it.
	Rebound bool `json:"rebound,omitempty"`
	// Minors are the minor numbers that the VF's VFIO group device file has had during the claim. Only the journal
	// stores them.
	Minors []int `json:"-"`
	// NoOverride is true if the VF was already on vfio-pci without a driver_override, as dpdk-devbind.py leaves it.
	// Only the journal stores it.
	NoOverride bool `json:"-"`
	// LentMAC is the MAC address that the agent generated for a userspace driver, if the VF had none.
	LentMAC string `json:"lentMAC,omitempty"`
	// AssignedMAC is the MAC address that the PF assigns to the VF during the claim. The VF's driver is rebound to adopt
	// the address, and again at release, unless the address is only pinned (see [VFDevice.onlyPinsMAC]).
	AssignedMAC string `json:"assignedMAC,omitempty"`
	// ClearedMAC is true if the entry's address is cleared during the claim, and set again at release (see fixedmac.go).
	ClearedMAC bool `json:"clearedMAC,omitempty"`
	// VF is the VF's entry in the PF's VF table.
	VF VFSettings `json:"vf"`
	// TrafficClass is the result of [device.Info.ReadTrafficClass].
	TrafficClass uint8 `json:"trafficClass,omitempty"`
	// Settings are the interface's ethtool settings, or nil if unknown. Only the journal stores them.
	Settings nic.Settings `json:"-"`
	// Addresses are the addresses to restore after [VFDevice.Rebind] has recreated the interface. Only the journal
	// stores them.
	Addresses nic.Addressing `json:"-"`
	// Rights holds all VF settings of a VF that a CNI plugin attaches, because the plugin may change any of them. Only
	// the journal stores them: a forged record would otherwise grant a VF permissions permanently.
	Rights types.VFRights `json:"-"`
	// ignoresRouters is true if the interface had accept_ra 0, which a move resets. Only the journal stores it.
	ignoresRouters bool
	// staysTrusted is true if the VF has an assigned address, but keeps the trust that it was found with. Only the
	// journal stores it.
	staysTrusted bool
}

// unbinds reports whether the claim of a prepared VF unbinds its original driver.
func (d *VFDevice) unbinds() bool {
	o := d.Original
	return o.Rebound || (o.AssignedMAC != "" && o.Link.Name != "" && !d.onlyPinsMAC())
}

// before returns the VF table entry to restore after a claim with the configuration, without the MAC address.
func (o *Original) before(cfg types.DeviceConfig) VFSettings {
	was := o.VF
	was.MAC = ""
	was.Rights = was.Rights.Of(cfg.Rights())
	if cfg.AllocateOnly {
		was.Rights = o.Rights
	}
	return was
}

// Rates are a VF's transmit rates in Mbit/s. 0 means no limit.
type Rates struct {
	MinTx int `json:"minTx,omitempty"`
	MaxTx int `json:"maxTx,omitempty"`
}

var _ device.Extended = (*VFDevice)(nil)

var traits = device.Traits{
	Manager:    types.DeviceManagerTypeSRIOV,
	Noun:       "a VF",
	Parameters: device.InterfaceParameters("bond", "driver", "mac", "rdma", "vhost", "vlan"),
	Rebindable: true,
	// The parent of a VF is its PF, which a filter selects with pfNames.
	IgnoresParentIfNames: true,
}

// Info implements [device.Extended].
func (d *VFDevice) Info() device.Info {
	facts := cmp.Or(d.facts, &filterFacts{})
	return device.Info{
		Traits: traits, Name: d.name(), KernelIfName: d.KernelIfaceName, MTU: d.MTU, MAC: d.MAC, LinkSpeed: d.LinkSpeed,
		PolicyRouted: d.PolicyRouted, RDMAName: d.rdma.Name, OwnerKey: d.ownerKey(), AltNames: facts.altNames,
		PCI: device.PCI{
			Address: d.Addr, Vendor: d.Vendor, DeviceID: d.DeviceID, Driver: d.Driver,
			Root: d.PCIeRoot, NUMANode: d.NUMANode, IOMMUGroup: d.IOMMUGroup,
		},
		VF: device.VF{
			PFName: d.PFName, Index: d.VFID, Representor: d.representor, PFAltNames: facts.pfAltNames, PF: facts.pf,
			PFMTU: d.pfMTU,
		},
		LinkType:       d.linkType(),
		Limits:         devicefit.Facts{IsBoundToUserspace: !d.hasLink() && !d.rdmaOnly},
		CheckConfig:    d.checkConfig,
		ReadRDMADevice: d.currentRDMADevice, FreeWith: d.freeWith,
	}
}

// These methods of [device.Extended] follow from Info and Encode.

func (d *VFDevice) IfName() string                        { return d.name() }
func (d *VFDevice) KernelIfName() string                  { return d.KernelIfaceName }
func (d *VFDevice) Attrs() types.Attributes               { return d.Info().Attributes() }
func (d *VFDevice) Validate(cfg types.DeviceConfig) error { return d.Info().Validate(cfg) }
func (d *VFDevice) MarshalJSON() ([]byte, error)          { return d.Encode(device.ClaimStatus) }

func (d *VFDevice) Match(f *v2alpha1.CiliumNetworkDriverDeviceFilter) bool { return d.Info().Match(f) }

func (d *VFDevice) name() string { return device.PCIName(d.Addr) }

func (d *VFDevice) linkType() device.LinkType {
	if d.infiniBand {
		return device.LinkInfiniBand
	}
	return device.LinkEthernet
}

func (d *VFDevice) ownerKey() string { return nic.PCI(d.Addr).Key() }

func (d *VFDevice) currentRDMADevice() rdma.IBDevice {
	if d.rdma.Name == "" {
		return d.rdma
	}
	return device.CurrentRDMADevice(d.manager.rdma, d.Addr, d.rdma)
}

// Link is based on the interface that a prepared VF had at Setup, whatever driver is bound now. A rebind by
// someone else must not stop the interface from returning to the host.
func (d *VFDevice) Link() nic.Identity {
	if !d.hasLink() {
		return nic.Identity{}
	}
	id := nic.PCI(d.Addr)
	if d.Original != nil {
		id.PermMAC = d.Original.PermMAC
	}
	return id
}

func (d *VFDevice) hasLink() bool {
	if d.Original != nil {
		return !d.Original.Rebound && (d.Original.Link.Name != "" || d.linkMoved)
	}
	return !nic.IsUserspaceDriver(d.Driver) && !d.rdmaOnly
}

// HostState omits the MAC address if the VF was recreated, because the new VF keeps its own.
func (d *VFDevice) HostState() nic.State {
	if d.Original == nil {
		return nic.State{}
	}
	state := d.Original.Link
	state.MAC = cmp.Or(d.Original.AssignedMAC, state.MAC)
	if d.wasRecreated() {
		state.MAC = ""
	}
	state.AltNames = slices.Clone(state.AltNames)
	return state
}

// checkConfig refuses a configuration that does not fit the driver that the VF has or is going to get.
func (d *VFDevice) checkConfig(cfg types.DeviceConfig) error {
	switch {
	case d.infiniBand && cfg.VLAN() != 0:
		return problem.Errorf("vlan: %s is an InfiniBand VF, which has no VLANs", d.name()).
			Fix("remove the VLAN, or select devices whose linkType attribute is ethernet")
	case d.infiniBand && cfg.MAC != "":
		return problem.Errorf("mac: %s is an InfiniBand VF, which has no MAC address", d.name()).
			Fix("remove the parameter")
	case d.representor != "" && cfg.Rights().LinkState != "":
		return fmt.Errorf("network: %s sets vf.linkState, but %s", cfg.Network, switchdevAdvice())
	case cfg.Driver != "":
		return nil
	case cfg.Vhost && !cfg.RDMA:
		return problem.Errorf("vhost: is only for userspace drivers").
			Fix("also set the parameter driver: %s, or rdma: true", v2alpha1.DriverVFIO)
	case d.rdmaOnly:
		return device.CheckRDMAOnly(d.name(), cfg)
	case d.Original != nil && d.Original.Rebound:
		return errors.New("driver: the VF was prepared for a different driver")
	case d.hasLink():
		return nil
	case cfg.PodIfName != "":
		return problem.Errorf("podIfName: %s has no interface to name, because it is bound to the driver %s",
			d.name(), d.Driver).Fix("ask an administrator to bind the VF to its kernel driver, or to reboot the node")
	}
	return nil
}

// Merge implements [device.Extended]. All published attributes of a prepared VF stay as they were when the
// scheduler allocated it, not only those that a scan cannot see. The exception is the link speed, which belongs to the
// PF.
func (d *VFDevice) Merge(prepared types.Device) types.Device {
	p, ok := prepared.(*VFDevice)
	if !ok || p.Addr != d.Addr {
		return d
	}
	merged := *p
	merged.Original = nil
	merged.Rates = nil
	merged.HiddenVLANProtocol = false
	merged.manager = d.manager
	merged.LinkSpeed = d.LinkSpeed
	merged.pfMTU = d.pfMTU
	if d.facts != nil && p.Original != nil {
		facts := *d.facts
		facts.altNames = p.Original.Link.AltNames
		merged.facts = &facts
	}
	return &merged
}

// Exposure implements [device.Extended]. Containers get either the VF's RDMA device or its VFIO group, whichever the
// claim requests.
func (d *VFDevice) Exposure(cfg types.DeviceConfig) (e types.Exposure, err error) {
	e.Address = d.Addr
	if cfg.RDMA {
		e.Nodes, err = d.manager.rdma.DeviceFiles(cmp.Or(d.currentRDMADevice(), d.rdma), d.Addr)
	} else {
		e.Nodes = vfio.Files(*d.IOMMUGroup)
		e.IOMMUGroup = d.IOMMUGroup
	}
	if cfg.Vhost {
		e.Nodes = append(e.Nodes, vfio.VhostFiles()...)
	}
	return e, err
}
