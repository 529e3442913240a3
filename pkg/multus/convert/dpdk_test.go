// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"strings"
	"testing"
)

func TestDPDKVerdicts(t *testing.T) {
	const starts, changes, may = "will start: ", "will change: ", "may start: "
	const pinned, sys = "cpu: 4, memory: 1Gi, hugepages-1Gi: 1Gi", "volumes: [{hostPath: {path: /sys/}}]"
	network := func(fields string) string {
		return policy("p", "resourceName: r, nicSelector: {pfNames: [eth1]}, "+fields) +
			definition("red/a", "openshift.io/r", "{type: sriov}")
	}
	plugin := func(fields string) string {
		return pluginConfig(`{"resourceName": "r", `+fields+`, "selectors": {"drivers": ["vfio-pci"], "pfNames": ["a"]}}`) +
			pod("", pinned+", intel.com/r: 1", "")
	}
	binder := strings.Replace(pod("a", "hugepages-1Gi: 1Gi", sys), "name: c,", "securityContext: {privileged: true},", 1)
	burstable := strings.Replace(pod("a", pinned, ""), "limits:", "requests: {cpu: 2}, limits:", 1)
	accelerator := strings.Replace(plugin(`"deviceType": "accelerator"`), `"drivers": ["vfio-pci"], `, "", 1)
	has(accelerator, may, "keep the device plugin", "!kernel interface").require(t)
	requireOutcomes(t, map[string]outcome{
		"exclusive CPUs":           has(network("")+pod("a", pinned, ""), changes, "NUMA"),
		"a part of a CPU":          has(network("")+pod("a", "cpu: 1500m, memory: 1Gi", ""), starts),
		"a burstable pod":          has(network("")+burstable, starts),
		"a policy without NUMA":    has(network("excludeTopology: true")+pod("a", pinned, ""), starts),
		"a plugin with NUMA":       has(plugin(`"excludeTopology": false`), changes, "NUMA"),
		"a plugin without NUMA":    has(plugin(`"excludeTopology": true`), starts),
		"a pod that binds":         has(network("")+binder, may, "set deviceType: vfio-pci"),
		"the advice for that pod":  has(network("deviceType: vfio-pci")+binder, "will change", loadModule),
		"a pod without privileges": has(network("")+pod("a", "hugepages-1Gi: 1Gi", sys), starts),
	})
}
