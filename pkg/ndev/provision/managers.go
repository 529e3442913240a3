// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package provision

import (
	"cmp"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

type managerConfigs = v2alpha1.CiliumNetworkDriverDeviceManagerConfig

// section is the configuration of one device manager, in a form that is the same for all of them.
type section struct {
	enabled bool
	// nics are the parents or PFs that it lists.
	nics []string
}

// sectionOf returns nil if the config does not have the device manager.
func sectionOf(spec *configSpec, manager string) *section {
	switch m := cmp.Or(spec.DeviceManagerConfigs, &managerConfigs{}); {
	case manager == devicekind.SRIOV && m.SRIOV != nil:
		return newSection(m.SRIOV.Enabled, m.SRIOV.Ifaces, func(pf v2alpha1.SRIOVDeviceConfig) string { return pf.IfName })
	case manager == devicekind.Macvlan && m.Macvlan != nil:
		s := newSection(m.Macvlan.Enabled, m.Macvlan.Parents, func(p v2alpha1.MacvlanParent) string { return p.IfName })
		for _, p := range m.Macvlan.Ifaces {
			s.nics = append(s.nics, p.ParentIfName)
		}
		return s
	case manager == devicekind.IPvlan && m.IPvlan != nil:
		return newSection(m.IPvlan.Enabled, m.IPvlan.Parents, func(p v2alpha1.IPvlanParent) string { return p.IfName })
	case manager == devicekind.Bridge && m.Bridge != nil:
		return newSection(m.Bridge.Enabled, m.Bridge.Parents, func(p v2alpha1.BridgeParent) string { return p.IfName })
	case manager == devicekind.Netdev && m.Netdev != nil:
		return &section{enabled: m.Netdev.Enabled}
	}
	return nil
}

func newSection[Entry any](enabled bool, entries []Entry, nameOf func(Entry) string) *section {
	s := &section{enabled: enabled}
	for _, e := range entries {
		s.nics = append(s.nics, nameOf(e))
	}
	return s
}

// managersOf returns the configuration of the device managers, which it adds if needed.
func managersOf(spec *configSpec) *managerConfigs {
	spec.DeviceManagerConfigs = cmp.Or(spec.DeviceManagerConfigs, &managerConfigs{})
	return spec.DeviceManagerConfigs
}

// findPF returns the entry of a PF, or nil.
func findPF(spec *configSpec, nic string) *v2alpha1.SRIOVDeviceConfig {
	if m := spec.DeviceManagerConfigs; m != nil && m.SRIOV != nil {
		for i := range m.SRIOV.Ifaces {
			if m.SRIOV.Ifaces[i].IfName == nic {
				return &m.SRIOV.Ifaces[i]
			}
		}
	}
	return nil
}

// ensurePF returns the entry of a PF, which it adds if needed.
func ensurePF(spec *configSpec, nic string) *v2alpha1.SRIOVDeviceConfig {
	if findPF(spec, nic) == nil {
		m := managersOf(spec)
		blueprint.Enable(m, devicekind.SRIOV)
		m.SRIOV.Ifaces = append(m.SRIOV.Ifaces, v2alpha1.SRIOVDeviceConfig{IfName: nic})
	}
	return findPF(spec, nic)
}

// pfSelectors returns the config's selectors of PFs.
func pfSelectors(spec *configSpec) []v2alpha1.SRIOVPFSelector {
	if m := spec.DeviceManagerConfigs; m != nil && m.SRIOV != nil {
		return m.SRIOV.PFSelectors
	}
	return nil
}
