// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package blueprint

import (
	"encoding/json"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

// SkipLimitCheckLabel keeps the chart's policies from checking every new pod against a class. One policy covers all
// classes that have a [ClassName] and a [ResourceName].
const SkipLimitCheckLabel = "networkdriver.cilium.io/skip-limit-check"

// Access describes the class and the claim templates through which pods join a network. The chart's policy
// cilium-network-driver-classes allows the operator only what this file produces.
type Access struct {
	Network string
	// Driver is the name of the DRA driver.
	Driver string
	Pools  []string
	// Rails is true if a claim needs a device of each pool.
	Rails bool
	// IfName is the name of the interface in pods. It may be empty.
	IfName     string
	VFIO, RDMA bool
	// AvoidsVFIO excludes the VFs that someone has left on vfio-pci. They have no interface.
	AvoidsVFIO bool
	Clock      v2alpha1.ClockAccess
	// Conditions narrow the pools' devices, as in [DeviceClass].
	Conditions []string
}

// AccessOf returns the access that a network with the field deviceClass asks for.
func AccessOf(network *v2alpha1.CiliumNetworkDriverNetwork, driver string) Access {
	spec := &network.Spec
	a := Access{
		Network: network.Name, Driver: driver, Pools: spec.AllowedPools(), Rails: len(spec.Rails) > 0,
		IfName: network.ClassIfName(), VFIO: spec.DeviceClass.Driver != "", RDMA: spec.DeviceClass.RDMA,
		Clock: spec.DeviceClass.Clock, AvoidsVFIO: spec.Device == nil || spec.Device.SRIOV != nil,
	}
	if wish := spec.Wish(); wish != nil {
		// Each node decides which pool has the NIC.
		a.Pools = nil
		a.Conditions = []string{Equals(wish.Attribute, "true")}
	}
	if !a.Rails {
		slices.Sort(a.Pools)
	}
	return a
}

// ResourceName returns the extended resource by which pods request a network.
func ResourceName(network string) string { return v2alpha1.DefaultDriverName + "/" + network }

// Equals returns the condition that a device has an attribute of the type string with this value.
func Equals(attribute, value string) string {
	return fmt.Sprintf(`?%s.orValue("") == %q`, attribute, value)
}

// Class returns a DeviceClass with all parameters, so that a pod needs only its name or its limit.
func (a Access) Class() *resourceapi.DeviceClass {
	conditions := slices.Clone(a.Conditions)
	parameters := map[string]any{"network": a.Network}
	if a.IfName != "" {
		parameters["podIfName"] = a.IfName
	}
	if a.VFIO {
		parameters["driver"] = v2alpha1.DriverVFIO
		if !slices.Contains(conditions, isVF()) {
			conditions = append(conditions, a.supportsVFIO())
		}
	} else if a.AvoidsVFIO {
		conditions = append(conditions, fmt.Sprintf(`?driver.orValue("") != %q`, v2alpha1.DriverVFIO))
	}
	if a.Clock != "" {
		parameters["clock"] = a.Clock
	}
	if a.RDMA {
		parameters["rdma"] = true
		conditions = append(conditions, "?rdma.orValue(false)")
	}
	class := DeviceClass(ClassName(a.Network), a.Driver, a.Pools, conditions...)
	class.Labels = map[string]string{SkipLimitCheckLabel: "true"}
	class.Spec.ExtendedResourceName = new(ResourceName(a.Network))
	encoded, _ := json.Marshal(parameters) // It has only strings and booleans.
	class.Spec.Config = []resourceapi.DeviceClassConfiguration{{DeviceConfiguration: Parameters(a.Driver, encoded)}}
	return class
}

func isVF() string { return Equals("deviceManager", devicekind.SRIOV) }

// supportsVFIO is the condition for VFs, and for the physical NICs of a pool with allowVFIO.
func (a Access) supportsVFIO() string {
	return fmt.Sprintf("?allowVFIO.orValue(device.attributes[%q].%s)", a.Driver, isVF())
}

// Classes returns the class, and the forms in which earlier releases have stored it.
func (a Access) Classes() []*resourceapi.DeviceClass {
	classes := []*resourceapi.DeviceClass{a.Class()}
	a.AvoidsVFIO = false
	classes = append(classes, a.Class())
	if a.VFIO { // Release 0.7.0 could bind only VFs to vfio-pci.
		a.Conditions = append(slices.Clone(a.Conditions), isVF())
		classes = append(classes, a.Class())
	}
	return classes
}

// Template returns the claim template for a namespace.
func (a Access) Template(namespace string) *resourceapi.ResourceClaimTemplate {
	template := Template(namespace, a.Network)
	template.Spec.Spec.Devices.Requests = OneDevice(ClassName(a.Network))
	if a.Rails {
		template.Spec.Spec.Devices.Requests = a.railRequests()
	}
	return template
}

// railRequests are named after their pools, unless a pool's name is not that of a request.
func (a Access) railRequests() (requests []resourceapi.DeviceRequest) {
	numbered := slices.ContainsFunc(a.Pools, func(pool string) bool { return len(validation.IsDNS1123Label(pool)) > 0 })
	for i, pool := range a.Pools {
		request := OneDevice(ClassName(a.Network))[0]
		request.Name = pool
		if numbered {
			request.Name = fmt.Sprint("rail", i)
		}
		request.Exactly.Selectors = []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{
			Expression: fmt.Sprintf("device.attributes[%q].pool == %q", a.Driver, pool),
		}}}
		requests = append(requests, request)
	}
	return requests
}
