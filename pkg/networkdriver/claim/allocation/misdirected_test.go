// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Parameters for a misspelt driver are refused if ignoring them would put the pod in the wrong network. Otherwise they
// cause a warning.
func TestMisdirectedConfigs(t *testing.T) {
	const (
		misspelt = "networkdrivr.cilium.io"
		other    = "nic.example.com"
		claims   = resourceapi.AllocationConfigSourceClaim
		class    = resourceapi.AllocationConfigSourceClass
	)
	const hint = `; they seem to be meant for networkdriver.cilium.io, and the device would be misconfigured without them; to fix it: ` +
		`correct the name or, if they are for another alternative, name its subrequest in their requests field`
	refused := func(origin, driver, more string) string {
		return `request "net": ` + origin + ` for driver "` + driver + `", which none of the claim's devices has` + more + hint
	}
	ignored := func(driver string) string {
		return `parameters for driver "` + driver + `", which none of the claim's devices has: they are ignored`
	}
	net := with("net", "a")
	tests := []struct {
		name    string
		options []claimOption
		refused string
		warned  string
	}{
		{name: "its own", options: []claimOption{net, fromClaim(`{"vlan":7}`)}},
		{name: "a driver that has a device", options: []claimOption{net, withConfig(claims, other, `{"vlan":7}`, nil),
			withResult(resourceapi.DeviceRequestAllocationResult{Request: "other", Driver: other, Pool: "p", Device: "d"})}},
		{name: "misspelt", options: []claimOption{net, withConfig(claims, misspelt, `{"vlan":7}`, nil)}, refused: refused("parameters", misspelt, "")},
		{name: "any name", options: []claimOption{net, withConfig(claims, other, `{"network":"blue"}`, nil)}, refused: refused("parameters", other, "")},
		{name: "misspelt, a name in the pod", options: []claimOption{net, withConfig(claims, misspelt, `{"podIfName":"net1"}`, nil)},
			refused: refused("parameters", misspelt, "")},
		{name: "any name, a name in the pod", options: []claimOption{net, withConfig(claims, other, `{"podIfName":"net1"}`, nil)}, warned: ignored(other)},
		{name: "misspelt in the class", options: []claimOption{net, withConfig(class, misspelt, `{"vlan":7}`, nil)},
			refused: refused("parameters from the device class", misspelt, "")},
		{name: "one of two", options: []claimOption{net, fromClaim(`{"podIfName":"net1"}`), withConfig(claims, misspelt, `{"vlan":7}`, nil)},
			refused: refused("parameters", misspelt, "")},
		{name: "the claim's instead of the class's", options: []claimOption{net, fromClass(`{"vlan":8}`), withConfig(claims, misspelt, `{"vlan":7}`, nil)},
			refused: refused("parameters", misspelt, "")},
		{name: "misspelt for one request", options: []claimOption{with("other", "b"), net, withConfig(claims, misspelt, `{"vlan":7}`, []string{"net"})},
			refused: refused("parameters", misspelt, "")},
		{name: "parameters misspelt as well", options: []claimOption{net, withConfig(claims, misspelt, `{"vlna":7}`, nil)},
			refused: refused("parameters", misspelt, `, and they cannot be parsed: unknown field "vlna", allowed are addresses, bond, bridgePort, clock, cni, driver, interfaceSysctlIPv4, interfaceSysctlIPv6, ipv4Addr, ipv6Addr, keepAddresses, mac, mtu, network, podIfName, rdma, rdmaEnv, routes, vhost and vlan`)},
		{name: "an alternative's", options: []claimOption{with("net/a", "a"), withConfig(claims, other, `{"vlan":7}`, []string{"net/b"})}, warned: ignored(other)},
		{name: "the same for two drivers", options: []claimOption{net, fromClaim(`{"vlan":7}`), withConfig(claims, other, `{"vlan":8}`, nil)}, warned: ignored(other)},
		{name: "a network by name and by number", options: []claimOption{net, fromClaim(`{"network":"blue"}`), withConfig(claims, other, `{"vlan":8}`, nil)},
			warned: ignored(other)},
		{name: "no VLAN by intention", options: []claimOption{net, fromClaim(`{"vlan":0}`), withConfig(claims, other, `{"vlan":8}`, nil)}, warned: ignored(other)},
		{name: "nothing", options: []claimOption{net, withConfig(claims, misspelt, `{}`, nil)}, warned: ignored(misspelt)},
		{name: "another driver's", options: []claimOption{net, withConfig(claims, other, `{"apiVersion":"v1","vlan":7}`, nil)}, warned: ignored(other)},
		{name: "another request's", options: []claimOption{net, withConfig(claims, misspelt, `{"vlan":7}`, []string{"gpu"})}, warned: ignored(misspelt)},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t, "a", "b")
			f.Networks.ByName["blue"] = &types.Network{}
			_, err := f.Prepare(t.Context(), newClaim("c", tt.options...))
			var events []string
			if said := tt.refused + tt.warned; said != "" {
				events = []string{"c, pod-c: ParametersIgnored: " + said}
			}
			require.Equal(t, events, f.Host.TakeEvents())
			if tt.refused == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorContains(t, err, tt.refused)
			require.True(t, admission.IsPermanent(err))
			require.Empty(t, f.Host.TakeCalls(), "nothing is touched")
		})
	}
}

// A pod that got its devices before such claims were refused keeps them when kubelet calls Prepare again.
func TestMisdirectedConfigsOfARunningPod(t *testing.T) {
	f := newFixture(t, "a")
	_, err := f.Prepare(t.Context(), newClaim("c", with("net", "a")))
	require.NoError(t, err)
	_, err = f.Prepare(t.Context(), newClaim("c", with("net", "a"), withConfig(resourceapi.AllocationConfigSourceClaim, "x.example.com", `{"vlan":7}`, nil)))
	require.NoError(t, err)
	require.Len(t, f.Host.TakeEvents(), 1)
}
