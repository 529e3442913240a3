// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package supply

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"sigs.k8s.io/yaml"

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

func TestMisfitOfTuningAndClock(t *testing.T) {
	for _, c := range []struct{ manager, pf, spec, fix string }{
		{"sr-iov", "pf0", "{interface: {rings: {rx: 8}}, deviceClass: {clock: Read}}", ""},
		{"netdev", "", "{deviceClass: {clock: Steer}}", ""},
		{"macvlan", "", "{interface: {rings: {rx: 8}}}", "spec.interface"},
		{"netdev", "", "{interface: {rings: {rx: 8}}, deviceClass: {driver: vfio-pci}}", "spec.interface"},
		{"macvlan", "", "{deviceClass: {clock: Read}}", "spec.deviceClass.clock"},
		{"sr-iov", "pf0", "{deviceClass: {clock: Steer}}", "spec.deviceClass.clock"},
		{"ipoib", "", "{interface: {rings: {rx: 8}}}", "spec.interface"},
		{"ipoib", "", "{deviceClass: {clock: Read}}", "spec.deviceClass.clock"},
		{"dummy", "", "{interface: {rings: {rx: 8}}}", "spec.interface"},
		{"dummy", "", "{deviceClass: {clock: Read}}", "spec.deviceClass.clock"},
		{"tap", "", "{interface: {rings: {rx: 8}}, deviceClass: {clock: Read}}", ""}, // an application's own kind
		{"macvlan", "", "{mtu: 9000}", "MTU"},
		{"ipoib", "", "{mtu: 9000}", ""},
		{"sr-iov", "pf0", "{mtu: 9000}", "MTU"},
		{"sr-iov", "pf0", "{mtu: 9000, device: {sriov: {ifName: pf0}}}", ""},
	} {
		var spec v2alpha1.CiliumNetworkDriverNetworkSpec
		require.NoError(t, yaml.UnmarshalStrict([]byte(c.spec), &spec))
		d := &resourceapi.Device{Attributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{
			"deviceManager": {StringValue: &c.manager}, "pfName": {StringValue: &c.pf},
			"mtu": {IntValue: new(int64(1500))},
		}}
		if c.pf != "" {
			d.Attributes["pfMTU"] = d.Attributes["mtu"]
		}
		misfit, found := Misfit(d, 0, &spec)
		assert.Equal(t, c.fix != "", found, c)
		assert.Contains(t, misfit.Fix, c.fix)
	}
}
