// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"errors"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func ConditionChanged(t *testing.T, s v2alpha1.CiliumNetworkDriverNodeConfigStatus, name string) metav1.Condition {
	t.Helper()
	c := meta.FindStatusCondition(s.Conditions, name)
	require.NotNil(t, c)
	return *c
}

func TestStatusServing(t *testing.T) {
	v := View{
		Generation: 7, DriverName: "d", RDMAMode: "exclusive", Pools: []string{"a", "empty"}, Advertised: map[string]int{"a": 3, "former": 1}, Free: map[string]int{"a": 2},
		PFs: map[string][]string{"a": {"eth0"}, "away": {"eth1"}},
		Reports: []*discovery.Report{{Manager: "dummy", Devices: 4, Skipped: []types.Skipped{
			{Device: "dummy4", Reason: "first"}, {Device: "dummy4", Reason: "again"}, {Device: strings.Repeat("x", 80), Reason: "long"},
		}}},
		Allocations: []*tables.DRAAllocation{{DeviceName: "dummy0", Pool: "former"}},
	}
	s := v.Status()
	require.Equal(t, int64(7), s.ObservedGeneration)
	require.Equal(t, "exclusive", s.RDMAMode)
	require.Equal(t, int32(4), s.Devices)
	require.Equal(t, int32(1), s.AllocatedDevices)
	require.Equal(t, []v2alpha1.DevicePoolStatus{
		{Name: "a", Devices: 3, Free: 2, PFs: []string{"eth0"}}, {Name: "away", PFs: []string{"eth1"}}, {Name: "empty"}, {Name: "former", Devices: 1, Allocated: 1},
	}, s.Pools)
	require.Equal(t, "a 2/3, away 0/0, empty 0/0, former 0/1", s.PoolUse)
	require.Equal(t, []v2alpha1.DeviceManagerStatus{{Manager: "dummy", Devices: 4, Skipped: 3}}, s.Managers)
	require.Equal(t, []v2alpha1.SkippedDevice{
		{Manager: "dummy", Device: "dummy4", Reason: "first"},
		{Manager: "dummy", Device: strings.Repeat("x", 63), Reason: "long"},
	}, s.SkippedDevices)
	require.Equal(t, metav1.ConditionTrue, ConditionChanged(t, s, v2alpha1.ConditionReady).Status)
	require.Equal(t, metav1.ConditionFalse, ConditionChanged(t, s, v2alpha1.ConditionDegraded).Status)
	require.Equal(t, metav1.ConditionUnknown, ConditionChanged(t, s, v2alpha1.ConditionContainerGate).Status)
	v.Gate.Resolved = true
	require.Equal(t, metav1.ConditionTrue, ConditionChanged(t, v.Status(), v2alpha1.ConditionContainerGate).Status)
}

// The status keeps the pools' PFs while an agent starts.
func TestStatusKeepsPFs(t *testing.T) {
	before := []v2alpha1.DevicePoolStatus{{Name: "a", Devices: 3, PFs: []string{"eth0"}}, {Name: "former"}}
	starting := View{Pools: []string{"a"}}
	starting.KeepPFs(before)
	require.Equal(t, []v2alpha1.DevicePoolStatus{{Name: "a", PFs: []string{"eth0"}}}, starting.Status().Pools)

	v := View{Pools: []string{"a"}}
	v.AddKubelet(dra.State{Publication: &dra.Publication{PFs: map[string][]string{"a": {"eth1"}}}})
	v.KeepPFs(before)
	require.Equal(t, []v2alpha1.DevicePoolStatus{{Name: "a", PFs: []string{"eth1"}}}, v.Status().Pools)
}

