// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import "k8s.io/dynamic-resource-allocation/deviceattribute"

// Topology returns the PCIe root and the NUMA node of a PCI device. A value that sysfs does not have stays zero, and
// the device is published without that attribute.
func Topology(sysfs, addr string) (pcieRoot string, numaNode *int64) {
	root := deviceattribute.WithFSFromRoot(sysfs)
	if attr, err := deviceattribute.GetPCIeRootAttributeByPCIBusID(addr, root); err == nil {
		pcieRoot = *attr.Value.StringValue
	}
	attr, err := deviceattribute.GetNUMANodeAttributeByPCIBusID(addr, deviceattribute.ScalarAttribute, root)
	if err == nil {
		numaNode = attr.Value.IntValue
	}
	return pcieRoot, numaNode
}
