// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +kubebuilder:object:root=true
// +kubebuilder:resource:categories={cilium},scope=Cluster,path=ciliumnetworkdrivernodeconfigs,singular=ciliumnetworkdrivernodeconfig,shortName=ndnc
// +kubebuilder:subresource:status
// +kubebuilder:storageversion
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`,description="Whether the node works with this configuration"
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`,description="Reason of the Ready condition"
// +kubebuilder:printcolumn:name="Degraded",type=string,JSONPath=`.status.conditions[?(@.type=="Degraded")].status`,description="Whether a part of the configuration could not be applied"
// +kubebuilder:printcolumn:name="Devices",type=integer,JSONPath=`.status.devices`,description="Devices advertised to the scheduler"
// +kubebuilder:printcolumn:name="Allocated",type=integer,JSONPath=`.status.allocatedDevices`,description="Devices prepared for a claim"
// +kubebuilder:printcolumn:name="Pools",type=string,JSONPath=`.status.poolUse`,priority=1,description="Free and advertised devices of each pool"
// +kubebuilder:printcolumn:name="Driver",type=string,JSONPath=`.status.driverName`,priority=1,description="DRA driver name in use"
// +kubebuilder:printcolumn:name="Message",type=string,JSONPath=`.status.conditions[?(@.type=="Degraded")].message`,priority=1,description="What could not be applied"
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:validation:XValidation:rule="!has(self.spec.pools) || self.spec.pools.all(p, size(self.metadata.name) + 1 + size(p.name) <= 253)",message="the node's name and the pool's name, joined by a slash, must be at most 253 characters",fieldPath=".spec.pools"

// CiliumNetworkDriverNodeConfig configures the network driver on the node with the same name.
type CiliumNetworkDriverNodeConfig struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec selects the devices that the node publishes.
	//
	// +required
	Spec CiliumNetworkDriverNodeConfigSpec `json:"spec"`

	// wishes are the devices that networks ask of this node, the oldest first. The operator writes them, and the agent
	// adds them to the spec.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=256
	Wishes []Wish `json:"wishes,omitempty"`

	// status is written by the node's agent.
	//
	// +optional
	Status CiliumNetworkDriverNodeConfigStatus `json:"status,omitzero"`
}

// +kubebuilder:object:root=true

