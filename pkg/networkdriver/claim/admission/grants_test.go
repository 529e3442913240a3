// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"cmp"
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// poolsWithRule are pools that all have one value in their claims field. With an empty value, no pool is configured.
type poolsWithRule struct {
	Pools
	rule string
}

func (p poolsWithRule) ClaimParameters(string) (string, bool) { return p.rule, p.rule != "" }

// classWith gives every DeviceClass these parameters.
type classWith string

func (c classWith) GetClass(context.Context, string) (*resourceapi.DeviceClass, error) {
	class := &resourceapi.DeviceClass{}
	class.Spec.Config = make([]resourceapi.DeviceClassConfiguration, 1)
	class.Spec.Config[0].Opaque = &resourceapi.OpaqueDeviceConfiguration{
		Driver: v2alpha1.DefaultDriverName, Parameters: runtime.RawExtension{Raw: []byte(cmp.Or(c, "{}"))},
	}
	return class, nil
}

// askedWith returns an allocation's parameters from the class and from the claim. Either may be empty.
func askedWith(t *testing.T, fromClass, byClaim string) (asked Asked) {
	t.Helper()
	if fromClass != "" {
		asked.FromClass = [][]byte{[]byte(fromClass)}
	}
	var err error
	asked.ByClaim, err = types.ParseDeviceConfig([]byte(cmp.Or(byClaim, "{}")))
	require.NoError(t, err)
	asked.DeviceConfig = asked.byClass().Override(asked.ByClaim)
	return asked
}

func requireRefusal(t *testing.T, want string, err error) {
	t.Helper()
	if want == "" {
		require.NoError(t, err)
	} else {
		require.ErrorContains(t, err, want)
	}
}

func TestPoolsRestrictParameters(t *testing.T) {
	const (
		open, networkOnly, closed = v2alpha1.ClaimsAny, v2alpha1.ClaimsNetworkOnly, v2alpha1.ClaimsNone
		vlan, lan, vfio           = `{"vlan": 7}`, `{"network": "lan"}`, `{"driver": "vfio-pci"}`
	)
	for name, test := range map[string]struct{ rule, class, fromClass, byClaim, refusal string }{
		"Any allows a VLAN":              {rule: open, byClaim: vlan},
		"NetworkOnly allows a network":   {rule: networkOnly, byClaim: lan},
		"NetworkOnly refuses a VLAN":     {rule: networkOnly, byClaim: vlan, refusal: "may not choose"},
		"NetworkOnly refuses a driver":   {rule: networkOnly, byClaim: vfio, refusal: "userspace access"},
		"None refuses a network":         {rule: closed, byClaim: lan, refusal: "may not have parameters"},
		"None allows those of the class": {rule: closed, class: vlan, fromClass: vlan},
		"the class does not have them":   {rule: closed, fromClass: vlan, refusal: "does not have it"},
		"a removed pool allows none":     {},
		"a removed pool refuses any":     {byClaim: lan, refusal: "is not configured"},
		"the network of the class":       {rule: open, class: lan, fromClass: lan, byClaim: lan},
		"another network than the class's": {
			rule: open, class: lan, fromClass: lan, byClaim: `{"network": "dmz"}`, refusal: "serves only the network",
		},
	} {
		t.Run(name, func(t *testing.T) {
			requireRefusal(t, test.refusal, CheckPermission(t.Context(), poolsWithRule{rule: test.rule},
				classWith(test.class), v2alpha1.DefaultDriverName, "pool", askedWith(t, test.fromClass, test.byClaim)))
		})
	}
}

func TestOnlyClassGrantsWayPastRules(t *testing.T) {
	const (
		lan, rdma = `{"network": "lan"}`, `{"rdma": true}`
		rdmaOnLAN = `{"network": "lan", "rdma": true}`
	)
	for name, test := range map[string]struct {
		class, fromClass, byClaim string
		hasParent                 bool
		refusal                   string
	}{
		"RDMA without a network":   {byClaim: rdma},
		"RDMA on a network":        {byClaim: rdmaOnLAN, refusal: "rdma: only a device class"},
		"RDMA from the class":      {class: rdma, fromClass: rdma, byClaim: lan},
		"RDMA only in the copy":    {fromClass: rdma, byClaim: lan, refusal: "rdma: only a device class"},
		"RDMA of a parent":         {byClaim: rdmaOnLAN, hasParent: true},
		"vfio-pci on a network":    {byClaim: `{"network": "lan", "driver": "vfio-pci"}`, refusal: "driver: only"},
		"no temporary IPv6 source": {byClaim: `{"network": "lan", "interfaceSysctlIPv6": {"use_tempaddr": "0"}}`},
		"temporary IPv6 source": {
			byClaim: `{"network": "lan", "interfaceSysctlIPv6": {"use_tempaddr": "2"}}`, refusal: "use_tempaddr: only",
		},
	} {
		t.Run(name, func(t *testing.T) {
			asked := askedWith(t, test.fromClass, test.byClaim)
			requireRefusal(t, test.refusal, CheckGrant(t.Context(), poolsWithRule{rule: v2alpha1.ClaimsAny},
				classWith(test.class), v2alpha1.DefaultDriverName, "pool", asked, test.hasParent))
		})
	}
}

func TestVLANsThatClaimChooses(t *testing.T) {
	const trunk = `{"network": "lan", "bridgePort": {"trunk": ["7-8"]}}`
	for name, test := range map[string]struct {
		fromClass, byClaim string
		want               []int
	}{
		"untagged":                      {want: []int{0}},
		"its own VLAN":                  {byClaim: `{"vlan": 7}`, want: []int{7}},
		"a network's VLAN":              {byClaim: `{"network": "lan"}`},
		"the class's VLAN":              {fromClass: `{"vlan": 7}`},
		"another VLAN than the class's": {fromClass: `{"vlan": 7}`, byClaim: `{"vlan": 8}`, want: []int{8}},
		"a trunk":                       {byClaim: trunk, want: []int{7, 8}},
		"a wider trunk than the class's": {
			fromClass: `{"bridgePort": {"trunk": [7]}}`, byClaim: trunk, want: []int{8},
		},
	} {
		var chosen []int
		gets := chosenVLANs(askedWith(t, test.fromClass, test.byClaim))
		for vlan := range 10 {
			if gets != nil && gets(vlan) {
				chosen = append(chosen, vlan)
			}
		}
		require.Equal(t, test.want, chosen, name)
	}
}
