// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/strictjson"
)

// Limits of the parameter cni. The driver's own routing tables have higher numbers than maxCNITable.
const maxCNITable, maxCNIInterfaces, maxTxQueueLength = 1<<20 - 1, 32, 100_000

// The kernel's routing tables that cannot be named.
const mainTable, localTable = 254, 255

// PluginAMDHostDevice is the CNI plugin that keeps a NIC's addresses, but none of its other configuration.
const PluginAMDHostDevice = "amd-host-device"

var cniPlugins = []string{
	PluginAMDHostDevice, "bond", "bridge", "host-device", "ib-sriov", "ipoib", "ipvlan", "macvlan", "sriov", "vlan",
}

// CNIConfig makes the agent configure an interface as CNI plugins and Multus would. Above all, a route may then repeat
// a destination of the pod, and wins over the routes that were there first. The converter and the webhook write it.
type CNIConfig struct {
	// Plugin is the type of the main plugin, whose default sysctls replace those of the driver. It may be empty.
	Plugin string `json:"plugin,omitempty"`
	// Gateways are the routers of the device's addresses.
	Gateways []netip.Addr `json:"gateways,omitempty"`
	// Routes follow the device's other routes. One without a next hop uses the first gateway of its family, if any.
	Routes []Route `json:"routes,omitempty"`
	// SourceRouting stands for the plugin sbr.
	SourceRouting *SourceRouting `json:"sourceRouting,omitempty"`
	// TxQueueLength is the length of the transmit queue in packets, or nil to keep it.
	TxQueueLength *int `json:"txQueueLength,omitempty"`
	// ReplaceDefaultRoutes makes preferred routes the only default routes of the main table.
	ReplaceDefaultRoutes bool `json:"replaceDefaultRoutes,omitempty"`
	// Before names the interfaces that Multus would add later. The agent attaches devices in any order.
	Before []string `json:"before,omitempty"`
}

// SourceRouting moves a device's routes from the main table into one table for each of its addresses.
type SourceRouting struct {
	// Table, if it is not 0, is the table for all addresses. The routes then stay where they are.
	Table int `json:"table,omitempty"`
	// KeepSubnetRoutes leaves the routes to the addresses' subnets in the main table too.
	KeepSubnetRoutes bool `json:"keepSubnetRoutes,omitempty"`
	// Gateways has at most one router for each IP family. It serves all addresses, in place of their own gateways.
	Gateways []netip.Addr `json:"gateways,omitempty"`
}

// CNISettings returns the parameter cni, or zero.
func (c DeviceConfig) CNISettings() CNIConfig { return ptr.Deref(c.CNI, CNIConfig{}) }

// BringsAddresses reports whether the device has inline addresses although it joins a network. The network then
// supplies only the settings of the link, as a main plugin does beside the IPAM plugin static.
func (c DeviceConfig) BringsAddresses() bool {
	return c.CNI != nil && c.Network != "" && len(c.Addresses) > 0 && c.Addresses[0].IsInline()
}

// BeyondCNIOf returns the parameters without the fields of cni that only repeat those of a class. A claim's cni
// replaces the whole cni of its class, so the webhook must repeat them to add what depends on the pod.
func (c DeviceConfig) BeyondCNIOf(class DeviceConfig) DeviceConfig {
	if c.CNI == nil || class.CNI == nil {
		return c
	}
	own := *c.CNI
	clearIfEqual(&own.Gateways, class.CNI.Gateways)
	clearIfEqual(&own.Routes, class.CNI.Routes)
	clearIfEqual(&own.SourceRouting, class.CNI.SourceRouting)
	clearIfEqual(&own.TxQueueLength, class.CNI.TxQueueLength)
	c.CNI = &own
	return c
}

func clearIfEqual[T any](field *T, other T) {
	if reflect.DeepEqual(*field, other) {
		*field = *new(T)
	}
}

// Gateway returns the first gateway in the family of an address, or zero.
func (c CNIConfig) Gateway(family netip.Addr) netip.Addr {
	for _, gateway := range c.Gateways {
		if gateway.Is4() == family.Is4() {
			return gateway
		}
	}
	return netip.Addr{}
}

// withRoutes returns a copy of the IP configuration, which may be nil, with the resolved routes of c.
func (c CNIConfig) withRoutes(n *Network) *Network {
	all := ptr.Deref(n, Network{})
	all.Routes = slices.Clip(all.Routes)
	for _, r := range c.Routes {
		if all.DHCP != nil && len(all.Addresses) == 0 {
			break // the routes follow the lease
		}
		r.Via = cmp.Or(r.Via, c.Gateway(r.To.Addr()))
		all.Routes = append(all.Routes, r.Resolve(all.Addresses))
	}
	return &all
}

