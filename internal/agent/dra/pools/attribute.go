// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package pools

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/internal/agent/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Describe returns the attributes that the device has in a ResourceSlice of the pool.
func Describe(pool string, own Attributes, d *tables.DRADevice) map[resourceapi.QualifiedName]resourceapi.DeviceAttribute {
	attrs, _ := attributes(pool, own, d)
	return attrs
}

// attributes returns the pool's attributes and the device's valid ones. The NodeConfig schema validates the former. An
// interface name can contain arbitrary bytes, and an application's own manager can return any attributes.
func attributes(pool string, own Attributes, d *tables.DRADevice) (map[resourceapi.QualifiedName]resourceapi.DeviceAttribute, []Omission) {
	const driversOwn = 3
	given := device.AttributesOf(d.Dev)
	attrs := make(map[resourceapi.QualifiedName]resourceapi.DeviceAttribute, len(given)+len(own)+driversOwn)
	var omissions []Omission
	for name, value := range own {
		attrs[resourceapi.QualifiedName(name)] = resourceapi.DeviceAttribute{StringValue: (*string)(&value)}
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		value := given[name]
		reason := checkAttribute(name, value)
		if reason == "" && len(attrs)+driversOwn >= resourceapi.ResourceSliceMaxAttributesAndCapacitiesPerDevice {
			reason = "the device has too many attributes"
		}
		if reason != "" {
			omissions = append(omissions, Omission{Pool: pool, Device: d.Name, Attribute: name, Reason: reason})
			continue
		}
		attrs[name] = value
	}
	manager := d.Manager.String()
	attrs[AttributePool] = resourceapi.DeviceAttribute{StringValue: &pool}
	attrs[AttributeDeviceManager] = resourceapi.DeviceAttribute{StringValue: &manager}
	if _, ok := attrs[types.AttributeMultusDeviceID]; ok {
		attrs[AttributeMultusResourceName] = resourceapi.DeviceAttribute{StringValue: &pool}
	}
	return attrs, omissions
}

// checkAttribute returns why an attribute cannot be published, or "".
func checkAttribute(name resourceapi.QualifiedName, a resourceapi.DeviceAttribute) string {
	id := string(name[strings.IndexByte(string(name), '/')+1:])
	switch s := a.StringValue; {
	case len(id) > resourceapi.DeviceMaxIDLength || !isIdentifier(id):
		return fmt.Sprintf("the name is not a C identifier of at most %d characters", resourceapi.DeviceMaxIDLength)
	case s == nil:
	case len(*s) > resourceapi.DeviceAttributeMaxValueLength:
		return fmt.Sprintf("the value is longer than %d characters", resourceapi.DeviceAttributeMaxValueLength)
	case !utf8.ValidString(*s):
		return "the value is not valid UTF-8"
	}
	return ""
}

// isIdentifier avoids the regular expression of package validation, because each publication checks every name.
func isIdentifier(id string) bool {
	const digits, letters = "0123456789", "_abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	return id != "" && strings.Trim(id, letters+digits) == "" && !strings.Contains(digits, id[:1])
}