// CiliumNetworkDriverNodeConfigList is a list of node configs.
type CiliumNetworkDriverNodeConfigList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`

	Items []CiliumNetworkDriverNodeConfig `json:"items"`
}

// CiliumNetworkDriverNodeConfigSpec specifies which devices a node publishes, and in which pools.
//
// +kubebuilder:validation:XValidation:rule="!has(self.pools) || self.pools.all(p, !has(p.attributes) || p.attributes.all(k, !k.startsWith(self.driverName + '/')))",message="an attribute name must not be prefixed with the driver's name",fieldPath=".pools"
type CiliumNetworkDriverNodeConfigSpec struct {
	// driverName is the DRA driver name. Changing it or a draRegistration field requires an agent restart.
	//
	// +optional
	// +kubebuilder:default="networkdriver.cilium.io"
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:XValidation:rule="self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')",message="must be a DNS subdomain: lower case letters, digits, '-' and '.', each part beginning and ending with a letter or digit"
	DriverName string `json:"driverName"`

	// draRegistrationRetryInterval is the delay between attempts to register with kubelet, in seconds.
	//
	// +optional
	// +kubebuilder:default=1
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=3600
	DraRegistrationRetryInterval int32 `json:"draRegistrationRetryInterval"`

	// draRegistrationTimeout is the timeout of one attempt, in seconds.
	//
	// +optional
	// +kubebuilder:default=5
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=3600
	DraRegistrationTimeout int32 `json:"draRegistrationTimeout"`

	// draRegistrationMaxAttempts is the number of attempts before registration is reported as failed. The agent then
	// retries less often.
	//
	// +optional
	// +kubebuilder:default=10
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=100000
	DraRegistrationMaxAttempts int32 `json:"draRegistrationMaxAttempts"`

	// deviceManagerConfigs configures the device managers. An omitted manager is disabled.
	//
	// +optional
	DeviceManagerConfigs *CiliumNetworkDriverDeviceManagerConfig `json:"deviceManagerConfigs,omitempty"`

	// pools group the published devices. A device that matches no pool is not published. If several pools match, the
	// first in name order wins.
	//
	// +optional
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=32
	// +kubebuilder:validation:XValidation:rule="self.map(p, has(p.filter) && has(p.filter.ifNames) ? size(p.filter.ifNames) : 0).sum() <= 512",message="the ifNames of all pools together may have at most 512 values"
	// +kubebuilder:validation:XValidation:rule="self.map(p, has(p.filter) && has(p.filter.ifNames) ? size(p.filter.ifNames) : 0).sum() > 512 || self.all(i, p, self.all(j, q, j <= i || !has(p.filter) || !has(p.filter.ifNames) || !has(q.filter) || !has(q.filter.ifNames) || !sets.intersects(p.filter.ifNames, q.filter.ifNames)))",message="an ifNames value names one device and may be in the filter of one pool only"
	Pools []CiliumNetworkDriverDevicePoolConfig `json:"pools,omitempty"`
}

// CiliumNetworkDriverDeviceManagerConfig configures the device managers. An omitted manager is disabled.
//
// +kubebuilder:validation:XValidation:rule="!has(self.macvlan) || !has(self.macvlan.parents) || !has(self.ipvlan) || !has(self.ipvlan.parents) || !self.macvlan.parents.exists(m, self.ipvlan.parents.exists(i, i.ifName == m.ifName))",message="an interface cannot be both a macvlan parent and an ipvlan parent"
// +kubebuilder:validation:XValidation:rule="!has(self.macvlan) || !has(self.macvlan.ifaces) || !has(self.ipvlan) || !has(self.ipvlan.parents) || !self.macvlan.ifaces.exists(m, self.ipvlan.parents.exists(i, i.ifName == m.parentIfName))",message="an interface cannot be both a macvlan parent and an ipvlan parent"
type CiliumNetworkDriverDeviceManagerConfig struct {
	// sriov configures the manager of SR-IOV virtual functions.
	//
	// +optional
	SRIOV *SRIOVDeviceManagerConfig `json:"sriov,omitempty"`

	// dummy configures the manager of dummy links.
	//
	// +optional
	Dummy *DummyDeviceManagerConfig `json:"dummy,omitempty"`

	// netdev configures the manager of physical NICs.
	//
	// +optional
	Netdev *NetdevDeviceManagerConfig `json:"netdev,omitempty"`

	// ipoib configures the manager of IPoIB child interfaces.
	//
	// +optional
	IPoIB *IPoIBDeviceManagerConfig `json:"ipoib,omitempty"`

	// macvlan configures the manager of macvlan subinterfaces.
	//
	// +optional
	Macvlan *MacvlanDeviceManagerConfig `json:"macvlan,omitempty"`

	// ipvlan configures the manager of ipvlan subinterfaces.
	//
	// +optional
	IPvlan *IPvlanDeviceManagerConfig `json:"ipvlan,omitempty"`

	// bridge configures the manager of Linux bridges.
	//
	// +optional
	Bridge *BridgeDeviceManagerConfig `json:"bridge,omitempty"`

	// HeldNames has the names of a parent's NIC under which claims hold it, by the parent's device name. An agent sets
	// it if they differ from the configured name.
	HeldNames map[string][]string `json:"-"`
}

// DummyDeviceManagerConfig configures the manager of dummy links.
type DummyDeviceManagerConfig struct {
	// enabled turns the manager on.
	//
	// +optional
	// +kubebuilder:default=false
	Enabled bool `json:"enabled"`

	// count is the number of dummy links to publish: dummy0, dummy1 and so on.
	//
	// +optional
	// +kubebuilder:default=0
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=1024
	Count int32 `json:"count"`
}

// NetdevDeviceManagerConfig configures the manager of physical NICs that the node itself does not need, such as a port
// of a card or a virtio NIC.
type NetdevDeviceManagerConfig struct {
	// enabled turns the manager on.
	//
	// +optional
	// +kubebuilder:default=false
	Enabled bool `json:"enabled"`
}

// IPvlanDeviceManagerConfig configures the manager of ipvlan subinterfaces. Each pod gets its own subinterface of a
// parent NIC, which stays on the host.
type IPvlanDeviceManagerConfig struct {
	// enabled turns the manager on.
	//
	// +optional
	// +kubebuilder:default=false
	Enabled bool `json:"enabled"`

	// parents lists the parent interfaces.
	//
	// +optional
	// +listType=map
	// +listMapKey=ifName
	// +kubebuilder:validation:MaxItems=16
	Parents []IPvlanParent `json:"parents,omitempty"`
}

// IPvlanParent is a NIC on which the agent creates ipvlan subinterfaces.
type IPvlanParent struct {
	// ifName names a physical NIC, bond, bridge or VLAN interface. It may have VFs, but must not be a VF or a port of
	// a bond or bridge. default is the NIC of the default route. The node's own NIC needs the mode L2, and a pool that
	// restricts claims and refuses NET_ADMIN.
	//
	// +required
	// +kubebuilder:validation:MaxLength=15
	// +kubebuilder:validation:XValidation:rule="self.matches('^[!-.0-9;-~]+$') && self != '.' && self != '..'",message="must be an interface name: 1 to 15 printable ASCII characters without space, '/' and ':', not '.' or '..'"
	IfName string `json:"ifName"`

	// mode is L2 to put subinterfaces on the parent's network, or L3 to route to them, without broadcast or multicast.
	// They never reach the host through the parent.
	//
	// +optional
	// +kubebuilder:default=L2
	// +kubebuilder:validation:Enum=L2;L3
	Mode string `json:"mode,omitempty"`

	// links is the maximum number of subinterfaces. The default is 32 in a config, and 110 in a network.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=256
	Links int32 `json:"links,omitempty"`

	// rdma lets claims use the parent's RDMA device. It does not isolate tenants.
	//
	// +optional
	RDMA bool `json:"rdma,omitempty"`
}

// CiliumNetworkDriverDevicePoolConfig describes one pool of devices.
//
// +kubebuilder:validation:XValidation:rule="!has(self.publish) || self.publish != 'PFs' || self.mode != 'AllocateOnly'",message="must not be PFs in the mode AllocateOnly, because Multus finds the VF in the ResourceSlice",fieldPath=".publish"
type CiliumNetworkDriverDevicePoolConfig struct {
	// name is published as the device attribute "pool". ResourceSlices use <node>/<pool>.
	//
	// +required
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:XValidation:rule="self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')",message="must be a DNS subdomain: lower case letters, digits, '-' and '.', each part beginning and ending with a letter or digit"
	PoolName string `json:"name"`

	// filter selects the pool's devices. An unset filter selects none, and an empty one selects all. Fields are ANDed;
	// the values of a field are ORed.
	//
	// +optional
	Filter *CiliumNetworkDriverDeviceFilter `json:"filter,omitempty"`

	// mode selects who moves devices into pods: the driver (Attach), or a CNI plugin called by Multus (AllocateOnly).
	// AllocateOnly claims must come from a ResourceClaimTemplate and have no parameters. A change affects only claims
	// prepared later.
	//
	// +optional
	// +kubebuilder:default=Attach
	// +kubebuilder:validation:Enum=Attach;AllocateOnly
	Mode string `json:"mode,omitempty"`

	// publish selects what the scheduler sees of the pool's VFs: one device for each VF (VFs, the default), or one
	// device for each PF, whose capacity is its VFs (PFs). With PFs, the agent chooses the VF, and one request takes at
	// most one VF of each PF. Use PFs for pods with several networks, for which the scheduler would otherwise try every
	// combination of VFs. Running pods keep their VFs after a change.
	//
	// +optional
	// +kubebuilder:validation:Enum=VFs;PFs
	Publish string `json:"publish,omitempty"`

	// unmanaged keeps NetworkManager and systemd-networkd off the pool's VFs, so that the node gets no address or route
	// from them. If it is unset, that holds only while a claim has a VF. It does not apply to a VF of the node's own
	// network, or in the mode AllocateOnly.
	//
	// +optional
	Unmanaged *bool `json:"unmanaged,omitempty"`

	// allowVFIO allows the driver vfio-pci for the pool's physical NICs. If filter.drivers names vfio-pci, the pool also
	// publishes NICs that are already bound to it. VFs do not need this field.
	//
	// +optional
	AllowVFIO bool `json:"allowVFIO,omitempty"`

	// allowSharedRDMA allows claims for the RDMA devices of the pool's VFs and physical NICs while the kernel is in its
	// default RDMA mode, shared, in which it does not keep a pod from opening another pod's device.
	//
	// +optional
	AllowSharedRDMA bool `json:"allowSharedRDMA,omitempty"`

	// claims limits the parameters that a claim may set. Any allows all. NetworkOnly allows networks, their addresses,
	// podIfName and mac. None allows none. DeviceClass parameters are not limited. In every pool, a network decides who
	// gets its VLAN and who may choose a MAC address on it.
	//
	// +optional
	// +kubebuilder:default=Any
	// +kubebuilder:validation:Enum=Any;NetworkOnly;None
	Claims string `json:"claims,omitempty"`

	// podCapabilities limits the capabilities of pods that use the pool. NetAdmin allows NET_ADMIN and NET_RAW, NetRaw
	// allows NET_RAW (which the driver assumes unless a container drops it), and None allows neither. The default is
	// NetAdmin, except where the driver cannot confine such a pod: NetRaw for AllocateOnly, subinterfaces and bridge
	// ports, and None for subinterfaces and bridge ports unless claims is Any.
	//
	// +optional
	// +kubebuilder:validation:Enum=None;NetRaw;NetAdmin
	PodCapabilities string `json:"podCapabilities,omitempty"`

	// attributes are custom string attributes of the pool's devices, such as rail or example.com/rail, for selectors
	// and matchAttribute. A name without a domain is in the driver's domain.
	//
	// +optional
	// +kubebuilder:validation:MaxProperties=8
	// +kubebuilder:validation:XValidation:rule="self.all(k, k.matches('^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z_][A-Za-z0-9_]{0,31}$') && k.indexOf('/') <= 63)",message="an attribute's name must be an identifier of at most 32 letters, digits and '_' that does not begin with a digit, with or without a DNS subdomain of at most 63 characters and '/' before it"
	// +kubebuilder:validation:XValidation:rule="self.all(k, !k.matches('^(pool|deviceManager|ifName|kernelIfName|mtu|mac|pfName|vfID|vendor|deviceID|driver|linkSpeed|iommuGroup|rdma|rdmaDevice|virtual|vlan|podMTU|(.*[.])?(kubernetes[.]io|k8s[.]io|cni[.]cncf[.]io)/.*)$'))",message="the driver's own attributes (pool, deviceManager, ifName, kernelIfName, mtu, mac, pfName, vfID, vendor, deviceID, driver, linkSpeed, iommuGroup, rdma, rdmaDevice, virtual, vlan, podMTU) and those of kubernetes.io, k8s.io and cni.cncf.io are reserved"
	Attributes map[string]PoolAttribute `json:"attributes,omitempty"`

	// faultEffect is the taint effect for unhealthy devices. NoSchedule blocks new pods. NoExecute also evicts pods if
	// the link is down or missing; a duplicate address, reduced speed or attach failure still gives NoSchedule.
	//
	// +optional
	// +kubebuilder:default=NoSchedule
	// +kubebuilder:validation:Enum=NoSchedule;NoExecute
	FaultEffect string `json:"faultEffect,omitempty"`

	// Wished is true for a pool that an agent has added for wishes. It gets only the devices that no other pool selects.
	Wished bool `json:"-"`
	// WishedDevices selects the devices that wishes ask for. An agent sets it in each pool that can serve them.
	WishedDevices []CiliumNetworkDriverDeviceFilter `json:"-"`
}

// PoolAttribute is the value of an attribute of a pool's devices.
//
// +kubebuilder:validation:MaxLength=64
type PoolAttribute string

// Pool modes select who moves a pool's devices into pods.
const (
	// ModeAttach makes the driver move the devices.
	ModeAttach = "Attach"
	// ModeAllocateOnly leaves the move to a CNI plugin.
	ModeAllocateOnly = "AllocateOnly"
)

// These values select what a pool publishes for its VFs.
const (
	// PublishVFs publishes one device for each VF.
	PublishVFs = "VFs"
	// PublishPFs publishes one device for each PF, with consumable capacity.
	PublishPFs = "PFs"
)

// These values limit the parameters that a claim may set for a pool's devices.
const (
	// ClaimsAny lets claims use every parameter.
	ClaimsAny = "Any"
	// ClaimsNetworkOnly lets claims set only network, addresses in that network, and podIfName.
	ClaimsNetworkOnly = "NetworkOnly"
	// ClaimsNone lets claims set no parameters.
	ClaimsNone = "None"
)

// These values limit the capabilities of pods that use a pool's devices.
const (
	// CapabilitiesNone allows neither NET_RAW nor NET_ADMIN.
	CapabilitiesNone = "None"
	// CapabilitiesNetRaw allows NET_RAW.
	CapabilitiesNetRaw = "NetRaw"
	// CapabilitiesNetAdmin allows NET_RAW and NET_ADMIN.
	CapabilitiesNetAdmin = "NetAdmin"
)

// Taint effects for unhealthy devices.
const (
	// FaultEffectNoSchedule prevents new pods from using the device.
	FaultEffectNoSchedule = "NoSchedule"
	// FaultEffectNoExecute also evicts the pods that use the device.
	FaultEffectNoExecute = "NoExecute"
)

// CiliumNetworkDriverDeviceFilter selects devices. A device must match at least one value of every field that is set.
type CiliumNetworkDriverDeviceFilter struct {
	// deviceManagers matches the device's manager: sr-iov for VFs, netdev for physical NICs.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=8
	// +kubebuilder:validation:items:Enum=sr-iov;dummy;netdev;macvlan;ipvlan;bridge;ipoib
	DeviceManagers []string `json:"deviceManagers,omitempty"`

	// ifNames matches the interface name on the host, or the last known one for a VF in a pod. Subinterfaces never
	// match.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=127
	// +kubebuilder:validation:items:XValidation:rule="self.matches('^[!-.0-9;-~]+$') && self != '.' && self != '..'",message="must be an interface name or alternative name: printable ASCII characters without space, '/' and ':', not '.' or '..'"
	IfNames []string `json:"ifNames,omitempty"`

	// pfNames matches the name of a VF's PF, and optionally the VF's index: ens1f0#0,2-7. Physical NICs and
	// subinterfaces never match. Dummy links ignore this field; exclude them with deviceManagers.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=255
	// +kubebuilder:validation:items:XValidation:rule="self.matches('^[!-.0-9;-~]+$') && self != '.' && self != '..'",message="must be an interface name or alternative name: printable ASCII characters without space, '/' and ':', not '.' or '..'"
	PfNames []string `json:"pfNames,omitempty"`

	// pfPciAddrs matches the PCI address of a VF's PF, with optional VF indexes as in pfNames.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=127
	// +kubebuilder:validation:items:XValidation:rule="self.matches('(?i)^(pci[@/_-])?([0-9a-f]{1,8}[:_-])?[0-9a-f]{1,2}[:_-][01]?[0-9a-f][._-][0-7](#[0-9]+(-[0-9]+)?(,[0-9]+(-[0-9]+)?)*)?$')",message="must be a PCI address with an optional list of VFs, for example 0000:03:00.0 or 03:00.0#0,2-7"
	PfPciAddrs []string `json:"pfPciAddrs,omitempty"`

	// pfDeviceIDs matches the PCI device ID of a VF's PF.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=6
	// +kubebuilder:validation:items:XValidation:rule="self.matches('(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$')",message="must be one PCI identifier of four hexadecimal digits, for example 8086 or 0x8086"
	PfDeviceIDs []string `json:"pfDeviceIDs,omitempty"`

	// parentIfNames matches the parent of a subinterface, or a bridge. VFs ignore this field. Dummy links and physical
	// NICs never match. A parent with the name default matches only that name.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=127
	// +kubebuilder:validation:items:XValidation:rule="self.matches('^[!-.0-9;-~]+$') && self != '.' && self != '..'",message="must be an interface name or alternative name: printable ASCII characters without space, '/' and ':', not '.' or '..'"
	ParentIfNames []string `json:"parentIfNames,omitempty"`

	// pciAddrs matches the PCI address of a VF or NIC. Other devices never match this field, vendorIDs, deviceIDs or
	// drivers.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=256
	// +kubebuilder:validation:items:MaxLength=20
	// +kubebuilder:validation:items:XValidation:rule="self.matches('(?i)^(pci[@/_-])?([0-9a-f]{1,8}[:_-])?[0-9a-f]{1,2}[:_-][01]?[0-9a-f][._-][0-7]$')",message="must be a PCI address, [domain:]bus:device.function in hexadecimal, for example 0000:03:00.1 or 03:00.1"
	PciAddrs []string `json:"pciAddrs,omitempty"`

	// vendorIDs matches the PCI vendor of a VF or NIC.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=6
	// +kubebuilder:validation:items:XValidation:rule="self.matches('(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$')",message="must be one PCI identifier of four hexadecimal digits, for example 8086 or 0x8086"
	VendorIDs []string `json:"vendorIDs,omitempty"`

	// deviceIDs matches the PCI device ID of a VF or NIC. A VF's ID differs from its PF's.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=6
	// +kubebuilder:validation:items:XValidation:rule="self.matches('(?i)^(0x[0-9a-f]{1,4}|[0-9a-f]{4})$')",message="must be one PCI identifier of four hexadecimal digits, for example 8086 or 0x8086"
	DeviceIDs []string `json:"deviceIDs,omitempty"`

	// drivers matches the kernel driver of a VF or NIC, such as igbvf or vfio-pci.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=64
	// +kubebuilder:validation:items:XValidation:rule="self.matches('^[A-Za-z0-9._-]+$')",message="must be the name of a kernel driver: letters, digits, '.', '_' and '-'"
	Drivers []string `json:"drivers,omitempty"`

	// policyRouted also admits VFs and physical NICs that have a default route in a table other than main and default.
	// Otherwise they count as the node's own network.
	//
	// +optional
	PolicyRouted bool `json:"policyRouted,omitempty"`
}
