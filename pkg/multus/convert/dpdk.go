// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"path"
	"slices"
	"strings"

	apiresource "k8s.io/apimachinery/pkg/api/resource"
)

// This file judges what DPDK and low-latency pods expect from a device plugin, besides the device.

// hasExclusiveCPUs reports whether kubelet's static CPU manager pins a container of a pod spec. That needs whole CPUs
// in a Guaranteed pod.
func hasExclusiveCPUs(spec any) (found bool) {
	for _, c := range containersAt(spec) {
		limits, requests := textsAt(c, "resources", "limits"), textsAt(c, "resources", "requests")
		for _, name := range []string{"cpu", "memory"} {
			limit := milliValue(limits[name])
			if limit == 0 || (requests[name] != "" && milliValue(requests[name]) != limit) {
				return false
			}
			found = found || (name == "cpu" && limit%1000 == 0)
		}
	}
	return found
}

// milliValue returns 0 for an invalid quantity, and for one with an exponent, which can take very long to parse.
func milliValue(text string) int64 {
	if strings.ContainsAny(text, "eE") {
		return 0
	}
	quantity, _ := apiresource.ParseQuantity(text)
	return quantity.MilliValue()
}

// mayBindDrivers reports whether a pod spec has what dpdk-devbind.py and DPDK need: privileges, the node's sysfs and
// hugepages.
func mayBindDrivers(spec any) bool {
	var isPrivileged, hasHugepages bool
	for _, c := range containersAt(spec) {
		isPrivileged = isPrivileged || strings.EqualFold(textsAt(c, "securityContext")["privileged"], "true")
		for name := range textsAt(c, "resources", "limits") {
			hasHugepages = hasHugepages || strings.HasPrefix(name, "hugepages-")
		}
	}
	return isPrivileged && hasHugepages && slices.ContainsFunc(listAt(spec, "volumes"), func(volume any) bool {
		dir := path.Clean(textsAt(volume, "hostPath")["path"])
		return dir == "/sys" || strings.HasPrefix(dir, "/sys/bus") || dir == "/sys/devices"
	})
}

func containersAt(spec any) []any {
	return slices.Concat(listAt(spec, "initContainers"), listAt(spec, "containers"))
}

const loadModule = "load the module vfio_pci at boot, because only the SR-IOV Network Operator did, and the agent does not"

func (p *pool) needsModule() bool { return p.isPolicy && p.class.driver == vfioDriver }

// adviseModule covers the pools that no verdict has covered.
func (c *converter) adviseModule() {
	for _, p := range c.pools {
		if p.needsModule() && !p.hasWorkload {
			c.general["The nodes of "+p.resourceKey+" must "+loadModule+"."] = true
		}
	}
}

// judgePool reports what a workload loses with the device plugin that served a pool.
func (w *workload) judgePool(p *pool) {
	p.hasWorkload = true
	if p.needsModule() {
		w.changes = append(w.changes, "resource "+p.resourceKey+": its nodes must "+loadModule)
	}
	if w.hasExclusiveCPUs && p.reportedTopology {
		w.changes = append(w.changes, "resource "+p.resourceKey+": kubelet's Topology Manager no longer aligns its CPUs "+
			"with the device's NUMA node; see the manual's page Low latency")
	}
	if w.mayBindDrivers && p.class.driver == "" && !p.class.rdma {
		w.doubts = append(w.doubts, "if it binds its device of "+p.resourceKey+" to vfio-pci itself, the agent reports the "+
			"device as lost and its containers cannot restart; set deviceType: vfio-pci in the policy, or bind the "+
			"devices on the node and set drivers: [vfio-pci] in the selector")
	}
}
