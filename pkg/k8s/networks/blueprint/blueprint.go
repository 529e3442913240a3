// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package blueprint builds the objects of a network for the programs that generate them: the converter, the operator,
// and the command "kubectl ndev create".
//
// It must not import the agent's packages, which build only on Linux.
package blueprint

import (
	"cmp"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

// Enable adds an enabled device manager to the configuration, unless the configuration has that manager.
func Enable(m *v2alpha1.CiliumNetworkDriverDeviceManagerConfig, manager string) {
	switch manager {
	case devicekind.SRIOV:
		m.SRIOV = cmp.Or(m.SRIOV, &v2alpha1.SRIOVDeviceManagerConfig{Enabled: true})
	case devicekind.Netdev:
		m.Netdev = cmp.Or(m.Netdev, &v2alpha1.NetdevDeviceManagerConfig{Enabled: true})
	case devicekind.Macvlan:
		m.Macvlan = cmp.Or(m.Macvlan, &v2alpha1.MacvlanDeviceManagerConfig{Enabled: true})
	case devicekind.Bridge:
		m.Bridge = cmp.Or(m.Bridge, &v2alpha1.BridgeDeviceManagerConfig{Enabled: true})
	case devicekind.IPoIB:
		m.IPoIB = cmp.Or(m.IPoIB, &v2alpha1.IPoIBDeviceManagerConfig{Enabled: true})
	case devicekind.IPvlan:
		m.IPvlan = cmp.Or(m.IPvlan, &v2alpha1.IPvlanDeviceManagerConfig{Enabled: true})
	}
}

// Parent is a parent of any kind. Create applies only to a bridge, and Mode and RDMA only to the other kinds.
type Parent struct {
	IfName, Mode string
	Create, RDMA bool
}

// AddParent enables a device manager that has parents, and adds one.
func AddParent(m *v2alpha1.CiliumNetworkDriverDeviceManagerConfig, manager string, p Parent) {
	Enable(m, manager)
	switch manager {
	case devicekind.Macvlan:
		m.Macvlan.Parents = append(m.Macvlan.Parents,
			v2alpha1.MacvlanParent{IfName: p.IfName, Mode: p.Mode, Links: v2alpha1.NetworkLinks, RDMA: p.RDMA})
	case devicekind.Bridge:
		m.Bridge.Parents = append(m.Bridge.Parents,
			v2alpha1.BridgeParent{IfName: p.IfName, Create: p.Create, Links: v2alpha1.NetworkLinks})
	case devicekind.IPoIB:
		m.IPoIB.Parents = append(m.IPoIB.Parents,
			v2alpha1.IPoIBParent{IfName: p.IfName, Mode: p.Mode, Links: v2alpha1.NetworkLinks, RDMA: p.RDMA})
	case devicekind.IPvlan:
		m.IPvlan.Parents = append(m.IPvlan.Parents,
			v2alpha1.IPvlanParent{IfName: p.IfName, Mode: p.Mode, Links: v2alpha1.NetworkLinks, RDMA: p.RDMA})
	}
}

// Network returns a network.
func Network(name string, spec v2alpha1.CiliumNetworkDriverNetworkSpec) *v2alpha1.CiliumNetworkDriverNetwork {
	return &v2alpha1.CiliumNetworkDriverNetwork{
		TypeMeta:   metav1.TypeMeta{APIVersion: v2alpha1.SchemeGroupVersion.String(), Kind: v2alpha1.NetworkKind},
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       spec,
	}
}

// Namespaces returns a selector for the namespaces with these names.
func Namespaces(names []v2alpha1.LabelValue) *v2alpha1.LabelSelector {
	return &v2alpha1.LabelSelector{MatchExpressions: []v2alpha1.LabelSelectorRequirement{{
		Key: corev1.LabelMetadataName, Operator: metav1.LabelSelectorOpIn, Values: names,
	}}}
}

// ClassName returns the name of the DeviceClass for a pool or a network.
func ClassName(name string) string { return name + "." + v2alpha1.DefaultDriverName }

// DeviceClass returns a class for the driver's devices that are in one of the pools and meet all conditions. A
// condition is CEL that starts with the name of an attribute. Without pools, only the conditions count.
func DeviceClass(name, driver string, pools []string, conditions ...string) *resourceapi.DeviceClass {
	terms := []string{fmt.Sprintf("device.driver == %q", driver)}
	if len(pools) > 0 || len(conditions) == 0 {
		conditions = append([]string{"pool in " + CELList(pools)}, conditions...)
	}
	for _, condition := range conditions {
		terms = append(terms, fmt.Sprintf("device.attributes[%q].%s", driver, condition))
	}
	return &resourceapi.DeviceClass{
		TypeMeta:   metav1.TypeMeta{APIVersion: resourceapi.SchemeGroupVersion.String(), Kind: "DeviceClass"},
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: resourceapi.DeviceClassSpec{Selectors: []resourceapi.DeviceSelector{{
			CEL: &resourceapi.CELDeviceSelector{Expression: strings.Join(terms, " &&\n")},
		}}},
	}
}

// CELList quotes names that need no escaping.
func CELList(names []string) string { return `["` + strings.Join(names, `", "`) + `"]` }

// Parameters wraps claim parameters, which are a JSON object, for a class or a claim.
func Parameters(driver string, parameters []byte) resourceapi.DeviceConfiguration {
	return resourceapi.DeviceConfiguration{Opaque: &resourceapi.OpaqueDeviceConfiguration{
		Driver: driver, Parameters: runtime.RawExtension{Raw: parameters},
	}}
}

// Template returns a claim template without requests.
func Template(namespace, name string) *resourceapi.ResourceClaimTemplate {
	return &resourceapi.ResourceClaimTemplate{
		TypeMeta:   metav1.TypeMeta{APIVersion: resourceapi.SchemeGroupVersion.String(), Kind: "ResourceClaimTemplate"},
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
	}
}

// OneDevice returns the requests of a claim for one device of the class.
func OneDevice(class string) []resourceapi.DeviceRequest {
	return []resourceapi.DeviceRequest{{Name: "net", Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: class}}}
}

