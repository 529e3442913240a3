// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// An address has two states, and changes between them as follows:
//
//	From                   To                     When
//	(no object)            InUse                  A device gets the address.
//	InUse                  (no object)            The device releases an address that is not reserved.
//	InUse                  Released               The device releases a reserved address. This sets releasedAt.
//	Released               InUse                  The owner of the reservation returns. This clears releasedAt.
//	Released               (no object)            The reservation expires, and the operator deletes the object.
//	InUse                  InUse with secondUser  A virtual machine begins to migrate.
//	InUse with secondUser  InUse                  One of the two users releases the address. The other keeps it.
//
// An address is reserved if it has a reservation, or if virtualMachine.reserved is true. The validation rules of the
// spec refuse other updates. While an address is InUse, its node, claim, pod and device stay the same, unless the
// second user takes the place of the first. A Released address cannot be edited, except to become InUse. The network,
// the address, the namespace and the name of the reservation's owner never change.
//
// For example, the pod db-0 on node-1 gets 10.0.0.5 in the network lan, which reserves addresses. The agent creates
// the object lan.10.0.0.5, which is InUse. When the pod is deleted, the agent makes the object Released. The next pod
// with the name db-0 starts on node-2. That node's agent writes its own node, claim, pod UID and device into the
// object, and makes it InUse in the same update. If the object were still InUse on node-1, the API server would refuse
// that update.
//
// A virtual machine that migrates from node-1 to node-2 has a pod on both for a while. The agent of node-2 adds its
// device as secondUser. When the pod on node-1 is deleted, the second user becomes the first, so the address is InUse
// all the time.

const (
	// LabelNetwork is the label that holds the name of an address's network.
	LabelNetwork = "networkdriver.cilium.io/network"
	// LabelBlock is the label that holds the block of 256 addresses that contains an address, as named by AddressBlock.
	// The agent uses it to list neighboring addresses.
	LabelBlock = "networkdriver.cilium.io/block"
	// LabelReservation is the label that identifies the owner of a reserved address, as computed by
	// [AddressReservation.Label]. The agent uses it to find the addresses reserved for a pod.
	LabelReservation = "networkdriver.cilium.io/reservation"
	// LabelService is the label that holds the name of an address's Service. The operator caches only such addresses.
	LabelService = "networkdriver.cilium.io/service"
)

// States of an address.
const (
	// AddressInUse means that the address is assigned to a device.
	AddressInUse = "InUse"
	// AddressReleased means that the address is reserved for a pod but not assigned to a device.
	AddressReleased = "Released"
)

// +kubebuilder:object:root=true
// +kubebuilder:resource:categories={cilium},scope=Cluster,path=ciliumnetworkdriveraddresses,singular=ciliumnetworkdriveraddress,shortName=ndaddr
// +kubebuilder:storageversion
// +kubebuilder:subresource:status
// +kubebuilder:selectablefield:JSONPath=`.spec.node`
// +kubebuilder:selectablefield:JSONPath=`.spec.secondUser.node`
// +kubebuilder:printcolumn:name="Network",type=string,JSONPath=`.spec.network`,description="Network of the address"
// +kubebuilder:printcolumn:name="Address",type=string,JSONPath=`.spec.address`,description="The address"
// +kubebuilder:printcolumn:name="State",type=string,JSONPath=`.spec.state`,description="InUse, or Released but reserved for the pod"
// +kubebuilder:printcolumn:name="Node",type=string,JSONPath=`.spec.node`,description="Node that uses the address, or used it last"
// +kubebuilder:printcolumn:name="Namespace",type=string,JSONPath=`.spec.namespace`,description="Namespace of the claim and the pod"
// +kubebuilder:printcolumn:name="Pod",type=string,JSONPath=`.spec.pod.name`,description="Pod that has the device"
// +kubebuilder:printcolumn:name="Claim",type=string,JSONPath=`.spec.claim.name`,description="Claim that has the device",priority=1
// +kubebuilder:printcolumn:name="Device",type=string,JSONPath=`.spec.device`,description="The device",priority=1
// +kubebuilder:printcolumn:name="Service",type=string,JSONPath=`.spec.service`,description="Service that has the address instead of a claim",priority=1
// +kubebuilder:printcolumn:name="Holder",type=string,JSONPath=`.status.holder.name`,description="Pod that has the Service's address",priority=1
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:validation:XValidation:rule="self.metadata.name.startsWith(self.spec.network + '.')",message="the name must have the form <network>.<address>",fieldPath=".metadata"
// +kubebuilder:validation:XValidation:rule="!isIP(self.spec.address) || (ip(self.spec.address).family() == 4 ? self.metadata.name == self.spec.network + '.' + self.spec.address : self.metadata.name.matches('[.]([0-9a-f]{4}-){7}[0-9a-f]{4}$') && ip(self.metadata.name.substring(self.metadata.name.size() - 39).replace('-', ':')) == ip(self.spec.address))",message="the name must end with the address, an IPv6 address as eight groups of four digits joined by '-'",fieldPath=".metadata"

