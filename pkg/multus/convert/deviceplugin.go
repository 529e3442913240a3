// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
)

const (
	// devicePluginPrefix is the device plugin's default prefix for resource names.
	devicePluginPrefix = "intel.com"
	// generatedConfigMap has a key for each node. The operator derives it from the policies.
	generatedConfigMap = "device-plugin-config"

	keepDevicePlugin = "keep the device plugin, and remove the converted resources from its configuration"
)

var pluginConfigKey = regexp.MustCompile(`(?is)^\s*\{.*"(resourceList"|configList".*"resourceName")`)

// devicePluginKeys returns the keys of a ConfigMap's data that configure the device plugin.
func devicePluginKeys(data any) (keys []string) {
	values, _ := data.(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if text, _ := values[key].(string); pluginConfigKey.MatchString(text) {
			keys = append(keys, key)
		}
	}
	return keys
}

// readConfigMap reads the ConfigMap of the SR-IOV device plugin or of the shared RDMA device plugin.
func (c *converter) readConfigMap(root *fields, name types.NamespacedName) {
	keys := devicePluginKeys(root.values["data"])
	data := root.child("data")
	switch {
	case name.Name == generatedConfigMap && !slices.Contains(keys, "config.json"):
		data.ignore(keys...)
		root.source.notef("ignored: the SR-IOV Network Operator generates it; convert the SriovNetworkNodePolicies")
		return
	case len(keys) > 1:
		data.fail("", "has %d configurations and does not say which nodes use each; keep one", len(keys))
		return
	}
	c.readPluginConfig(data.embedded(keys[0]), nil)
}

// readPluginConfig reads the resources of a device plugin. Each succeeds or fails by itself. nodes are the labels of
// the nodes on which the plugin runs.
func (c *converter) readPluginConfig(config *fields, nodes map[string]string) {
	config.ignore("periodicUpdateInterval")
	readEach := func(key string, read func(*fields)) {
		for i, item := range config.list(key) {
			s := c.newSource(fmt.Sprintf("%s: %s[%d]", config.source.name, key, i))
			read(s.open("", nil, true).mapping("", item, true))
		}
	}
	readEach("resourceList", func(f *fields) { c.readPluginResource(f, nodes) })
	readEach("configList", c.readSharedRDMA)
}

func (c *converter) readPluginResource(f *fields, nodes map[string]string) {
	name := f.text("resourceName")
	selectors := f.children("selectors")
	switch deviceType := f.text("deviceType"); {
	case name == "":
		f.fail("resourceName", "is missing")
	case strings.EqualFold(deviceType, "accelerator"):
		f.source.isAccelerator = true
		f.fail("deviceType", "the driver serves no accelerator; %s", keepDevicePlugin)
	case deviceType != "" && !strings.EqualFold(deviceType, "netDevice"):
		f.fail("deviceType", "the driver does not support %.64q", deviceType)
	case len(selectors) == 0:
		f.fail("selectors", "is missing")
	}
	key := cmp.Or(f.text("resourcePrefix"), devicePluginPrefix) + "/" + name
	c.definedBy[key] = f.source
	var pools []*pool
	for _, selector := range selectors {
		p := readPluginSelector(selector, key, nodes)
		p.reportedTopology = !f.flag("excludeTopology")
		pools = append(pools, p)
	}
	f.source.advise("A resource of the device plugin has only VFs if all its networks are of type sriov. " +
		"A device that several pools match goes to the first by name.")
	c.addPools(pools...)
}

func isUserspaceDriver(name string) bool { return name == vfioDriver || strings.Contains(name, "uio") }

func readPluginSelector(f *fields, resourceKey string, nodes map[string]string) *pool {
	p := &pool{
		source: f.source, resourceKey: resourceKey, nodes: nodes,
		filter: v2alpha1.CiliumNetworkDriverDeviceFilter{
			DeviceManagers: []string{devicekind.SRIOV}, VendorIDs: f.texts("vendors"), DeviceIDs: f.texts("devices"),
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
	var kernelDrivers []string
	for _, driver := range p.filter.Drivers {
		if !isUserspaceDriver(driver) {
			kernelDrivers = append(kernelDrivers, driver)
		}
	}
	hasUserspace := len(kernelDrivers) < len(p.filter.Drivers)
	if hasUserspace && len(kernelDrivers) > 0 {
		f.changed("drivers", "claims expect a kernel interface; give the devices for DPDK their own resource")
	}
	if len(p.filter.Drivers) == 0 && !f.flag("isRdma") {
		f.source.notef("%s: changed: without drivers, a kernel interface is assumed; for DPDK, add drivers: [vfio-pci]",
			f.path)
	}
	if slices.Contains(kernelDrivers, "mlx5_ib") {
		f.source.notef("%s: mlx5_ib is not a PCI driver and matches no VF; write mlx5_core", f.pathOf("drivers"))
	}
	p.class = readClass(f, hasUserspace && len(kernelDrivers) == 0)
	for _, linkType := range f.texts("linkTypes") {
		var attribute string
		switch linkType {
		case "ether":
			attribute = "ethernet"
		case "infiniband":
			attribute = linkInfiniBand
		default:
			f.fail("linkTypes", "%.64q is not ether or infiniband", linkType)
		}
		p.class.linkTypes = append(p.class.linkTypes, attribute)
	}
	return p
}
