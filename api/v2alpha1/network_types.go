// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// +kubebuilder:object:root=true
// +kubebuilder:resource:categories={cilium},scope=Cluster,path=ciliumnetworkdrivernetworks,singular=ciliumnetworkdrivernetwork,shortName=ndnet
// +kubebuilder:subresource:status
// +kubebuilder:storageversion
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`,description="Whether claims can join"
// +kubebuilder:printcolumn:name="VLAN",type=integer,JSONPath=`.spec.vlan`,description="VLAN of the network, 0 for untagged"
// +kubebuilder:printcolumn:name="MTU",type=integer,JSONPath=`.spec.mtu`,description="MTU of its interfaces, empty for the device's own"
// +kubebuilder:printcolumn:name="Used",type=integer,JSONPath=`.status.usedAddresses`,description="Addresses in use"
// +kubebuilder:printcolumn:name="Free",type=string,JSONPath=`.status.free`,description="Free addresses of each IP family"
// +kubebuilder:printcolumn:name="Reserved",type=integer,JSONPath=`.status.reservedAddresses`,description="Addresses reserved for pods",priority=1
// +kubebuilder:printcolumn:name="Claims",type=integer,JSONPath=`.status.claims`,description="Claims that have an address"
// +kubebuilder:printcolumn:name="Message",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].message`,description="Why claims cannot join",priority=1
// +kubebuilder:printcolumn:name="Pools",type=string,JSONPath=`.spec.pools`,description="Pools whose devices can join",priority=1
// +kubebuilder:printcolumn:name="Serving",type=integer,JSONPath=`.status.servingNodes`,description="Nodes on which it works"
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:validation:XValidation:rule="self.metadata.name.size() <= 63 && !self.metadata.name.contains('.')",message="the name of a network must have at most 63 characters and no dot",fieldPath=".metadata"
// +kubebuilder:validation:XValidation:rule="!has(self.spec.deviceClass) || has(self.spec.deviceClass.podIfName) || has(self.spec.deviceClass.driver) || has(self.spec.rails) || self.metadata.name.size() <= 15 && !(self.metadata.name in ['lo', 'eth0', 'all', 'default'])",message="the network's name is reserved or longer than the 15 characters of an interface name: set podIfName",fieldPath=".spec.deviceClass.podIfName"

// CiliumNetworkDriverNetwork is a network that claims join by name. It specifies how their devices are configured and
// which namespaces may join.
//
// The agent reads the network when it prepares a claim. Changing or deleting a network does not affect claims that are
// already prepared.
type CiliumNetworkDriverNetwork struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec describes the network.
	//
	// +required
	Spec CiliumNetworkDriverNetworkSpec `json:"spec"`

	// status is written by the operator. Its default tells GitOps tools to wait for that.
	//
	// +optional
	// +kubebuilder:default={"observedGeneration":-1}
	Status CiliumNetworkDriverNetworkStatus `json:"status,omitzero"`
}

// +kubebuilder:object:root=true

