// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package pools

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// NodeState is the state of a node, as far as it decides the effect of a pool's settings.
type NodeState struct {
	// Devices is the inventory, and Allocations are the prepared devices.
	Devices     []*tables.DRADevice
	Allocations []*tables.DRAAllocation
	// Skipped has a key for each enabled device manager, with the devices that the manager does not publish.
	Skipped map[types.DeviceManagerType][]types.Skipped
	// Taints is true if the API server stores device taints, and Sharing if it stores consumable capacity.
	Taints, Sharing bool
}

// Explain returns a message for each pool that is empty or has a setting without effect on the node.
func Explain(configs []v2alpha1.CiliumNetworkDriverDevicePoolConfig, node NodeState) map[string]string {
	assignment, _ := Assign(slices.Values(node.Devices), slices.Values(node.Allocations), configs)
	messages := map[string]string{}
	for _, pool := range configs {
		members := assignment[pool.PoolName]
		var notes []string
		withheld := node.policyRouted(pool.PoolName)
		switch {
		case pool.Filter == nil:
			notes = []string{"the pool has no filter, so it matches no device; filter: {} matches all"}
		case len(members) == 0 && withheld != nil:
			notes = invalidRanges(pool.Filter)
		case len(members) == 0:
			notes = append(invalidRanges(pool.Filter), node.whyEmpty(pool.Filter, assignment))
		default:
			notes = slices.Concat(invalidRanges(pool.Filter), unusedValues(pool.Filter, members),
				node.ineffective(pool, members))
		}
		notes = append(notes, withheld...)
		if len(notes) > 0 {
			messages[pool.PoolName] = strings.Join(notes, "; ")
		}
	}
	return messages
}

