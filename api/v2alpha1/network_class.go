// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

// DriverVFIO is the kernel driver that lets a userspace driver, such as DPDK, use a device. It is the only driver that a
// claim can request.
const DriverVFIO = "vfio-pci"

// ClockAccess is what a pod may do with the PTP hardware clock of its device.
//
// +kubebuilder:validation:Enum=Read;Steer
type ClockAccess string

const (
	// ClockRead lets containers open the clock for reading.
	ClockRead ClockAccess = "Read"
	// ClockSteer also lets them set its time, frequency and pins.
	ClockSteer ClockAccess = "Steer"
)

// NetworkDeviceClass describes the DeviceClass and the claim templates of a network. Any namespace can use the class's
// driver, rdma and clock on another network of the same pools.
//
// +kubebuilder:validation:XValidation:rule="!has(self.driver) || !has(self.podIfName) && !(has(self.rdma) && self.rdma)",message="vfio-pci leaves no interface and no RDMA device: remove podIfName and rdma",fieldPath=".driver"
// +kubebuilder:validation:XValidation:rule="!has(self.driver) || !has(self.clock)",message="vfio-pci leaves no PTP clock: remove clock",fieldPath=".clock"
type NetworkDeviceClass struct {
	// driver binds each device to vfio-pci, for DPDK. A pool of physical NICs needs allowVFIO.
	//
	// +optional
	// +kubebuilder:validation:Enum=vfio-pci
	Driver string `json:"driver,omitempty"`

	// rdma selects devices that support RDMA, and gives containers their RDMA device files.
	//
	// +optional
	RDMA bool `json:"rdma,omitempty"`

	// clock gives containers the device's PTP clock. Steer needs a physical NIC whose clock no other port uses, and so
	// does Read before Linux 6.15.
	//
	// +optional
	Clock ClockAccess `json:"clock,omitempty"`

	// podIfName names the interface in the pod. It defaults to the network's name. Rails name their own interfaces.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=15
	// +kubebuilder:validation:XValidation:rule="self.matches('^[A-Za-z0-9][A-Za-z0-9_.-]*$') && !(self in ['lo', 'eth0', 'all', 'default'])",message="set a name of 1 to 15 letters, digits, '_', '.' and '-', other than lo, eth0, all or default"
	PodIfName string `json:"podIfName,omitempty"`
}

// ClassIfName returns the name that the network's own class gives to the interface in a pod, or "" if it gives none.
func (n *CiliumNetworkDriverNetwork) ClassIfName() string {
	switch class := n.Spec.DeviceClass; {
	case class == nil || class.Driver != "" || len(n.Spec.Rails) > 0:
		return ""
	case class.PodIfName != "":
		return class.PodIfName
	}
	return n.Name
}
