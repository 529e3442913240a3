// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package multus

import (
	"encoding/json"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// ResourceDevicesAnnotation holds the [ResourceDevices] of a pod as JSON. The webhook writes it, and the agent reads it
// from the sandbox. A pod can forge it, but it refers only to the pod's own devices.
const ResourceDevicesAnnotation = "networkdriver.cilium.io/resource-devices"

// maxResourceDevices limits the bytes that the agent decodes while the runtime waits.
const maxResourceDevices = 16 << 10

// OtherContainers stands for the containers that did not request a resource.
const OtherContainers = "*"

// ResourceDevices lists the device requests that replace an extended resource, by resource and container name.
type ResourceDevices map[string]map[string][]string

// ResourceDevicesIn returns nil if the annotation is missing or invalid.
func ResourceDevicesIn(annotations map[string]string) ResourceDevices {
	text := annotations[ResourceDevicesAnnotation]
	if text == "" || len(text) > maxResourceDevices {
		return nil
	}
	var devices ResourceDevices
	if json.Unmarshal([]byte(text), &devices) != nil {
		return nil
	}
	return devices
}

// Variables returns the PCIDEVICE_<RESOURCE> variables that the SR-IOV device plugin would give a container. addresses
// maps the pod's requests to PCI addresses.
func (d ResourceDevices) Variables(container string, addresses map[string]string) map[string]string {
	variables := map[string]string{}
	underscores := strings.NewReplacer(".", "_", "/", "_")
	for resource, byContainer := range d {
		requests, found := byContainer[container]
		if !found {
			requests = byContainer[OtherContainers]
		}
		var list []string
		for _, request := range requests {
			if address := addresses[request]; address != "" {
				list = append(list, address)
			}
		}
		if len(list) > 0 && len(validation.IsQualifiedName(resource)) == 0 {
			variables["PCIDEVICE_"+strings.ToUpper(underscores.Replace(resource))] = strings.Join(list, ",")
		}
	}
	return variables
}