// Manifest returns a new object without the fields that the API server fills in. A template's requests keep their
// defaults: they are an atomic list, which Argo CD compares as a whole.
func Manifest(object runtime.Object) (*unstructured.Unstructured, error) {
	if template, ok := object.(*resourceapi.ResourceClaimTemplate); ok {
		object = WithDefaults(template)
	}
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(object)
	if err != nil {
		return nil, err
	}
	for _, path := range []string{
		"status", "spec.metadata", "spec.spec.draRegistrationRetryInterval", "spec.spec.draRegistrationTimeout",
		"spec.spec.draRegistrationMaxAttempts",
	} {
		unstructured.RemoveNestedField(content, strings.Split(path, ".")...)
	}
	return &unstructured.Unstructured{Object: content}, nil
}

// WithDefaults returns a copy of a template whose requests are as the API server stores them.
func WithDefaults(template *resourceapi.ResourceClaimTemplate) *resourceapi.ResourceClaimTemplate {
	template = template.DeepCopy()
	for _, request := range template.Spec.Spec.Devices.Requests {
		if exact := request.Exactly; exact != nil {
			setCountDefaults(&exact.AllocationMode, &exact.Count)
		}
		for i := range request.FirstAvailable {
			setCountDefaults(&request.FirstAvailable[i].AllocationMode, &request.FirstAvailable[i].Count)
		}
	}
	return template
}

func setCountDefaults(mode *resourceapi.DeviceAllocationMode, count *int64) {
	*mode = cmp.Or(*mode, resourceapi.DeviceAllocationModeExactCount)
	if *mode != resourceapi.DeviceAllocationModeAll {
		*count = cmp.Or(*count, 1)
	}
}
