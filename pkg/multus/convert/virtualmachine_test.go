// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/test/docs"
)

const followsMachines = `"addressOwner":"VirtualMachine"`

func TestNetworksOfVirtualMachines(t *testing.T) {
	machine := object("kubevirt.io/v1 VirtualMachineInstance", "domain: {}, networks: [{multus: {networkName: a}}]")
	bridge := func(name, ipam string) string {
		return definition(name, "", "{type: bridge, bridge: br0, ipam: {"+ipam+"}}")
	}
	annotated := func(owner string) string {
		return `{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, spec: {config: '{"type": "bridge"}'},
  metadata: {name: a, annotations: {` + multus.AddressOwnerAnnotation + `: ` + owner + `}}}`
	}
	const subnet = "type: whereabouts, range: 192.0.2.0/24"
	requireOutcomes(t, map[string]outcome{
		"pods only":    has(bridge("red/a", subnet), "!"+followsMachines),
		"without IPAM": has(bridge("red/a", "")+machine, followsMachines, multus.AddressOwnerAnnotation, "!cannot"),
		"DHCP":         has(bridge("red/a", "type: dhcp")+machine, followsMachines, "refuses a live migration"),
		"shared":       has(bridge("blue/b", subnet)+bridge("red/a", subnet)+machine, followsMachines, "it shares the network"),
		"annotation":   has(annotated("VirtualMachine"), followsMachines),
	})
	has(annotated("vm")+"\n---\n"+bridge("red/b", ""), "must be Pod or VirtualMachine").require(t)
}

func TestExamplesOfVirtualMachines(t *testing.T) {
	blocks, err := docs.Blocks("../../..")
	require.NoError(t, err)
	examples := 0
	for _, b := range blocks {
		if b.File == "Documentation/guides/virtual-machines.md" && strings.Contains(b.Text, "kind: VirtualMachine") {
			result := has(b.Text, followsMachines).require(t)
			require.Zero(t, result.Failed+result.Incomplete+result.Stopped, "%s: %v", b, result)
			swapped := strings.NewReplacer("bridge: {}", "sriov: {}", "sriov: {}", "bridge: {}").Replace(b.Text)
			has(swapped, "will not start: ", "the binding sriov").require(t)
			examples++
		}
	}
	require.Equal(t, 2, examples)
}