func TestStatusProblems(t *testing.T) {
	v := View{
		Reports: []*discovery.Report{{Manager: "sr-iov", Problems: []types.Problem{
			{Field: "sriov.ifaces[0].vfCount", Message: "PF ens1f0 has at most 7 VFs, 200 are asked for"},
		}}},
		Allocations: []*tables.DRAAllocation{{DeviceName: "0000-03-00-1", ClaimNamespace: "ns", ClaimName: "c", Error: "VF is stuck"}},
	}
	v.AddKubelet(dra.State{
		GaveUp: true, Attempts: 10, RegistrationError: errors.New("no answer"),
		PublicationProblem: &dra.PublicationProblem{Reason: dra.ReasonForbidden, Message: "cannot create resourceslices"},
		Publication: &dra.Publication{
			Conflicts: []pools.Conflict{
				{Device: "d1", Pools: []string{"a", "b"}, Prepared: true}, {Device: "d2", Pools: []string{"a", "b"}, Pool: "a"},
			},
			Omissions: []pools.Omission{{Pool: "a", Device: "d3", Attribute: "x", Reason: "too long"}},
		},
	})
	v.Gate.Problem = errors.New("no space left on device")
	s := v.Status()
	ready := ConditionChanged(t, s, v2alpha1.ConditionReady)
	require.Equal(t, metav1.ConditionFalse, ready.Status)
	require.Equal(t, ReasonRegistrationFailed, ready.Reason, "the first cause counts")
	require.Contains(t, ready.Message, "no answer")

	degraded := ConditionChanged(t, s, v2alpha1.ConditionDegraded)
	require.Equal(t, metav1.ConditionTrue, degraded.Status)
	for _, part := range []string{
		"sriov.ifaces[0].vfCount: PF ens1f0", "device 0000-03-00-1 of claim ns/c: VF is stuck", "no space left on device",
		"d1 is prepared in the pools [a b] and is not advertised", "d2 matches the pools [a b] and is in a", "too long",
	} {
		require.Contains(t, degraded.Message, part)
	}
	gate := ConditionChanged(t, s, v2alpha1.ConditionContainerGate)
	require.Equal(t, metav1.ConditionFalse, gate.Status)
	require.Equal(t, "no space left on device", gate.Message)
}

// An attach that fails because of the pod itself is the tenant's problem, not the node's.
func TestPodFaultDoesNotDegradeNode(t *testing.T) {
	row := &tables.DRAAllocation{DeviceName: "a", Pool: "p", Error: "route to 10.0.0.0/8: the pod has one already"}
	degraded := func() bool {
		v := View{Allocations: []*tables.DRAAllocation{row}}
		return meta.IsStatusConditionTrue(v.Status().Conditions, v2alpha1.ConditionDegraded)
	}
	require.True(t, degraded())
	row.PodFault = true
	require.False(t, degraded())
}

func TestStatusShowsProgressOfPFs(t *testing.T) {
	pfs := []v2alpha1.PFStatus{
		{Entry: "sriov.ifaces[0]", State: v2alpha1.PFChanging, Message: "creating 64 VFs"},
		{Entry: "sriov.pfSelectors[0]", State: v2alpha1.PFSkipped, Message: "no PF"},
	}
	s := View{Reports: []*discovery.Report{{Manager: "sr-iov", PFs: pfs}}}.Status()
	require.Equal(t, pfs, s.PFs)
	require.Equal(t, metav1.Condition{
		Type: v2alpha1.ConditionDegraded, Status: metav1.ConditionFalse, Reason: ReasonInProgress, Message: "creating 64 VFs",
	}, *meta.FindStatusCondition(s.Conditions, v2alpha1.ConditionDegraded))
}

func TestStatusExplainsEmptyPools(t *testing.T) {
	configs := []v2alpha1.CiliumNetworkDriverDevicePoolConfig{
		{PoolName: "a", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{}},
	}
	v := View{Pools: []string{"a"}, Reports: []*discovery.Report{{Manager: "sr-iov"}}}
	v.ExplainPools(configs, nil)
	require.Empty(t, v.Status().Pools[0].Message, "the devices are not known yet")
	v.AddKubelet(dra.State{Publication: &dra.Publication{Pools: map[string]int{}}})
	v.ExplainPools(configs, nil)
	require.Equal(t, "no device matches: the pool's device managers have found none", v.Status().Pools[0].Message)
}

func TestPodFaultIsNoFailedDevice(t *testing.T) {
	m := NewMetrics()
	m.CountDevices([]*tables.DRAAllocation{{}, {Error: "of the node"}, {Error: "of the pod", PodFault: true}}, nil)
	require.Equal(t, 1.0, testutil.ToFloat64(m.failed))
}
