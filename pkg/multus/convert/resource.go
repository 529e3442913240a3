// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"reflect"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

const vfioDriver = "vfio-pci"

// resource is a set of interchangeable devices, and becomes a DeviceClass.
type resource struct {
	// name is the name of the resource's first pool.
	name string
	// device is how a NetworkAttachmentDefinition asks for the resource.
	device string
	class
	// poolCount is the highest number of pools that the resource has on a node. A resource may need several pools,
	// because one filter cannot express every union of devices.
	poolCount int
	// mtu is the MTU that the operator gave the resource's VFs.
	mtu int32
	// hasNetwork is true if an attachment uses the resource.
	hasNetwork bool
	// extendedName is the limit by which pods without a network request the resource, or "".
	extendedName string
	// plugin goes into its class. In a restricted pool, only a class can give pods the sysctls of a CNI plugin.
	plugin string
	poolGrants
	// host is set if the resource is the one device with this address in the pools of another resource.
	host    *resource
	address devicematch.PCIAddress
}

// class is what a DeviceClass adds to its pools.
type class struct {
	driver      string
	rdma, vhost bool
	linkTypes   []string
}

// parameters are claim parameters. The agent's type for them builds only on Linux.
type parameters struct {
	Network       string            `json:"network,omitempty"`
	Vlan          int32             `json:"vlan,omitempty"`
	MTU           int32             `json:"mtu,omitempty"`
	MAC           string            `json:"mac,omitempty"`
	Addresses     []netip.Prefix    `json:"addresses,omitempty"`
	KeepAddresses bool              `json:"keepAddresses,omitempty"`
	CNI           cniParameter      `json:"cni,omitzero"`
	SysctlIPv4    map[string]string `json:"interfaceSysctlIPv4,omitempty"`
	SysctlIPv6    map[string]string `json:"interfaceSysctlIPv6,omitempty"`
	BridgePort    bridgePort        `json:"bridgePort,omitzero"`
	Bond          *bondParameter    `json:"bond,omitempty"`
	Driver        string            `json:"driver,omitempty"`
	RDMA          bool              `json:"rdma,omitempty"`
	Vhost         bool              `json:"vhost,omitempty"`
}

type routeParameter struct {
	To     netip.Prefix `json:"to"`
	Via    netip.Addr   `json:"via,omitzero"`
	Metric int32        `json:"metric,omitempty"`
	Table  int32        `json:"table,omitempty"`
}

type cniParameter struct {
	Plugin        string           `json:"plugin"`
	Gateways      []netip.Addr     `json:"gateways,omitempty"`
	Routes        []routeParameter `json:"routes,omitempty"`
	SourceRouting *sourceRouting   `json:"sourceRouting,omitempty"`
	TxQueueLength *int32           `json:"txQueueLength,omitempty"`
}

type sourceRouting struct {
	Table            int32        `json:"table,omitempty"`
	KeepSubnetRoutes bool         `json:"keepSubnetRoutes,omitempty"`
	Gateways         []netip.Addr `json:"gateways,omitempty"`
}

type bondParameter struct {
	Mode        string `json:"mode"`
	AllowSamePF bool   `json:"allowSamePF"`
}

// opaque returns the parameters as a configuration for the driver, or false if none is set.
func (c *converter) opaque(p parameters) (resourceapi.DeviceConfiguration, bool) {
	raw, _ := json.Marshal(p) // Marshaling cannot fail for these field types.
	return blueprint.Parameters(c.DriverName, raw), string(raw) != "{}"
}

// resource returns the resource with a key, and creates it if needed. Its name omits the key's prefix.
func (c *converter) resource(key string) (r *resource, isNew bool) {
	r = c.resources[key]
	if r != nil {
		return r, false
	}
	c.resources[key] = &resource{name: c.resourceNames.take(path.Base(key), key), device: key}
	return c.resources[key], true
}

// findResource returns the key of the input's extended resource that a name refers to, or "". A flag of the device
// plugin can change the prefix, so a resource with another prefix matches unless that is ambiguous.
func (c *converter) findResource(name string) string {
	if name == "" || c.resources[name] != nil {
		return name
	}
	var found []string
	for _, p := range c.pools {
		if path.Base(p.resourceKey) == path.Base(name) && !slices.Contains(found, p.resourceKey) {
			found = append(found, p.resourceKey)
		}
	}
	if len(found) != 1 {
		return ""
	}
	return found[0]
}

// readClass reads the settings that a policy and a selector of the device plugin have in common.
func readClass(f *fields, vfio bool) class {
	k := class{rdma: f.flag("isRdma"), vhost: f.flag("needVhostNet")}
	if vfio {
		k.driver = vfioDriver
		f.source.advise("A VF is bound to vfio-pci only while a claim has it.")
	}
	switch {
	case k.rdma && vfio:
		k.rdma = false
		f.dropped("isRdma", "a VF on vfio-pci has no RDMA device")
	case k.rdma:
		f.source.advise("For isRdma, nodes need the exclusive RDMA namespace mode, or allowSharedRDMA: true in the pool.")
	case k.vhost && !vfio:
		k.vhost = false
		f.dropped("needVhostNet", "the driver adds /dev/vhost-net only with vfio-pci or RDMA")
	}
	return k
}

// setClass gives the resource the settings of its first pool.
func (r *resource) setClass(p *pool, isNew bool) {
	if isNew {
		r.class = p.class
		r.mtu = p.mtu
		r.device = p.device()
	} else if !reflect.DeepEqual(r.class, p.class) || r.mtu != p.mtu {
		p.source.notef("changed: resource %s has another device type, link type, RDMA, vhost or MTU setting "+
			"elsewhere, which applies here too; give each kind of device its own resource", p.resourceKey)
	}
}

// poolName returns the name of the resource's i-th pool on a node.
func (r *resource) poolName(i int) string {
	if i == 0 {
		return r.name
	}
	return fmt.Sprintf("%s.%d", r.name, i+1)
}

func (r *resource) poolNames() []string {
	names := make([]string, max(r.poolCount, 1))
	for i := range names {
		names[i] = r.owner().poolName(i)
	}
	return names
}

func (r *resource) className() string { return blueprint.ClassName(r.name) }

func (c *converter) deviceClasses() []runtime.Object {
	var classes []runtime.Object
	for _, r := range slices.SortedFunc(maps.Values(c.resources), func(a, b *resource) int {
		return cmp.Compare(a.name, b.name)
	}) {
		p := parameters{Driver: r.driver, RDMA: r.rdma, Vhost: r.vhost, CNI: cniParameter{Plugin: r.plugin}}
		class := c.deviceClass(r.className(), r, p)
		class.Annotations = r.annotations()
		if r.extendedName != "" {
			class.Spec.ExtendedResourceName = &r.extendedName
		}
		classes = append(classes, class)
	}
	return classes
}

// deviceClass returns a class for the devices of a resource.
func (c *converter) deviceClass(name string, r *resource, p parameters) *resourceapi.DeviceClass {
	var conditions []string
	if r.rdma {
		conditions = append(conditions, "?rdma.orValue(false)")
	}
	if len(r.linkTypes) > 0 {
		conditions = append(conditions, `?linkType.orValue("") in `+blueprint.CELList(r.linkTypes))
	}
	class := blueprint.DeviceClass(name, c.DriverName, r.poolNames(), conditions...)
	r.selectAddress(class)
	if config, isSet := c.opaque(p); isSet {
		class.Spec.Config = []resourceapi.DeviceClassConfiguration{{DeviceConfiguration: config}}
	}
	return class
}
