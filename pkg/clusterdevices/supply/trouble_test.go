// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package supply

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/problem"
)

// A PF has one message for all of its waits, and only some of them come with a fix.
func TestAdviceForAResizeBesideAnotherWait(t *testing.T) {
	config := &v2alpha1.CiliumNetworkDriverNodeConfig{}
	config.Spec.Pools = []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{
		PoolName: "fast", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{PfNames: []string{"ens1f0"}},
	}}
	message := problem.Join([]string{problem.Sprintf("the MTU waits").Fix("remove mtu"), "the resize waits"})
	config.Status.PFs = []v2alpha1.PFStatus{{Name: "ens1f0", State: v2alpha1.PFWaiting, Message: message}}

	got, found := Selector{drivers: []string{"d"}}.Resize(config, false)
	require.True(t, found)
	require.Equal(t, "the MTU waits; the resize waits", got.Cause)
	require.Contains(t, got.Fix, "remove mtu")
	require.Contains(t, got.Fix, "restore vfCount")
}

// A PF whose MTU waits keeps its free VFs published until the cordon, so that wait is not why a pod has no device.
func TestOnlyAResizeUnpublishesBeforeTheCordon(t *testing.T) {
	type entry = v2alpha1.SRIOVDeviceConfig
	for e, unpublishes := range map[entry]bool{
		{MTU: 9000}: false,
		{MTU: 9000, VfCount: 4, Resize: v2alpha1.ResizeWhenFree}:          false,
		{VfCount: 6, Resize: v2alpha1.ResizeWhenFree, WaitForDrain: true}: false,
		{VfCount: 6, Resize: v2alpha1.ResizeWhenFree}:                     true,
	} {
		config := &v2alpha1.CiliumNetworkDriverNodeConfig{}
		config.Spec.DeviceManagerConfigs = &v2alpha1.CiliumNetworkDriverDeviceManagerConfig{
			SRIOV: &v2alpha1.SRIOVDeviceManagerConfig{Ifaces: []entry{e}},
		}
		config.Spec.Pools = []v2alpha1.CiliumNetworkDriverDevicePoolConfig{{
			PoolName: "fast", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{PfNames: []string{"ens1f0"}},
		}}
		config.Status.PFs = []v2alpha1.PFStatus{
			{Entry: "sriov.ifaces[0]", Name: "ens1f0", State: v2alpha1.PFWaiting, VFs: 4},
		}
		selector := Selector{drivers: []string{"d"}}
		_, found := selector.Resize(config, false)
		require.Equal(t, unpublishes, found, "%+v", e)
		_, found = selector.Resize(config, true)
		require.True(t, found, "%+v on a cordoned node", e)
	}
}