// CiliumNetworkDriverNetworkList is a list of networks.
type CiliumNetworkDriverNetworkList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`

	Items []CiliumNetworkDriverNetwork `json:"items"`
}

// CiliumNetworkDriverNetworkSpec describes a network.
//
// +kubebuilder:validation:XValidation:rule="!has(self.vlanPriority) || self.vlanPriority == 0 || (has(self.vlan) && self.vlan > 0)",message="vlanPriority requires a VLAN: set vlan or remove vlanPriority",fieldPath=".vlanPriority"
// +kubebuilder:validation:XValidation:rule="!has(self.subnets) || self.subnets.size() > 64 || self.subnets.all(i, a, self.subnets.all(j, b, i == j || !isCIDR(a.cidr) || !isCIDR(b.cidr) || !cidr(a.cidr).containsCIDR(b.cidr)))",message="two subnets of a network must not overlap",fieldPath=".subnets"
// +kubebuilder:validation:XValidation:rule="!has(self.routes) || self.routes.all(r, has(self.subnets) && self.subnets.exists(s, s.cidr.contains(':') == r.to.contains(':')) || has(self.dhcp) && r.?via.orValue('0.0.0.0') == '0.0.0.0' && r.to.matches('^(22[4-9][.]|23[0-9][.]|(255[.]){3}255)') && !r.to.endsWith('/3') || has(self.slaac) && !has(r.via) && r.to == 'ff00::/8')",message="a route needs a subnet of its IP family; dhcp allows only multicast and 255.255.255.255, and slaac ff00::/8, without via",fieldPath=".routes"
// +kubebuilder:validation:XValidation:rule="!has(self.keepOnEth0) || self.keepOnEth0.all(k, has(self.dhcp) && !k.contains(':') || has(self.subnets) && self.subnets.exists(s, s.cidr.contains(':') == k.contains(':')))",message="a range needs dhcp or a subnet of its IP family",fieldPath=".keepOnEth0"
// +kubebuilder:validation:XValidation:rule="!has(self.routes) || !has(self.subnets) || self.subnets.size() > 64 || self.routes.all(r, !isCIDR(r.to) || r.metric != (r.to.contains(':') ? 256 : 0) || self.subnets.map(s, isCIDR(s.cidr) && s.cidr.contains(':') == r.to.contains(':'), cidr(s.cidr) == cidr(r.to)) != [true])",message="the subnet has a route already: remove the route to it",fieldPath=".routes"
// +kubebuilder:validation:XValidation:rule="!has(self.routes) || !has(self.subnets) || self.subnets.size() > 64 || self.routes.all(r, !has(r.via) || self.subnets.all(s, r.via.contains(':') || !isIP(r.via) || !isCIDR(s.cidr) || cidr(s.cidr).prefixLength() > 30 || !cidr(s.cidr).containsIP(r.via) || !r.via.split('.', 4).all(i, n, cidr(s.cidr).prefixLength() >= 8 * i + 8 || (int(n) + 1) % [256, 128, 64, 32, 16, 8, 4, 2][cidr(s.cidr).prefixLength() > 8 * i ? cidr(s.cidr).prefixLength() - 8 * i : 0] == 0)))",message="via must not be a broadcast address",fieldPath=".routes"
// +kubebuilder:validation:XValidation:rule="self.?interface.?sysctlIPv6.?disable_ipv6.orValue('0') == '0' || !has(self.subnets) || !self.subnets.exists(s, s.cidr.contains(':'))",message="disable_ipv6 excludes IPv6 subnets: remove one of them",fieldPath=".interface.sysctlIPv6"
// +kubebuilder:validation:XValidation:rule="!has(self.policyRouting) || has(self.policyRouting.derive) || has(self.subnets)",message="policyRouting requires subnets or derive",fieldPath=".policyRouting"
// +kubebuilder:validation:XValidation:rule="!has(self.addressReuse) || self.addressReuse.mode == 'None' || has(self.subnets) || has(self.slaac)",message="addressReuse requires subnets or slaac",fieldPath=".addressReuse"
// +kubebuilder:validation:XValidation:rule="!has(self.mtu) || self.mtu >= 1280 || !has(self.subnets) || self.subnets.all(s, !isCIDR(s.cidr) || cidr(s.cidr).ip().family() == 4)",message="must be at least 1280 in a network with IPv6",fieldPath=".mtu"
// +kubebuilder:validation:XValidation:rule="!has(self.vlanProtocol) || self.vlanProtocol == '802.1Q' || (has(self.vlan) && self.vlan > 0)",message="vlanProtocol requires a VLAN: set vlan or remove vlanProtocol",fieldPath=".vlanProtocol"
// +kubebuilder:validation:XValidation:rule="!has(self.dhcp) || !has(self.subnets) || self.subnets.all(s, s.cidr.contains(':'))",message="dhcp replaces IPv4 subnets: remove one of them",fieldPath=".dhcp"
// +kubebuilder:validation:XValidation:rule="!has(self.interface) || !has(self.interface.vrf) || !has(self.policyRouting) && (!has(self.routes) || !self.routes.exists(r, has(r.preferred) && r.preferred))",message="a VRF has its own routing table: remove policyRouting and preferred routes",fieldPath=".interface.vrf"
// +kubebuilder:validation:XValidation:rule="!has(self.rails) || !has(self.pools)",message="rails lists the pools already: remove pools",fieldPath=".pools"
// +kubebuilder:validation:XValidation:rule="!has(self.subnets) || self.subnets.all(s, !has(s.pool) || has(self.rails) && self.rails.exists(r, r.pool == s.pool))",message="the pool of a subnet must be listed in rails",fieldPath=".subnets"
// +kubebuilder:validation:XValidation:rule="!has(self.deviceClass) || has(self.device) || has(self.pools) && self.pools.size() > 0 || has(self.rails) && self.rails.size() > 0",message="deviceClass requires device, pools or rails",fieldPath=".deviceClass"
// +kubebuilder:validation:XValidation:rule="!has(self.device) || has(self.deviceClass)",message="device requires deviceClass: add deviceClass: {}",fieldPath=".device"
// +kubebuilder:validation:XValidation:rule="!has(self.device) || self.?pools.orValue([]).size() + self.?rails.orValue([]).size() == 0",message="device replaces pools and rails: remove one of them",fieldPath=".device"
// +kubebuilder:validation:XValidation:rule="!self.?device.?nic.hasValue() || self.?vlan.orValue(0) == 0",message="the driver cannot confine a physical NIC to a VLAN: set it on the switch port",fieldPath=".vlan"
// +kubebuilder:validation:XValidation:rule="!has(self.device) || !self.?deviceClass.?driver.hasValue() || has(self.device.sriov) || has(self.device.nic)",message="applies only to sriov and nic",fieldPath=".deviceClass.driver"
// +kubebuilder:validation:XValidation:rule="!has(self.device) || !self.?deviceClass.?rdma.orValue(false) || has(self.device.sriov) || has(self.device.nic) || self.device.?macvlan.?rdma.orValue(false) || self.device.?ipvlan.?rdma.orValue(false)",message="needs sriov, nic, or a macvlan or ipvlan parent with rdma: true",fieldPath=".deviceClass.rdma"
// +kubebuilder:validation:XValidation:rule="!has(self.rails) || !self.?deviceClass.?podIfName.hasValue()",message="rails name their own interfaces: remove podIfName",fieldPath=".deviceClass.podIfName"
// +kubebuilder:validation:XValidation:rule="!has(self.dhcp) || !self.?deviceClass.?driver.hasValue()",message="a VF with vfio-pci cannot get a lease: replace dhcp with subnets",fieldPath=".deviceClass.driver"
// +kubebuilder:validation:XValidation:rule="!(has(self.device) && !has(self.device.sriov) && has(self.vf) && (has(self.vf.trust) || has(self.vf.spoofCheck) || has(self.vf.linkState) || has(self.vf.minTxRate) || has(self.vf.maxTxRate))) || oldSelf.hasValue() && has(oldSelf.value().device) && !has(oldSelf.value().device.sriov) && has(oldSelf.value().vf) && (has(oldSelf.value().vf.trust) || has(oldSelf.value().vf.spoofCheck) || has(oldSelf.value().vf.linkState) || has(oldSelf.value().vf.minTxRate) || has(oldSelf.value().vf.maxTxRate))",optionalOldSelf=true,message="applies only to device.sriov",fieldPath=".vf"
// +kubebuilder:validation:XValidation:rule="!(has(self.device) && !has(self.device.sriov) && (self.?vlanPriority.orValue(0) != 0 || self.?vlanProtocol.orValue('802.1Q') != '802.1Q')) || oldSelf.hasValue() && has(oldSelf.value().device) && !has(oldSelf.value().device.sriov) && (oldSelf.value().?vlanPriority.orValue(0) != 0 || oldSelf.value().?vlanProtocol.orValue('802.1Q') != '802.1Q')",optionalOldSelf=true,message="vlanPriority and vlanProtocol apply only to device.sriov",fieldPath=".device"
// +kubebuilder:validation:XValidation:rule="!(has(self.device) && has(self.partitionKey)) || oldSelf.hasValue() && has(oldSelf.value().device) && has(oldSelf.value().partitionKey)",optionalOldSelf=true,message="applies only to pools of IPoIB children",fieldPath=".partitionKey"
// +kubebuilder:validation:XValidation:rule="!(has(self.device) && !has(self.device.sriov) && !has(self.device.nic) && has(self.interface) && (has(self.interface.rings) || has(self.interface.channels) || has(self.interface.coalescing) || has(self.interface.napiDeferHardIRQs) || has(self.interface.groFlushTimeout))) || oldSelf.hasValue() && has(oldSelf.value().device) && !has(oldSelf.value().device.sriov) && !has(oldSelf.value().device.nic) && has(oldSelf.value().interface) && (has(oldSelf.value().interface.rings) || has(oldSelf.value().interface.channels) || has(oldSelf.value().interface.coalescing) || has(oldSelf.value().interface.napiDeferHardIRQs) || has(oldSelf.value().interface.groFlushTimeout))",optionalOldSelf=true,message="rings, channels, coalescing and busy polling apply only to device.sriov and device.nic",fieldPath=".interface"
// +kubebuilder:validation:XValidation:rule="!(has(self.device) && !has(self.device.sriov) && !has(self.device.nic) && self.?deviceClass.?clock.hasValue()) || oldSelf.hasValue() && has(oldSelf.value().device) && !has(oldSelf.value().device.sriov) && !has(oldSelf.value().device.nic) && oldSelf.value().?deviceClass.?clock.hasValue()",optionalOldSelf=true,message="applies only to sriov and nic",fieldPath=".deviceClass.clock"
// +kubebuilder:validation:XValidation:rule="!(self.?device.?ipvlan.?mode.orValue('L2') == 'L3' && (has(self.dhcp) || self.?vlan.orValue(0) != 0)) || oldSelf.hasValue() && oldSelf.value().?device.?ipvlan.?mode.orValue('L2') == 'L3' && (has(oldSelf.value().dhcp) || oldSelf.value().?vlan.orValue(0) != 0)",optionalOldSelf=true,message="the mode L3 excludes dhcp and vlan: use L2",fieldPath=".device.ipvlan.mode"
// +kubebuilder:validation:XValidation:rule="!has(self.bandwidth) || !self.?deviceClass.?driver.hasValue() && !self.?deviceClass.?rdma.orValue(false)",message="vfio-pci and RDMA bypass the limit: use vf.maxTxRate",fieldPath=".bandwidth"
// +kubebuilder:validation:XValidation:rule="!has(self.slaac) || !has(self.subnets) || !self.subnets.exists(s, s.cidr.contains(':'))",message="slaac replaces IPv6 subnets: remove one of them",fieldPath=".slaac"
// +kubebuilder:validation:XValidation:rule="!has(self.slaac) || self.?mtu.orValue(1280) >= 1280",message="must be at least 1280 in a network with IPv6",fieldPath=".mtu"
// +kubebuilder:validation:XValidation:rule="!has(self.slaac) || !self.?interface.?acceptRA.hasValue() && (!self.?interface.?sysctlIPv6.hasValue() || !['accept_ra', 'accept_ra_pinfo', 'addr_gen_mode', 'autoconf', 'disable_ipv6', 'router_solicitations'].exists(k, k in self.interface.sysctlIPv6))",message="slaac sets acceptRA, accept_ra, accept_ra_pinfo, addr_gen_mode, autoconf, disable_ipv6 and router_solicitations itself: remove them from interface",fieldPath=".slaac"
// +kubebuilder:validation:XValidation:rule="!has(self.slaac) || !self.?deviceClass.?driver.hasValue() && self.?addressOwner.orValue('Pod') == 'Pod'",message="a userspace driver or a virtual machine does its own SLAAC: remove slaac",fieldPath=".slaac"
// +kubebuilder:validation:XValidation:rule="!has(self.slaac) || self.?device.?ipvlan.?mode.orValue('L2') != 'L3'",message="ipvlan in the mode L3 hears no router: use L2",fieldPath=".slaac"
// +kubebuilder:validation:XValidation:rule="!self.?reachableFromNode.orValue(false) || !has(self.device) || !has(self.device.bridge) && !has(self.device.sriov) && !has(self.device.nic)",message="applies only to macvlan and ipvlan",fieldPath=".reachableFromNode"
// +kubebuilder:validation:XValidation:rule="!self.?reachableFromNode.orValue(false) || self.?device.?macvlan.?mode.orValue('bridge') == 'bridge' && self.?device.?ipvlan.?mode.orValue('L2') == 'L2'",message="needs the mode bridge for macvlan, or L2 for ipvlan",fieldPath=".reachableFromNode"
// +kubebuilder:validation:XValidation:rule="!self.?reachableFromNode.orValue(false) || has(self.subnets) || has(self.dhcp) || has(self.slaac)",message="needs subnets, dhcp or slaac",fieldPath=".reachableFromNode"
// +kubebuilder:validation:XValidation:rule="!self.?slaac.?defaultRoute.orValue(false) || !self.?interface.?vrf.hasValue()",message="a VRF has its own default route: remove defaultRoute",fieldPath=".slaac"
type CiliumNetworkDriverNetworkSpec struct {
	// namespaceSelector selects the namespaces whose claims may join. An empty selector matches all. Anyone who can
	// label a namespace can grant it access.
	//
	// +required
	NamespaceSelector *LabelSelector `json:"namespaceSelector"`

	// device names the network's NIC, for which the nodes then configure themselves. Other devices are refused. An empty
	// object means macvlan on the NIC of the default route. It requires deviceClass.
	//
	// +optional
	Device *NetworkDevice `json:"device,omitempty"`

	// pools lists the pools whose devices are connected to this network. Devices from other pools are refused. Without
	// device, pools and rails, all pools are allowed.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=32
	// +kubebuilder:validation:items:MaxLength=63
	// +kubebuilder:validation:items:XValidation:rule="self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')",message="must be a DNS subdomain: lower case letters, digits, '-' and '.', each part beginning and ending with a letter or digit"
	Pools []string `json:"pools,omitempty"`

	// rails replaces pools in a network whose settings follow the device. A device gets the subnets, VLAN and interface
	// name of its pool's rail. With subnets and without a VRF, it also gets its own routing table.
	//
	// +optional
	// +listType=map
	// +listMapKey=pool
	// +kubebuilder:validation:MaxItems=32
	Rails []NetworkRail `json:"rails,omitempty"`

	// deviceClass makes the operator keep the DeviceClass NAME.networkdriver.cilium.io with the limit
	// networkdriver.cilium.io/NAME, and the claim template NAME in each namespace that may join. An empty object
	// enables it. It requires device, pools or rails. With rails, the template requests one device of each.
	//
	// +optional
	DeviceClass *NetworkDeviceClass `json:"deviceClass,omitempty"`

	// vlan is the VLAN ID that the PF, the parent or the bridge enforces. Devices that cannot enforce a VLAN are refused.
	// With 0, a VF sends the pod's frames unchanged, even tagged ones.
	//
	// +optional
	// +kubebuilder:default=0
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=4094
	Vlan int32 `json:"vlan"`

	// vlanPriority is the 802.1p priority in the VLAN tag. It defaults to 0.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=7
	VlanPriority int32 `json:"vlanPriority,omitempty"`

	// vlanProtocol is the protocol of the VLAN tag. It defaults to 802.1Q. Few PFs support 802.1ad.
	//
	// +optional
	// +kubebuilder:validation:Enum="802.1Q";"802.1ad"
	VlanProtocol string `json:"vlanProtocol,omitempty"`

	// mtu is the MTU in the pod, in bytes. It defaults to the device's MTU. A VF's MTU cannot exceed its PF's.
	//
	// +optional
	// +kubebuilder:validation:Minimum=68
	// +kubebuilder:validation:Maximum=65535
	MTU int32 `json:"mtu,omitempty"`

	// subnets provide the addresses. A device gets one address per IP family, from the first subnet that selects its
	// node and pool and has a free address. Without subnets it gets none.
	//
	// +optional
	// +listType=map
	// +listMapKey=cidr
	// +kubebuilder:validation:MaxItems=256
	// +kubebuilder:validation:MinItems=1
	Subnets []NetworkSubnet `json:"subnets,omitempty"`

	// dhcp gets the IPv4 address from a DHCP server instead of subnets. An empty object enables it.
	//
	// +optional
	DHCP *NetworkDHCP `json:"dhcp,omitempty"`

	// slaac gets the IPv6 addresses from the routers' advertisements instead of subnets. An empty object enables it.
	//
	// +optional
	SLAAC *NetworkSLAAC `json:"slaac,omitempty"`

	// bandwidth limits the traffic of each pod's interface. A change also applies to running pods.
	//
	// +optional
	Bandwidth *NetworkBandwidth `json:"bandwidth,omitempty"`

	// reachableFromNode lets a node reach its own macvlan and ipvlan pods at their addresses in this network. The node
	// needs an address in their subnet.
	//
	// +optional
	ReachableFromNode bool `json:"reachableFromNode,omitempty"`

	// duplicateAddressDetection probes for other hosts that have a pod's address. If it is unset, a pod probes for
	// 200 ms before its containers start. Report only reports a conflict, and delays no pod. Prevent starts no pod
	// without a conclusive probe.
	//
	// +optional
	DuplicateAddressDetection DuplicateAddressDetection `json:"duplicateAddressDetection,omitempty"`

	// addressReuse controls whether a released address stays reserved. By default it does not.
	//
	// +optional
	AddressReuse *NetworkAddressReuse `json:"addressReuse,omitempty"`

	// addressOwner is Pod, the default, or VirtualMachine. With VirtualMachine, the IP addresses and the MAC address of
	// a KubeVirt pod belong to its virtual machine and follow it in a migration, and addressReuse goes by the virtual
	// machine's name. Other pods are not affected.
	//
	// +optional
	// +kubebuilder:validation:Enum=Pod;VirtualMachine
	AddressOwner string `json:"addressOwner,omitempty"`

	// allowChosenMAC lets claims and pod annotations choose a MAC address. A pod can then take the frames of another
	// host, such as the router.
	//
	// +optional
	AllowChosenMAC bool `json:"allowChosenMAC,omitempty"`

	// allowInfrastructure lets pods serve or relay DHCP and DHCPv6, advertise routes, and send multicast queries. Their
	// VLAN tags and source addresses are still checked.
	//
	// +optional
	AllowInfrastructure bool `json:"allowInfrastructure,omitempty"`

	// allowSpoofing lets every pod send any frame, with any VLAN tag and any source address. Pods that are privileged or
	// have NET_ADMIN can do that anyway.
	//
	// +optional
	AllowSpoofing bool `json:"allowSpoofing,omitempty"`

	// routes are added in the pod, besides the subnet routes. A route that the pod already has is refused. Routes of
	// other interfaces are not changed. With dhcp, the IPv4 routes must be for multicast or 255.255.255.255. With
	// slaac, the only IPv6 route is ff00::/8.
	//
	// +optional
	// +listType=map
	// +listMapKey=to
	// +listMapKey=metric
	// +kubebuilder:validation:MaxItems=32
	// +kubebuilder:validation:XValidation:rule="self.all(i, a, self.all(j, b, i >= j || a.metric != b.metric && !(a.metric + b.metric == 1024 && a.metric * b.metric == 0 && a.to.contains(':')) || !isCIDR(a.to) || !isCIDR(b.to) || !(cidr(a.to) == cidr(b.to))))",message="two routes to one destination need different metrics"
	Routes []NetworkRoute `json:"routes,omitempty"`

	// keepOnEth0 lists destinations that pods keep reaching through eth0, such as the LoadBalancer addresses on this
	// LAN. Each is an address, FIRST-LAST or a CIDR. They are never allocated from subnets.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=16
	// +kubebuilder:validation:items:MaxLength=81
	// +kubebuilder:validation:items:XValidation:rule="isIP(self) || isCIDR(self) && cidr(self) == cidr(self).masked() || self.matches('^[^ -]+ *- *[^ -]+$') && isIP(self.find('^[^ -]+')) && isIP(self.find('[^ -]+$'))",message="must be an address, FIRST-LAST or a CIDR without host bits"
	KeepOnEth0 []string `json:"keepOnEth0,omitempty"`

	// policyRouting gives each device its own routing table for traffic from its addresses, so that two devices in one
	// subnet each reply on their own interface. An empty object enables it.
	//
	// +optional
	PolicyRouting *NetworkPolicyRouting `json:"policyRouting,omitempty"`

	// policy says how the network enforces MultiNetworkPolicies, which it does without this field too.
	//
	// +optional
	Policy *PolicyEnforcement `json:"policy,omitempty"`

	// vf holds VF settings, which are restored on release. Unset fields keep the host's values. If any is set, devices
	// other than VFs are refused.
	//
	// +optional
	VF *NetworkVF `json:"vf,omitempty"`

	// rdma holds the settings of devices whose claims request RDMA.
	//
	// +optional
	RDMA *NetworkRDMA `json:"rdma,omitempty"`

	// partitionKey is the InfiniBand partition of IPoIB children, such as 0x8001. It defaults to the parent's. If it is
	// set, other devices are refused.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=65535
	// +kubebuilder:validation:XValidation:rule="self != 32768",message="0x8000 is only the membership bit: add the partition's number"
	PartitionKey int32 `json:"partitionKey,omitempty"`

	// interface holds settings of the interface in the pod. Unset fields keep the pod's values, except acceptRA.
	//
	// +optional
	Interface *NetworkInterface `json:"interface,omitempty"`
}

// Modes of address reuse.
const (
	// AddressReuseNone makes a released address available to any pod.
	AddressReuseNone = "None"
	// AddressReusePodName keeps an address for the next pod of the same name.
	AddressReusePodName = "PodName"
)

// NetworkAddressReuse controls what happens to an address when its device is released.
type NetworkAddressReuse struct {
	// mode is None to free a released address, or PodName to reserve it for the next pod with the same namespace and
	// name, as in a StatefulSet. That pod gets it on any node that the subnet selects, and waits until the previous
	// node has released it.
	//
	// +required
	// +kubebuilder:validation:Enum=None;PodName
	Mode string `json:"mode"`

	// retain is how long a released address stays reserved.
	//
	// +optional
	// +kubebuilder:default="24h"
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:Pattern=`^([0-9]+([.][0-9]+)?(h|m|s|ms))+$`
	// +kubebuilder:validation:XValidation:rule="!self.matches('^([0-9]+([.][0-9]+)?(h|m|s|ms))+$') || duration(self) >= duration('1s') && duration(self) <= duration('8760h')",message="must be 1s to 8760h"
	Retain string `json:"retain,omitempty"`

	// maxPerNamespace limits a namespace's released addresses, of both IP families together; the oldest are freed
	// first. 0 means no limit. No quota covers them, so set it on shared networks.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	MaxPerNamespace int32 `json:"maxPerNamespace,omitempty"`
}

// NetworkSubnet is a subnet of a network.
//
// +kubebuilder:validation:XValidation:rule="!has(self.gateway) || !isIP(self.gateway) || !isCIDR(self.cidr) || ip(self.gateway).family() == cidr(self.cidr).ip().family()",message="the gateway must be in the subnet's IP family",fieldPath=".gateway"
// +kubebuilder:validation:XValidation:rule="!has(self.gateway) || self.gateway.contains(':') || !isIP(self.gateway) || !isCIDR(self.cidr) || cidr(self.cidr).prefixLength() > 30 || !cidr(self.cidr).containsIP(self.gateway) || !(cidr(self.cidr).ip() == ip(self.gateway)) && !self.gateway.split('.', 4).all(i, n, cidr(self.cidr).prefixLength() >= 8 * i + 8 || (int(n) + 1) % [256, 128, 64, 32, 16, 8, 4, 2][cidr(self.cidr).prefixLength() > 8 * i ? cidr(self.cidr).prefixLength() - 8 * i : 0] == 0)",message="the gateway must not be a network or broadcast address",fieldPath=".gateway"
// +kubebuilder:validation:XValidation:rule="!has(self.gateway) || !isIP(self.gateway) || !isCIDR(self.cidr) || !cidr(self.cidr).containsIP(self.gateway) || cidr(self.cidr).prefixLength() < (self.cidr.contains(':') ? 128 : 32)",message="the gateway must not be the subnet's only address",fieldPath=".gateway"
// +kubebuilder:validation:XValidation:rule="!has(self.ranges) || !isCIDR(self.cidr) || self.ranges.all(r, (!isIP(r.from) || cidr(self.cidr).containsIP(r.from)) && (!isIP(r.to) || cidr(self.cidr).containsIP(r.to)))",message="a range must be in the subnet",fieldPath=".ranges"
// +kubebuilder:validation:XValidation:rule="!has(self.staticRanges) || !isCIDR(self.cidr) || self.staticRanges.all(r, (!isIP(r.from) || cidr(self.cidr).containsIP(r.from)) && (!isIP(r.to) || cidr(self.cidr).containsIP(r.to)))",message="a static range must be in the subnet",fieldPath=".staticRanges"
// +kubebuilder:validation:XValidation:rule="!has(self.perNode) || !has(self.gateway) && !has(self.ranges) && !has(self.staticRanges)",message="excludes gateway, ranges and staticRanges: use gatewayOffset and exclude",fieldPath=".perNode"
// +kubebuilder:validation:XValidation:rule="!has(self.perNode) || !has(self.perNode.prefixLength) || !isCIDR(self.cidr) || self.perNode.prefixLength >= cidr(self.cidr).prefixLength() && (self.cidr.contains(':') || self.perNode.prefixLength <= 31)",message="must be at least the subnet's prefix length, and at most 31 for IPv4",fieldPath=".perNode.prefixLength"
type NetworkSubnet struct {
	// cidr is the subnet, for example 192.0.2.0/24 or 2001:db8::/64.
	//
	// +required
	// +kubebuilder:validation:MaxLength=43
	// +kubebuilder:validation:XValidation:rule="isCIDR(self) && cidr(self) == cidr(self).masked()",message="must be a CIDR without host bits",messageExpression="'must be a CIDR without host bits; write %s'.format([self.matches('^[0-9.]+[ /](255[.]){1,3}(255|254|252|248|240|224|192|128|0)([.]0){0,2}$') ? '%s/%d'.format([self.find('[0-9.]+'), self.find('[0-9.]+$').split('.', 4).map(n, [0, 128, 192, 224, 240, 248, 252, 254, 255].indexOf(int(n))).sum()]) : string(cidr(self.find('[0-9A-Fa-f:./]+')).masked())])"
	// +kubebuilder:validation:XValidation:rule="!isCIDR(self) || cidr(self).masked().ip().isGlobalUnicast()",message="must be unicast, and not loopback or link-local"
	CIDR string `json:"cidr"`

	// ranges limits the allocatable addresses; by default the whole subnet is used. The gateway is never allocated. In
	// a subnet of more than two addresses, neither are the first address and the IPv4 broadcast address.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=16
	Ranges []AddressRange `json:"ranges,omitempty"`

	// staticRanges are allocated only to claims that request an address.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=16
	StaticRanges []AddressRange `json:"staticRanges,omitempty"`

	// exclude lists addresses that are never allocated.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=64
	// +kubebuilder:validation:items:MaxLength=81
	// +kubebuilder:validation:items:XValidation:rule="isIP(self) || isCIDR(self) && cidr(self) == cidr(self).masked() || self.matches('^[^ -]+ *- *[^ -]+$') && isIP(self.find('^[^ -]+')) && isIP(self.find('[^ -]+$'))",message="must be an address, FIRST-LAST or a CIDR without host bits",messageExpression="'must be an address, FIRST-LAST or a CIDR without host bits; write %s'.format([isCIDR(self) ? '%s for one address, or %s for all'.format([self.find('[^/]+'), string(cidr(self).masked())]) : self.matches('^[0-9.]+[ /](255[.]){1,3}(255|254|252|248|240|224|192|128|0)([.]0){0,2}$') ? '%s/%d'.format([self.find('[0-9.]+'), self.find('[0-9.]+$').split('.', 4).map(n, [0, 128, 192, 224, 240, 248, 252, 254, 255].indexOf(int(n))).sum()]) : string(cidr(self.find('[0-9A-Fa-f:./]+')).masked())])"
	Exclude []string `json:"exclude,omitempty"`

	// gateway is the subnet's router and the next hop of routes without via. It does not add a default route.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=39
	// +kubebuilder:validation:XValidation:rule="isIP(self)",message="must be an IP address",messageExpression="'must be an IP address; write %s'.format([string(ip(self.find('[0-9A-Fa-f:.]+')))])"
	// +kubebuilder:validation:XValidation:rule="!isIP(self) || ip(self).isGlobalUnicast() || ip(self).isLinkLocalUnicast()",message="must be unicast"
	Gateway string `json:"gateway,omitempty"`

	// nodeSelector limits the subnet to nodes with these Node labels, such as one rack. If unset, all nodes use it.
	//
	// +optional
	NodeSelector *SubnetNodeSelector `json:"nodeSelector,omitempty"`

	// pool limits the subnet to the rail with this pool. If unset, all rails use it.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=63
	Pool string `json:"pool,omitempty"`

	// perNode gives each node its own prefix of the subnet, for a routed fabric. It excludes gateway, ranges and
	// staticRanges.
	//
	// +optional
	PerNode *SubnetPerNode `json:"perNode,omitempty"`
}

// SubnetNodeSelector selects the nodes of a subnet.
//
// +structType=atomic
type SubnetNodeSelector struct {
	// matchLabels are labels that a node must have, with these values.
	//
	// +optional
	// +kubebuilder:validation:MaxProperties=16
	// +kubebuilder:validation:XValidation:rule="self.all(key, key.size() > 0 && key.size() <= 317)",message="a label key must have 1 to 317 characters"
	MatchLabels map[string]LabelValue `json:"matchLabels,omitempty"`
}

// AddressRange is an inclusive range of addresses.
//
// +kubebuilder:validation:XValidation:rule="!isIP(self.from) || !isIP(self.to) || self.from.contains(':') || self.to.contains(':') || [0, 1, 2, 3].map(i, (int(self.to.split('.', 4)[i]) - int(self.from.split('.', 4)[i])) * [16777216, 65536, 256, 1][i]).sum() >= 0",message="from must not be greater than to"
type AddressRange struct {
	// from is the first address.
	//
	// +required
	// +kubebuilder:validation:MaxLength=39
	// +kubebuilder:validation:XValidation:rule="isIP(self)",message="must be an IP address",messageExpression="'must be an IP address; write %s'.format([string(ip(self.find('[0-9A-Fa-f:.]+')))])"
	From string `json:"from"`

	// to is the last address. It must not be lower than from.
	//
	// +required
	// +kubebuilder:validation:MaxLength=39
	// +kubebuilder:validation:XValidation:rule="isIP(self)",message="must be an IP address",messageExpression="'must be an IP address; write %s'.format([string(ip(self.find('[0-9A-Fa-f:.]+')))])"
	To string `json:"to"`
}

// NetworkRoute is a route in the pod.
//
// +kubebuilder:validation:XValidation:rule="!has(self.via) || !isIP(self.via) || !isCIDR(self.to) || ip(self.via).family() == cidr(self.to).ip().family()",message="must be in the same IP family as the destination",fieldPath=".via"
// +kubebuilder:validation:XValidation:rule="!has(self.preferred) || !self.preferred || self.to.endsWith('/0')",message="only a default route can be preferred",fieldPath=".preferred"
type NetworkRoute struct {
	// to is the destination, 0.0.0.0/0 or ::/0 for a default route.
	//
	// +required
	// +kubebuilder:validation:MaxLength=43
	// +kubebuilder:validation:XValidation:rule="isIP(self) || isCIDR(self) && cidr(self) == cidr(self).masked()",message="must be an address or a CIDR without host bits",messageExpression="'must be an address or a CIDR without host bits; write %s'.format([self == 'default' ? '0.0.0.0/0 or ::/0' : self.matches('^[0-9.]+[ /](255[.]){1,3}(255|254|252|248|240|224|192|128|0)([.]0){0,2}$') ? '%s/%d'.format([self.find('[0-9.]+'), self.find('[0-9.]+$').split('.', 4).map(n, [0, 128, 192, 224, 240, 248, 252, 254, 255].indexOf(int(n))).sum()]) : string(cidr(self.find('[0-9A-Fa-f:./]+')).masked())])"
	To string `json:"to"`

	// via is the next hop, and is never allocated. It defaults to the gateway of the device's subnet. 0.0.0.0 or ::
	// means none.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=39
	// +kubebuilder:validation:XValidation:rule="isIP(self)",message="must be an IP address",messageExpression="'must be an IP address; write %s'.format([string(ip(self.find('[0-9A-Fa-f:.]+')))])"
	// +kubebuilder:validation:XValidation:rule="!isIP(self) || ip(self).isGlobalUnicast() || ip(self).isLinkLocalUnicast() || ip(self).isUnspecified()",message="must be unicast or all zero"
	Via string `json:"via,omitempty"`

	// metric is the route's priority; the lowest wins. 0 uses the kernel's default.
	//
	// +optional
	// +kubebuilder:default=0
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=2147483647
	Metric int32 `json:"metric"`

	// preferred makes a default route win over eth0's.
	//
	// +optional
	Preferred bool `json:"preferred,omitempty"`
}

// NetworkPolicyRouting configures the routing table of a device.
type NetworkPolicyRouting struct {
	// derive adds a route derived from each IPv4 address, as the amd-host-device CNI plugin does. Without subnets it
	// uses the NIC's own addresses, and claims must set keepAddresses.
	//
	// +optional
	Derive *DerivedRoutes `json:"derive,omitempty"`
}

// DerivedRoutes specifies how to derive a route from an address.
type DerivedRoutes struct {
	// nexthopNetAddrOffset is the next hop's offset in the subnet; 1 is the first host. That address is never
	// allocated. In a /31 the other address is the next hop instead.
	//
	// +required
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=4294967295
	NexthopNetAddrOffset int64 `json:"nexthopNetAddrOffset"`

	// routeDstPrefixLen is the prefix length to which the address is masked to form the destination. 0 gives a default
	// route.
	//
	// +required
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=32
	RouteDstPrefixLen int32 `json:"routeDstPrefixLen"`
}

// VLAN tag protocols.
const (
	// VlanProtocol8021Q is the common tag, also called C-tag.
	VlanProtocol8021Q = "802.1Q"
	// VlanProtocol8021ad is the outer tag of provider bridges, also called
	// S-tag.
	VlanProtocol8021ad = "802.1ad"
)

// NetworkVF holds the settings that a PF applies to a VF.
//
// +kubebuilder:validation:XValidation:rule="!has(self.minTxRate) || !has(self.maxTxRate) || self.maxTxRate == 0 || self.minTxRate <= self.maxTxRate",message="must not be more than maxTxRate",fieldPath=".minTxRate"
type NetworkVF struct {
	// trust lets the pod change the VF's MAC address and use promiscuous mode. The details depend on the PF's driver.
	//
	// +optional
	Trust *bool `json:"trust,omitempty"`

	// spoofCheck drops frames whose source MAC address is not the VF's.
	//
	// +optional
	SpoofCheck *bool `json:"spoofCheck,omitempty"`

	// linkState is the VF's link state. Auto follows the PF, Enable is up even if the PF has no carrier, and Disable is
	// down.
	//
	// +optional
	// +kubebuilder:validation:Enum=Auto;Enable;Disable
	LinkState string `json:"linkState,omitempty"`

	// minTxRate is the guaranteed transmit rate in Mbit/s. 0 means none.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	MinTxRate *int32 `json:"minTxRate,omitempty"`

	// maxTxRate is the transmit rate limit in Mbit/s. 0 means no limit.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	MaxTxRate *int32 `json:"maxTxRate,omitempty"`
}

// Link states of a VF.
const (
	// LinkStateAuto follows the PF's link state.
	LinkStateAuto = "Auto"
	// LinkStateEnable is always up.
	LinkStateEnable = "Enable"
	// LinkStateDisable is always down.
	LinkStateDisable = "Disable"
)
