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
