// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package supply

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
)

func TestSelectorsOfAnEmptyPool(t *testing.T) {
	pool := v2alpha1.CiliumNetworkDriverDevicePoolConfig{
		PoolName: "rail0", Attributes: map[string]v2alpha1.PoolAttribute{"tier": "gold"},
		Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{DeviceManagers: []string{"sr-iov"}, PfNames: []string{"eth0#0-3"}},
	}
	type result struct{ mayUse, asksForPool, asksForNIC, isForOtherDriver bool }
	for expression, want := range map[string]result{
		`device.driver == "d"`:                     {mayUse: true},
		`device.driver == "gpu" && @.model == "a"`: {isForOtherDriver: true},
		`device.driver != "gpu"`:                   {mayUse: true},
		`@.pool == "rail0" || @.pool == "rail1"`:   {mayUse: true, asksForPool: true},
		`@.pool == "rail1" || @.pool == "rail2"`:   {},
		`@.pool.startsWith("rail")`:                {mayUse: true, asksForPool: true},
		`@.pool != "rail0"`:                        {},
		`@.vendor == "0x8086" && @.pool == "a"`:    {},
		`@.deviceManager == "macvlan"`:             {},
		`@.?pfName.orValue("") == "eth0"`:          {mayUse: true, asksForNIC: true},
		`@.pfName == "eth1"`:                       {mayUse: true},
		`@.tier == "gold"`:                         {mayUse: true},
		`@.tier == "rail0"`:                        {},

		// Only a node knows these.
		`@.vendor == "0x8086"`:   {mayUse: true},
		`@.?rdma.orValue(false)`: {mayUse: true},
		`"rdma" in @`:            {mayUse: true},
		`has(@.rdma)`:            {mayUse: true},
		`device.attributes["resource.kubernetes.io"].?pcieRoot.hasValue()`: {mayUse: true},
		`"resource.kubernetes.io" in device.attributes`:                    {mayUse: true},
		`aFunctionOfALaterVersion()`:                                       {mayUse: true},
	} {
		s := NewSelector([]string{"d"}, &resourceapi.DeviceClass{},
			strings.ReplaceAll(expression, "@", `device.attributes["d"]`))
		nic := poolfilter.Port{Manager: "sr-iov", NIC: "eth0"}
		assert.Equal(t, want, result{s.MayUse(pool), s.AsksFor(pool), s.asksForNIC(nic), s.IsForOtherDriver()}, expression)
	}
}