// policyRouted names the devices that the pool lacks only because of their default routes.
func (n NodeState) policyRouted(pool string) (notes []string) {
	var wanted []types.Skipped
	for _, manager := range slices.Sorted(maps.Keys(n.Skipped)) {
		for _, s := range n.Skipped[manager] {
			if s.WantedBy == pool {
				wanted = append(wanted, s)
			}
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	cause := fmt.Sprintf("%s is not published: %s", wanted[0].Device, wanted[0].Reason)
	if len(wanted) > 1 {
		cause += fmt.Sprintf(", and the same holds for %d more", len(wanted)-1)
	}
	return []string{problem.Sprintf("%s", cause).Fix("if the node does not need that route, set policyRouted: true in " +
		"the pool's filter, as kubectl ndev create --policy-routed does")}
}

func invalidRanges(f *filter) (notes []string) {
	for _, value := range slices.Concat(f.PfNames, f.PfPciAddrs) {
		if _, _, err := devicematch.SplitVFs(value); err != nil {
			notes = append(notes, fmt.Sprintf("%s: %v", value, err))
		}
	}
	return notes
}

// whyEmpty explains why a pool with the filter has no device.
func (n NodeState) whyEmpty(f *filter, assignment Assignment) string {
	for _, other := range slices.Sorted(maps.Keys(assignment)) {
		for _, row := range assignment[other] {
			if row.Dev.Match(f) {
				return problem.Sprintf("all matching devices are in other pools, such as %s in %s", row.Name, other).
					Fix("make the filters disjoint")
			}
		}
	}
	const prefix = "no device matches: "
	var skipped []types.Skipped
	enabled := false
	for _, manager := range slices.Sorted(maps.Keys(n.Skipped)) {
		if len(f.DeviceManagers) == 0 || slices.Contains(f.DeviceManagers, manager.String()) {
			enabled = true
			skipped = append(skipped, n.Skipped[manager]...)
		}
	}
	if !enabled {
		return prefix + problem.Sprintf("no device manager of this pool is running").
			Fix("set enabled: true in deviceManagerConfigs")
	}
	if i := slices.IndexFunc(skipped, func(s types.Skipped) bool { return mentions(f, s) }); i >= 0 {
		return fmt.Sprintf("%sthe nearest, %s, is not published: %s", prefix, skipped[i].Device, skipped[i].Reason)
	}
	message := cmp.Or(nearestMiss(f, n.Devices), "the pool's device managers have found none")
	if len(f.IfNames) > 0 && len(f.DeviceManagers) > 0 {
		message += " " + device.Candidates(n.ifNames(f.DeviceManagers))
	}
	if len(skipped) > 0 {
		message += "; skippedDevices lists those that are not published"
	}
	return prefix + message
}

// ifNames returns the values of a filter's ifNames that would match a device of these managers.
func (n NodeState) ifNames(managers []string) (names []string) {
	for _, row := range n.Devices {
		info := device.InfoOf(row.Dev)
		if slices.Contains(managers, info.Manager.String()) && !info.IsShared() && info.KernelIfName != "" {
			names = append(names, info.KernelIfName)
		}
	}
	return names
}

// mentions reports whether the filter names the skipped device, or an interface that the reason is about.
func mentions(f *filter, s types.Skipped) bool {
	words := append(strings.FieldsFunc(s.Reason, func(r rune) bool { return strings.ContainsRune(" ,:;", r) }), s.Device)
	for _, value := range slices.Concat(f.IfNames, f.PfNames, f.ParentIfNames) {
		name, _, _ := devicematch.SplitVFs(value)
		if slices.Contains(words, name) {
			return true
		}
	}
	return devicematch.HasPCIAddress(f.PciAddrs, s.Device)
}

// unusedValues names the filter's names and addresses that select none of the pool's devices. IDs and drivers are left
// out, because one filter often lists the IDs and drivers of several kinds of nodes.
func unusedValues(f *filter, members []*tables.DRADevice) (notes []string) {
	for _, field := range poolfilter.Fields {
		if !field.Identifies {
			continue
		}
		var unused []string
		for _, value := range *field.List(f) {
			only := field.Only(value)
			if !slices.ContainsFunc(members, func(row *tables.DRADevice) bool { return row.Dev.Match(only) }) {
				unused = append(unused, value)
			}
		}
		if len(unused) > 0 {
			notes = append(notes, fmt.Sprintf("%s: no device of the pool matches %s", field.Name, abbreviate(unused)))
		}
	}
	return notes
}

// ineffective names the settings of a pool that have no effect on some of its devices.
func (n NodeState) ineffective(
	pool v2alpha1.CiliumNetworkDriverDevicePoolConfig, members []*tables.DRADevice,
) (notes []string) {
	note := func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); !slices.Contains(notes, text) {
			notes = append(notes, text)
		}
	}
	if pool.FaultEffect == v2alpha1.FaultEffectNoExecute && !n.Taints {
		note("faultEffect: NoExecute evicts no pod, because the cluster lacks the feature gate DRADeviceTaints")
	}
	if pool.Publish == v2alpha1.PublishPFs && !n.Sharing {
		note("publish: PFs has no effect and the pool publishes VFs, because the cluster lacks the feature gate " +
			"DRAConsumableCapacity")
	}
	if ptr.Deref(pool.Unmanaged, false) && pool.Mode == v2alpha1.ModeAllocateOnly {
		note("unmanaged has no effect in the mode AllocateOnly, because a CNI plugin may need the VFs' addresses")
	}
	if pool.AllowVFIO && pool.Mode == v2alpha1.ModeAllocateOnly {
		note("allowVFIO binds no NIC in the mode AllocateOnly, which takes no parameters")
	}
	if pool.AllowSharedRDMA && pool.Mode == v2alpha1.ModeAllocateOnly {
		note("allowSharedRDMA has no effect in the mode AllocateOnly, which takes no parameters")
	}
	for _, row := range members {
		i := device.InfoOf(row.Dev)
		if pool.AllowSharedRDMA && (i.IsShared() || !i.Supports("rdma")) {
			note("allowSharedRDMA does not apply to %s", i.Noun)
		}
		if pool.Publish == v2alpha1.PublishPFs && i.VF.PFName == "" {
			note("publish: PFs does not apply to %s", i.Noun)
		}
		if ptr.Deref(pool.Unmanaged, false) && i.VF.PFName == "" {
			note("unmanaged does not apply to %s", i.Noun)
		}
		if pool.AllowVFIO && !i.Supports("driver") {
			note("allowVFIO does not apply to %s", i.Noun)
		}
		if i.IgnoresPFNames && len(pool.Filter.PfNames) > 0 {
			note("pfNames does not apply to %s, so set deviceManagers to exclude such devices", i.Noun)
		}
		if i.IgnoresParentIfNames && len(pool.Filter.ParentIfNames) > 0 {
			note("parentIfNames does not apply to %s, so use pfNames, or set deviceManagers", i.Noun)
		}
		if pool.Mode == v2alpha1.ModeAllocateOnly && i.PCI.Address == "" {
			note("mode: AllocateOnly gives a CNI plugin only devices with a PCI address, which %s lacks", i.Noun)
		}
		if len(pool.Attributes) == 0 {
			continue
		}
		own := row.Dev.Attrs()
		for _, name := range slices.Sorted(maps.Keys(pool.Attributes)) {
			if _, taken := own[resourceapi.QualifiedName(name)]; taken {
				note("attributes: the device's own %s replaces the pool's, so choose another name", name)
			}
		}
	}
	return notes
}

// abbreviate lists the first few values.
func abbreviate(values []string) string {
	const shown = 3
	if len(values) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(values[:shown], ", "), len(values)-shown)
	}
	return strings.Join(values, ", ")
}
