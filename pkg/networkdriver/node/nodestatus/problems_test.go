// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestTypedProblems(t *testing.T) {
	v := View{Reports: []*discovery.Report{{Manager: "macvlan", Problems: []types.Problem{
		{Field: "macvlan.parents[0].ifName", Message: "nope0 is missing", Interface: "nope0"},
	}}}}
	v.AddPendingManager("sr-iov")
	v.AddKubelet(dra.State{Publication: &dra.Publication{Conflicts: []pools.Conflict{
		{Device: "d1", Pools: []string{"a", "b"}, Pool: "a"}, {Device: "d2", Pools: []string{"a", "b"}, Pool: "a"},
	}}})
	require.Equal(t, []Problem{
		{Reason: "Registering", Impact: "NotReady", Message: "registering with kubelet"},
		{Reason: "PoolConflict", Impact: "Degraded", Message: "device d1 matches the pools [a b] and is in a",
			Pools: []string{"a", "b"}},
		{Reason: "ConfigNotMet", Impact: "Degraded", Message: "nope0 is missing", Field: "macvlan.parents[0].ifName",
			Manager: "macvlan", Interface: "nope0"},
		{Reason: "InProgress", Impact: "Waiting", Message: "the device manager sr-iov is applying the configuration",
			Manager: "sr-iov"},
	}, v.Status().Problems)
}

func TestUnhealthyPools(t *testing.T) {
	configs := []v2alpha1.CiliumNetworkDriverDevicePoolConfig{
		{PoolName: "p", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{}},
	}
	var devices []*tables.DRADevice
	for _, name := range []string{"free", "used"} {
		devices = append(devices, &tables.DRADevice{Name: name, Dev: &discoverytest.FakeDevice{Name: name}})
	}
	notices := func(of string, faulty ...string) []Problem {
		v := View{Allocations: []*tables.DRAAllocation{{DeviceName: "used", Pool: "p"}}}
		var faults []*tables.DeviceHealth
		for _, name := range faulty {
			fault := types.Fault{Cause: types.CauseNoCarrier, Of: of, Message: "no carrier"}
			faults = append(faults, &tables.DeviceHealth{Device: name, Faults: []tables.DeviceFault{{Fault: fault}}})
		}
		v.AddUnhealthyPools(configs, devices, faults)
		return v.Notices
	}
	require.Equal(t, []Problem{{Reason: "PoolUnhealthy", Pools: []string{"p"}, Message: "no carrier"}},
		notices(types.OfPF, "free", "used"))
	require.Empty(t, notices(types.OfPF, "free"), "a device in use is healthy")
	require.Empty(t, notices(types.OfVF, "free", "used"), "the pod may have broken its device")
}