func (c CNIConfig) sourceGateways() []netip.Addr {
	return ptr.Deref(c.SourceRouting, SourceRouting{}).Gateways
}

func parseCNI(raw json.RawMessage) (*CNIConfig, error) {
	_, err := parseObject(raw,
		"before", "gateways", "plugin", "replaceDefaultRoutes", "routes", "sourceRouting", "txQueueLength")
	if err != nil {
		return nil, err
	}
	c := &CNIConfig{}
	if err := strictjson.Unmarshal(raw, c); err != nil {
		return nil, fmt.Errorf("%.200s", err)
	}
	// A stored configuration has no empty lists, and must equal the parsed one.
	c.Gateways = slices.Concat(c.Gateways)
	c.Routes = slices.Concat(c.Routes)
	c.Before = slices.Concat(c.Before)
	if c.SourceRouting != nil {
		c.SourceRouting.Gateways = slices.Concat(c.SourceRouting.Gateways)
	}
	return c, nil
}

// checkCNI refuses a parameter cni that is invalid or that the device could not apply.
func (c DeviceConfig) checkCNI() error {
	cni := c.CNISettings()
	if c.Driver != "" && (cni.SourceRouting != nil || cni.TxQueueLength != nil) {
		return fmt.Errorf("cni: driver %s leaves no interface for sourceRouting or txQueueLength; remove them", c.Driver)
	}
	if err := cni.check(); err != nil {
		return fmt.Errorf("cni.%w", err)
	}
	return nil
}

func (c CNIConfig) check() error {
	isNoRouter := func(a netip.Addr) bool { return !ipspec.IsUnicast(a) || a.Is4In6() || a.Zone() != "" }
	isNoName := func(name string) bool { return ValidatePodIfName(name) != nil }
	switch length := ptr.Deref(c.TxQueueLength, 0); {
	case c.Plugin != "" && !slices.Contains(cniPlugins, c.Plugin):
		return fmt.Errorf("plugin: %.64q is not one of %s", c.Plugin, strings.Join(cniPlugins, ", "))
	case len(c.Gateways) > MaxAddresses || slices.ContainsFunc(c.Gateways, isNoRouter):
		return fmt.Errorf("gateways: must be at most %d unicast addresses", MaxAddresses)
	case len(c.sourceGateways()) > 2 || slices.ContainsFunc(c.sourceGateways(), isNoRouter):
		return errors.New("sourceRouting.gateways: must be at most 2 unicast addresses")
	case len(c.sourceGateways()) == 2 && c.sourceGateways()[0].Is4() == c.sourceGateways()[1].Is4():
		return errors.New("sourceRouting.gateways: both are in one IP family; remove one")
	case len(c.Before) > maxCNIInterfaces || slices.ContainsFunc(c.Before, isNoName):
		return fmt.Errorf("before: must be at most %d names of interfaces other than eth0", maxCNIInterfaces)
	case length < 0 || length > maxTxQueueLength:
		return fmt.Errorf("txQueueLength: %d is not in 0..%d", length, maxTxQueueLength)
	case len(c.Routes) > MaxRoutes:
		return fmt.Errorf("routes: at most %d are allowed", MaxRoutes)
	case c.SourceRouting != nil && !isCNITable(c.SourceRouting.Table):
		return fmt.Errorf("sourceRouting.table: must be 1 to %d, but not the main or local table", maxCNITable)
	}
	for i, r := range c.Routes {
		hasOtherFields := r != Route{To: r.To, Via: r.Via, Metric: r.Metric, Table: r.Table}
		viaHasOtherFamily := r.Via.IsValid() && r.Via.Is4() != r.To.Addr().Is4()
		viaIsNoRouter := r.Via.IsValid() && isNoRouter(r.Via) && !r.Via.IsUnspecified()
		if !isWellFormed(r) || hasOtherFields || viaHasOtherFamily || viaIsNoRouter {
			return fmt.Errorf("routes[%d]: needs a subnet in to, and may have a router of its family in via, a metric, "+
				"and a table up to %d other than the main or local table", i, maxCNITable)
		}
	}
	return nil
}

func isCNITable(table int) bool {
	return table >= 0 && table <= maxCNITable && table != mainTable && table != localTable
}
