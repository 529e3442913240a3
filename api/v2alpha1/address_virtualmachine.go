// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import "fmt"

// Owners of a network's addresses.
const (
	// AddressOwnerPod gives each pod its own addresses.
	AddressOwnerPod = "Pod"
	// AddressOwnerVirtualMachine gives the pods of one virtual machine the same addresses.
	AddressOwnerVirtualMachine = "VirtualMachine"
)

// AddressVirtualMachine identifies an interface of a KubeVirt virtual machine.
type AddressVirtualMachine struct {
	// name is the name of the VirtualMachineInstance.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	Name string `json:"name"`

	// uid is the UID of the VirtualMachineInstance. Only its pods can share the address.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=128
	UID string `json:"uid"`

	// interface is the interface's name in the pod. For a device without one, it is the claim's name in the pod, the
	// request and the device's index within the request.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=330
	Interface string `json:"interface"`

	// reserved keeps the address after release, for the next VirtualMachineInstance with the same name.
	//
	// +optional
	Reserved bool `json:"reserved,omitempty"`
}

// Label returns the value of [LabelReservation] for this interface of a virtual machine in the namespace.
func (vm AddressVirtualMachine) Label(namespace string) string {
	return hashLabel(fmt.Sprintf("%s:%s:%s", namespace, vm.Name, vm.Interface))
}

// AddressUser is a device that has an address. Its fields have the same meaning as in the address's spec.
type AddressUser struct {
	// node is the device's node.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	Node string `json:"node"`

	// vlan is the device's VLAN. 0 means untagged.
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

	// claim is the claim that the device is prepared for.
	//
	// +required
	Claim AddressOwner `json:"claim"`

	// pod is the pod that has the claim's devices.
	//
	// +required
	Pod AddressOwner `json:"pod"`

	// request is the claim's request that the device satisfies.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=127
	Request string `json:"request"`

	// device is the device's name.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Device string `json:"device"`
}

// FirstUser returns the device that the spec's own fields name.
func (s *CiliumNetworkDriverAddressSpec) FirstUser() AddressUser {
	return AddressUser{
		Node: s.Node, Vlan: s.Vlan, Pool: s.Pool, Claim: s.Claim, Pod: s.Pod, Request: s.Request, Device: s.Device,
	}
}

// IsShared reports whether two pods of a virtual machine have the address.
func (s *CiliumNetworkDriverAddressSpec) IsShared() bool { return s.SecondUser != AddressUser{} }

// Users returns the devices that have the address: none if it is Released or a Service's, and two if it is
// shared.
func (s *CiliumNetworkDriverAddressSpec) Users() []AddressUser {
	switch {
	case s.State == AddressReleased, s.Service != "":
		return nil
	case s.IsShared():
		return []AddressUser{s.FirstUser(), s.SecondUser}
	}
	return []AddressUser{s.FirstUser()}
}

// Without returns the spec of a shared address after one of its users has released it. The other user is then the
// first.
func (s CiliumNetworkDriverAddressSpec) Without(user AddressUser) CiliumNetworkDriverAddressSpec {
	if u := s.SecondUser; u != user {
		s.Node = u.Node
		s.Vlan = u.Vlan
		s.Pool = u.Pool
		s.Claim = u.Claim
		s.Pod = u.Pod
		s.Request = u.Request
		s.Device = u.Device
	}
	s.SecondUser = AddressUser{}
	return s
}
