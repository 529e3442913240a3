// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

type ipvlanParent struct {
	devicetest.FakeDevice
	isNodeNIC bool
}

func (p ipvlanParent) Attrs() types.Attributes { return p.Info().Attributes() }

func (p ipvlanParent) Info() device.Info {
	return device.Info{Name: "a", Traits: device.Traits{
		ExtraAttributes: map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"nodeNIC": {BoolValue: &p.isNodeNIC}},
	}}
}

func TestNetRawOnNodeNIC(t *testing.T) {
	for _, c := range []struct {
		capabilities string
		isNodeNIC    bool
		notices      int
	}{{"NetRaw", true, 1}, {"None", true, 0}, {"", true, 0}, {"NetRaw", false, 0}} {
		var v View
		v.AddNetRawOnNodeNIC([]v2alpha1.CiliumNetworkDriverDevicePoolConfig{{
			PoolName: "p", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{}, Claims: v2alpha1.ClaimsNetworkOnly,
			PodCapabilities: c.capabilities,
		}}, []*tables.DRADevice{
			{Name: "a", Manager: types.DeviceManagerTypeIPvlan, Dev: ipvlanParent{isNodeNIC: c.isNodeNIC}},
		})
		require.Len(t, v.Notices, c.notices, "%+v", c)
	}
}
