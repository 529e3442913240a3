// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

const (
	// devicePluginPrefix is the device plugin's default prefix for resource names.
	devicePluginPrefix = "intel.com"
	// generatedConfigMap has a key for each node. The operator derives it from the policies.
	generatedConfigMap = "device-plugin-config"
)

// devicePluginKeys returns the keys of a ConfigMap's data that configure the device plugin.
func devicePluginKeys(data any) []string {
	values, _ := data.(map[string]any)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(values)), func(key string) bool {
		text, _ := values[key].(string)
		return !strings.Contains(text, `"resourceList"`)
	})
}

// readConfigMap reads the ConfigMap of the SR-IOV device plugin. Each resource succeeds or fails by itself.
func (c *converter) readConfigMap(root *fields, name types.NamespacedName) {
	keys, data := devicePluginKeys(root.values["data"]), root.child("data")
	switch {
	case name.Name == generatedConfigMap && !slices.Contains(keys, "config.json"):
		data.ignore(keys...)
		root.source.notef("ignored: the SR-IOV Network Operator generates it; convert the SriovNetworkNodePolicies")
		return
	case len(keys) > 1:
		data.fail("", "has %d configurations and does not say which nodes use each; keep one", len(keys))
		return
	}
	config := data.embedded(keys[0])
	for i, item := range config.list("resourceList") {
		s := c.newSource(fmt.Sprintf("%s: resourceList[%d]", root.source.name, i))
		c.readPluginResource(s.open("", nil, true).mapping("", item, true))
	}
}

func (c *converter) readPluginResource(f *fields) {
	name, selectors := f.text("resourceName"), f.children("selectors")
	switch deviceType := f.text("deviceType"); {
	case name == "":
		f.fail("resourceName", "is missing")
	case deviceType != "" && !strings.EqualFold(deviceType, "netDevice"):
		f.fail("deviceType", "the driver does not support %.64q", deviceType)
	case len(selectors) == 0:
		f.fail("selectors", "is missing")
	}
	key := cmp.Or(f.text("resourcePrefix"), devicePluginPrefix) + "/" + name
	var pools []*pool
	for _, selector := range selectors {
		pools = append(pools, readPluginSelector(selector, key))
	}
	f.source.notef("changed: its pool has only VFs, unless a host-device network uses it; " +
		"a device that several pools match goes to the first by name")
	c.addPools(pools...)
}

func readPluginSelector(f *fields, resourceKey string) *pool {
	p := &pool{
		source: f.source, resourceKey: resourceKey,
		filter: v2alpha1.CiliumNetworkDriverDeviceFilter{
			DeviceManagers: []string{managerSRIOV}, VendorIDs: f.texts("vendors"), DeviceIDs: f.texts("devices"),
			Drivers: f.texts("drivers"), PciAddrs: f.texts("pciAddresses"), PfNames: f.texts("pfNames"),
			PfPciAddrs: f.texts("rootDevices"),
		},
	}
	p.mayBePhysical = len(p.filter.PfNames)+len(p.filter.PfPciAddrs) == 0
	// If one of these selectors were ignored, the pool would take devices that belong elsewhere.
	for _, key := range []string{"ddpProfiles", "pKeys", "acpiIndexes", "auxTypes", "vdpaType"} {
		if f.has(key) {
			f.fail(key, "the driver has no such selector; select the devices by pfNames or pciAddresses")
		}
	}
	kernelDrivers := slices.DeleteFunc(slices.Clone(p.filter.Drivers), func(driver string) bool {
		return driver == vfioDriver || strings.Contains(driver, "uio")
	})
	hasUserspace := len(kernelDrivers) < len(p.filter.Drivers)
	if hasUserspace && len(kernelDrivers) > 0 {
		f.changed("drivers", "claims expect a kernel interface; give the VFs for DPDK their own resource")
	}
	if slices.Contains(kernelDrivers, "mlx5_ib") {
		f.source.notef("%s: mlx5_ib is not a PCI driver and matches no VF; write mlx5_core", f.pathOf("drivers"))
	}
	p.class = readClass(f, "drivers", hasUserspace && len(kernelDrivers) == 0)
	for _, linkType := range f.texts("linkTypes") {
		attribute, isKnown := map[string]string{"ether": "ethernet", "infiniband": "infiniband"}[linkType]
		if !isKnown {
			f.fail("linkTypes", "%.64q is not ether or infiniband", linkType)
		}
		p.class.linkTypes = append(p.class.linkTypes, attribute)
	}
	return p
}