// CiliumNetworkDriverAddress records that an IP address is assigned to a device. The object's name contains the
// address, so the API server guarantees uniqueness. The node's agent creates and deletes the object. Do not delete it
// while the node exists, because a pod may still use the address. A reserved address becomes Released instead of being
// deleted, and the agent on the pod's next node takes it over. The operator creates and deletes the address of a
// Service.
type CiliumNetworkDriverAddress struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec identifies the owner of the address.
	//
	// +required
	Spec CiliumNetworkDriverAddressSpec `json:"spec"`

	// status says which pod has a Service's addresses. Only the first address of a Service has one.
	//
	// +optional
	Status ServiceAddressStatus `json:"status,omitzero"`
}

// +kubebuilder:object:root=true

// CiliumNetworkDriverAddressList is a list of addresses.
type CiliumNetworkDriverAddressList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`

	Items []CiliumNetworkDriverAddress `json:"items"`
}

// CiliumNetworkDriverAddressSpec identifies the owner of an address.
//
// +kubebuilder:validation:XValidation:rule="self == oldSelf || has(oldSelf.reservation) || has(oldSelf.virtualMachine)",message="an address without a reservation is immutable"
// +kubebuilder:validation:XValidation:rule="!has(oldSelf.reservation) || has(self.reservation) && self.reservation.claim == oldSelf.reservation.claim && self.reservation.request == oldSelf.reservation.request && self.reservation.ordinal == oldSelf.reservation.ordinal && self.network == oldSelf.network && self.address == oldSelf.address && self.__namespace__ == oldSelf.__namespace__ && self.pod.name == oldSelf.pod.name",message="the reservation of an address is immutable"
// +kubebuilder:validation:XValidation:rule="oldSelf.state != 'InUse' || has(oldSelf.service) || self.node == oldSelf.node && self.claim.name == oldSelf.claim.name && self.claim.uid == oldSelf.claim.uid && self.pod.uid == oldSelf.pod.uid && self.request == oldSelf.request && self.device == oldSelf.device && has(self.vlan) == has(oldSelf.vlan) && (!has(self.vlan) || self.vlan == oldSelf.vlan) && has(self.pool) == has(oldSelf.pool) && (!has(self.pool) || self.pool == oldSelf.pool) || has(oldSelf.secondUser) && !has(self.secondUser) && self.node == oldSelf.secondUser.node && self.claim.uid == oldSelf.secondUser.claim.uid && self.pod.uid == oldSelf.secondUser.pod.uid && self.device == oldSelf.secondUser.device",message="an address that is InUse is its device's until it is Released"
// +kubebuilder:validation:XValidation:rule="oldSelf.state != 'Released' || self.state == 'InUse' || self == oldSelf",message="a Released address can only change to InUse"
// +kubebuilder:validation:XValidation:rule="self.state == 'InUse' ? !has(self.releasedAt) : has(self.releasedAt) && (has(self.reservation) || self.?virtualMachine.?reserved.orValue(false))",message="a Released address requires releasedAt and a reservation; an InUse address must not have releasedAt",fieldPath=".state"
// +kubebuilder:validation:XValidation:rule="!has(oldSelf.virtualMachine) ? !has(self.virtualMachine) : has(self.virtualMachine) && self.network == oldSelf.network && self.address == oldSelf.address && self.__namespace__ == oldSelf.__namespace__ && self.virtualMachine.name == oldSelf.virtualMachine.name && self.virtualMachine.interface == oldSelf.virtualMachine.interface && (oldSelf.state == 'Released' || self.virtualMachine == oldSelf.virtualMachine)",message="the virtual machine of an address is immutable"
// +kubebuilder:validation:XValidation:rule="!has(self.secondUser) || has(self.virtualMachine) && self.state == 'InUse'",message="only a virtual machine's address that is InUse can have a second user",fieldPath=".secondUser"
// +kubebuilder:validation:XValidation:rule="!has(oldSelf.secondUser) || self.state == 'InUse' && (!has(self.secondUser) || self.secondUser == oldSelf.secondUser)",message="the two users of an address release it one at a time"
// +kubebuilder:validation:XValidation:rule="[has(self.node), has(self.claim), has(self.pod), has(self.request), has(self.device)].all(isSet, isSet != has(self.service))",message="an address needs either service, or all of node, claim, pod, request and device"
// +kubebuilder:validation:XValidation:rule="!has(self.service) || !has(self.reservation) && !has(self.virtualMachine)",message="the address of a Service cannot be reserved",fieldPath=".service"
type CiliumNetworkDriverAddressSpec struct {
	// network is the name of the network.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Network string `json:"network"`

	// address is the address in canonical form.
	//
	// +required
	// +kubebuilder:validation:MaxLength=39
	// +kubebuilder:validation:XValidation:rule="isIP(self) && ip.isCanonical(self)",message="must be an address in canonical form"
	Address string `json:"address"`

	// vlan is the network's VLAN when the address was allocated. 0 means untagged.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=4094
	Vlan int32 `json:"vlan,omitempty"`

	// pool is the configured name of the device's pool.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=63
	Pool string `json:"pool,omitempty"`

	// state is InUse while a device has the address, and Released while it is only reserved for a pod.
	//
	// +optional
	// +kubebuilder:default=InUse
	// +kubebuilder:validation:Enum=InUse;Released
	State string `json:"state,omitempty"`

	// releasedAt is when a Released address was released.
	//
	// +optional
	ReleasedAt metav1.Time `json:"releasedAt,omitzero"`

	// reservation identifies the pod's device for which the address stays reserved after release. Without it, release
	// deletes the object.
	//
	// +optional
	Reservation AddressReservation `json:"reservation,omitzero"`

	// node is the node that uses the address, or used it last.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	Node string `json:"node,omitempty"`

	// namespace is the namespace of the claim and the pod, or of the Service.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Namespace string `json:"namespace"`

	// claim is the claim that the device is prepared for.
	//
	// +optional
	Claim AddressOwner `json:"claim,omitzero"`

	// pod is the pod that has the claim's devices.
	//
	// +optional
	Pod AddressOwner `json:"pod,omitzero"`

	// request is the claim's request that the device satisfies.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=127
	Request string `json:"request,omitempty"`

	// device is the device's name.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Device string `json:"device,omitempty"`

	// service names the Service that has the address. Such an address has no node, claim, pod, request or device.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Service string `json:"service,omitempty"`

	// virtualMachine is set if the address belongs to a virtual machine instead of its pod.
	//
	// +optional
	VirtualMachine AddressVirtualMachine `json:"virtualMachine,omitzero"`

	// secondUser is the device of that virtual machine's other pod during a migration. It becomes the first user when
	// the first user releases the address.
	//
	// +optional
	SecondUser AddressUser `json:"secondUser,omitzero"`
}

// AddressReservation identifies one of a pod's devices in a way that also holds for the next pod with the same name.
type AddressReservation struct {
	// claim is the claim's name in the pod spec if it comes from a template, and otherwise the ResourceClaim's name.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	Claim string `json:"claim"`

	// request is the claim's request, without the subrequest.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Request string `json:"request"`

	// ordinal is the device's index within the request, starting at 0.
	//
	// +required
	// +kubebuilder:validation:Minimum=0
	Ordinal int32 `json:"ordinal"`
}

// AddressOwner names one object.
type AddressOwner struct {
	// name is the object's name.
	//
	// +required
	// +kubebuilder:validation:MaxLength=253
	Name string `json:"name"`

	// uid is the object's UID.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=128
	UID string `json:"uid"`
}

// Holder returns a copy of the spec without its release state. Two specs have the same holder if their copies are
// equal.
func (s CiliumNetworkDriverAddressSpec) Holder() CiliumNetworkDriverAddressSpec {
	s.State = AddressInUse
	s.ReleasedAt = metav1.Time{}
	return s
}

// IsReserved reports whether the address stays reserved after its device is released.
func (s *CiliumNetworkDriverAddressSpec) IsReserved() bool {
	return s.Reservation != AddressReservation{} || s.VirtualMachine.Reserved
}

// ReservedAs reports whether both addresses are reserved for the same device of the same pod name, or of the same
// virtual machine's name.
func (s *CiliumNetworkDriverAddressSpec) ReservedAs(other *CiliumNetworkDriverAddressSpec) bool {
	same := s.Reservation == other.Reservation && s.Pod.Name == other.Pod.Name
	if vm := s.VirtualMachine; vm.Reserved {
		same = vm.Name == other.VirtualMachine.Name && vm.Interface == other.VirtualMachine.Interface
	}
	return same && s.IsReserved() && s.Network == other.Network && s.Namespace == other.Namespace
}

// Label returns the value of [LabelReservation] for this reservation and the given pod. The value is a hash, because
// the names may exceed the length of a label.
func (r AddressReservation) Label(namespace, pod string) string {
	return hashLabel(fmt.Sprintf("%s/%s/%s/%s/%d", namespace, pod, r.Claim, r.Request, r.Ordinal))
}

func hashLabel(text string) string {
	hash := sha256.Sum256([]byte(text))
	return hex.EncodeToString(hash[:16])
}

// AddressName returns the name of the object for an address of a network.
func AddressName(network string, addr netip.Addr) string { return network + "." + addressLabel(addr) }

// AddressBlock returns the name of the block of 256 addresses that contains addr. A block is named after its first
// address.
func AddressBlock(addr netip.Addr) string {
	block, err := addr.Prefix(addr.BitLen() - 8)
	if err != nil {
		return "" // addr is the zero value.
	}
	return addressLabel(block.Addr())
}

// addressLabel formats an address so that it is valid in an object name and in a label value.
func addressLabel(addr netip.Addr) string {
	if addr.Is4() {
		return addr.String()
	}
	groups := make([]string, 8)
	bytes := addr.As16()
	for i := range groups {
		groups[i] = fmt.Sprintf("%02x%02x", bytes[2*i], bytes[2*i+1])
	}
	return strings.Join(groups, "-")
}
