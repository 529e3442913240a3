// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package pools

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/blang/semver/v4"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/validation"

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
	given := d.Dev.Attrs()
	attrs := make(map[resourceapi.QualifiedName]resourceapi.DeviceAttribute, len(given)+len(own)+driversOwn)
	var omissions []Omission
	for name, value := range own {
		attrs[resourceapi.QualifiedName(name)] = resourceapi.DeviceAttribute{StringValue: (*string)(&value)}
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		value := given[name]
		reason := checkName(name)
		if reason == "" {
			reason = checkValue(value)
		}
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

// checkName returns why the API server would refuse the name of an attribute, or "".
func checkName(name resourceapi.QualifiedName) string {
	id := string(name)
	if domain, rest, isQualified := strings.Cut(id, "/"); isQualified {
		if len(domain) > resourceapi.DeviceMaxDomainLength || len(validation.IsDNS1123Subdomain(strings.ToLower(domain))) > 0 {
			return fmt.Sprintf("the domain is not a DNS name of at most %d characters", resourceapi.DeviceMaxDomainLength)
		}
		id = rest
	}
	if len(id) > resourceapi.DeviceMaxIDLength || !isIdentifier(id) {
		return fmt.Sprintf("the name is not a C identifier of at most %d characters", resourceapi.DeviceMaxIDLength)
	}
	return ""
}

// checkValue returns why the API server would refuse the value of an attribute, or "". It does not look into lists.
func checkValue(a resourceapi.DeviceAttribute) string {
	isSet := []bool{
		a.IntValue != nil, a.BoolValue != nil, a.StringValue != nil, a.VersionValue != nil,
		len(a.IntValues) > 0, len(a.BoolValues) > 0, len(a.StringValues) > 0, len(a.VersionValues) > 0,
	}
	if first := slices.Index(isSet, true); first < 0 || slices.Contains(isSet[first+1:], true) {
		return "the attribute does not have exactly one value"
	}
	if a.VersionValue != nil {
		if _, err := semver.Parse(*a.VersionValue); err != nil {
			return "the value is not a semantic version, such as 1.2.0"
		}
	}
	switch s := cmp.Or(a.StringValue, a.VersionValue); {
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
