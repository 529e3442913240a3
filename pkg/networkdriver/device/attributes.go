// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import (
	"maps"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/deviceattribute"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Attributes returns the device's attributes for its ResourceSlice, without those that package pools adds. Unknown
// values are omitted, and so are strings that are long enough for the API server to refuse the whole slice. A share
// has no attributes, because only its shared device is published.
func (i Info) Attributes() map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	if i.ShareOf != "" {
		return nil
	}
	attrs := make(map[resourceapi.QualifiedName]resourceapi.DeviceAttribute, 20)
	setString := func(name resourceapi.QualifiedName, value string) {
		if value != "" && len(value) <= resourceapi.DeviceAttributeMaxValueLength {
			attrs[name] = resourceapi.DeviceAttribute{StringValue: new(value)}
		}
	}
	setInt := func(name resourceapi.QualifiedName, value int64) {
		attrs[name] = resourceapi.DeviceAttribute{IntValue: new(value)}
	}

	setString("ifName", i.Name)
	setString("kernelIfName", i.KernelIfName)
	setString("mac", i.MAC)
	setString("vendor", i.PCI.Vendor)
	setString("deviceID", i.PCI.DeviceID)
	setString("driver", i.PCI.Driver)
	setString("rdmaDevice", i.RDMAName)
	setString("pfName", i.VF.PFName)
	setString("representor", i.VF.Representor)
	setString("linkType", string(i.LinkType))
	setString(types.AttributeMultusDeviceID, i.PCI.Address)
	setString(deviceattribute.StandardDeviceAttributePCIBusID, i.PCI.Address)
	setString(deviceattribute.StandardDeviceAttributePCIeRoot, i.PCI.Root)
	if i.MTU != 0 {
		setInt("mtu", int64(i.MTU))
	}
	if i.VF.PFMTU != 0 {
		setInt("pfMTU", int64(i.VF.PFMTU))
	}
	if i.LinkSpeed != 0 {
		setInt("linkSpeed", int64(i.LinkSpeed))
	}
	if i.isVF() {
		setInt("vfID", int64(i.VF.Index))
		mode := "legacy"
		if i.VF.Representor != "" {
			mode = "switchdev"
		}
		setString("eswitchMode", mode)
	}
	if i.PCI.IOMMUGroup != nil {
		setInt("iommuGroup", *i.PCI.IOMMUGroup)
	}
	if i.PCI.NUMANode != nil {
		setInt(deviceattribute.StandardDeviceAttributeNUMANode, *i.PCI.NUMANode)
	}
	if i.Supports("rdma") {
		// The attribute is published even if it is false: a CEL selector that reads a missing attribute fails, and the
		// scheduler then does not allocate the claim at all.
		attrs["rdma"] = resourceapi.DeviceAttribute{BoolValue: new(i.RDMAName != "")}
	}
	maps.Copy(attrs, i.ExtraAttributes)
	return attrs
}

func (i Info) isVF() bool { return i.Manager == types.DeviceManagerTypeSRIOV }
