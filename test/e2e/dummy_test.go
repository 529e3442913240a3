// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// dummySpec publishes count dummy devices in the pool fast-net.
func dummySpec(count int32) v2alpha1.CiliumNetworkDriverNodeConfigSpec {
	return v2alpha1.CiliumNetworkDriverNodeConfigSpec{
		DeviceManagerConfigs: &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{
			Dummy: &v2alpha1.DummyDeviceManagerConfig{Enabled: true, Count: count},
		},
		Pools: []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{
			PoolName: "fast-net", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{DeviceManagers: []string{"dummy"}},
		}},
	}
}

// TestDummy runs the manual's minimal example, with three dummy devices in one ResourceSlice. A pod gets its link under
// the requested name, and neither the link nor the allocation remains afterwards. A dummy link takes inline
// addresses, but no VLAN.
func TestDummy(t *testing.T) {
	e := start(t)
	e.configure(e.node.Name(), dummySpec(3))
	require.Len(e, e.waitDevices(e.node.Name(), "fast-net", 3), 1)
	e.class("dummy", "fast-net")
	e.template("dummy", e.one("dummy"), config(`{"podIfName": "fast0"}`, "net"))
	e.pod("a", e.node.Name(), "dummy")
	e.waitRunning("a")
	require.Contains(e, e.mustInPod("a", "ip -d link show fast0"), "dummy")

	rows := e.allocations(e.node)
	require.Len(e, rows, 1)
	out, err := e.Dbg(e.ctx, e.node, "statedb", "networkdriver-dra-allocations")
	require.NoError(e, err)
	require.JSONEq(e, string(e.table(e.node, "networkdriver-dra-allocations")), out, "cilium-dbg must print the same table")
	require.Equal(e, "dummy", rows[0].Manager)
	require.Equal(e, "fast-net", rows[0].Pool)
	require.Equal(e, map[string]any{"podIfName": "fast0"}, rows[0].Config)
	e.waitForFeatures()

	e.template("addressed", e.one("dummy"), config(`{"podIfName": "net1", "addresses": ["10.78.22.1/24"],
"routes": [{"to": "10.97.0.0/16", "via": "10.78.22.254", "metric": 100}]}`))
	e.template("tagged", e.one("dummy"), config(`{"vlan": 100}`))
	e.pod("addressed", e.node.Name(), "addressed")
	e.pod("tagged", e.node.Name(), "tagged")
	e.waitForEvent("tagged", `request "net"`, "vlan: a dummy interface does not support this parameter")
	e.waitRunning("addressed")
	require.Regexp(e, `(?s)net1 +inet 10.78.22.1/24.*10.97.0.0/16 via 10.78.22.254 dev net1 metric 100`,
		e.mustInPod("addressed", "ip -o address; ip route"))
	e.waitForClaimIPs("addressed", "10.78.22.1/24")
}

// waitForFeatures waits until the NodeConfig's status lists the features that the cluster's versions support. The node
// must already have started a container with a claim.
func (e *T) waitForFeatures() {
	want := "NRI"
	if e.hasKubernetes("1.36.0") {
		want = "ConsumableCapacity DeviceTaints " + want
	}
	if e.HasCDI() {
		want = "CDI " + want
	} else {
		e.waitDegraded(e.node.Name(), "the container runtime does not resolve CDI devices")
	}
	e.eventually("features", func() string {
		have := strings.Join(e.configStatus(e.node.Name()).Features, " ")
		return problemIf(have != want, "are "+have+", want "+want)
	})
}

// TestManyDevices publishes a pool that needs several ResourceSlices, and checks that its last device can be allocated.
func TestManyDevices(t *testing.T) {
	const count, last = 300, "dummy299"
	e := start(t)
	n := e.node
	e.configure(e.node.Name(), dummySpec(count))
	slices := e.waitDevices(e.node.Name(), "fast-net", count)
	require.Len(e, slices, 5)
	for _, s := range slices {
		require.LessOrEqual(e, len(s.Spec.Devices), resourceapi.ResourceSliceMaxDevicesWithAdvancedFeatures)
		require.EqualValues(e, 5, s.Spec.Pool.ResourceSliceCount)
		require.Equal(e, slices[0].Spec.Pool.Generation, s.Spec.Pool.Generation)
	}
	e.class("dummy", "fast-net")
	e.template("last", []resourceapi.DeviceRequest{withIfName(e.request("net", "dummy"), last)}, config(`{"podIfName": "last0"}`))
	e.pod("last", e.node.Name(), "last")
	e.waitRunning("last")
	rows := e.allocations(n)
	require.Len(e, rows, 1)
	require.Equal(e, last, rows[0].DeviceName)
	require.Empty(e, e.interfaceProblem("last", "last0"))
	e.waitDevices(e.node.Name(), "fast-net", count)
}
