// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestNetworkIsTheOnlyWayIn(t *testing.T) {
	const trunk = `"bridgePort":{"trunk":["300-310"],"taggedOnly":true}`
	for _, test := range []struct{ class, claim, want string }{
		{``, `"vlan":304`, "VLAN 304 is closed"},
		{``, `"vlan":305`, ""},
		{``, ``, "VLAN 0 is closed"},
		{`"vlan":0`, ``, ""},
		{`"vlan":304`, ``, ""},
		{`"vlan":304`, `"vlan":304`, ""},
		{`"vlan":305`, `"vlan":304`, "VLAN 304 is closed"},
		{``, `"network":"lan"`, ""},
		{``, trunk, "VLAN 304 is closed"},
		{`"network":"lan"`, `"bridgePort":{"trunk":[304]}`, "VLAN 304 is closed"},
		{``, `"bridgePort":{"trunk":[305]}`, "VLAN 0 is closed"},
		{``, `"bridgePort":{"trunk":[305],"taggedOnly":true}`, ""},
		{trunk, ``, ""},
		{trunk, `"bridgePort":{"trunk":[304],"taggedOnly":true}`, ""},
		{`"network":"lan"`, `"network":"lan"`, ""},
		{`"network":"lan"`, `"network":"other"`, "serves only the network lan"},
	} {
		f := newFixture(t, "a")
		f.Admission.Node = refusingNode{f.Admission.Node, func(types.DeviceConfig) error { return nil }}
		f.Networks.ClosedVLANs = []int{0, 304}
		f.Networks.ByName["lan"], f.Networks.ByName["other"] = &types.Network{}, &types.Network{}
		claim := newClaim("c", with("net", "a"), fromClass("{"+test.class+"}"), fromClaim("{"+test.claim+"}"))
		request, err := f.Admission.Admit(t.Context(), claim, nil)
		if test.want != "" {
			assert.ErrorContains(t, err, test.want, test)
		} else if assert.NoError(t, err, test) {
			request.Done()
		}
	}
}

func TestAddressesThatAClaimBringsAreCheckedInItsNetworksVLAN(t *testing.T) {
	const address = `"addresses":["192.0.2.1/24"],"cni":{}`
	admit := func(vlan int, class, claim string) error {
		f := newFixture(t, "a")
		f.Networks.ClosedVLANs = []int{304}
		f.Networks.ByName["lan"] = &types.Network{VLAN: vlan}
		_, err := f.Admission.Admit(t.Context(),
			newClaim("c", with("net", "a"), fromClass("{"+class+"}"), fromClaim("{"+claim+"}")), nil)
		return err
	}
	require.ErrorContains(t, admit(304, "", `"network":"lan",`+address), "VLAN 304 is closed")
	require.NoError(t, admit(305, "", `"network":"lan",`+address))
	require.NoError(t, admit(304, address, `"network":"lan"`), "an administrator has chosen the address")
}

func TestPreparedDeviceKeepsItsVLAN(t *testing.T) {
	f := newFixture(t, "a")
	claim := newClaim("c", with("net", "a"), fromClaim(`{"vlan":304}`))
	for _, f.Networks.ClosedVLANs = range [][]int{nil, {304}} {
		_, err := f.Prepare(t.Context(), claim)
		require.NoError(t, err)
	}
}

func TestNoOtherWayIntoAnUntaggedNetwork(t *testing.T) {
	for _, test := range []struct {
		manager              types.DeviceManagerType
		rule, claim, refusal string
	}{
		{types.DeviceManagerTypeSRIOV, v2alpha1.ClaimsNone, "{}", "VLAN 0 is closed"},
		{types.DeviceManagerTypeBridge, v2alpha1.ClaimsAny, `{"vlan":1}`, "VLAN 0 is closed"},
		{types.DeviceManagerTypeSRIOV, v2alpha1.ClaimsAny, `{"vlan":1}`, ""},
	} {
		f := newFixture(t)
		f.AddDeviceOf(test.manager, &claimtest.FakeDevice{Name: "a"})
		f.Networks.Rules["pool"] = test.rule
		f.Networks.ClosedVLANs = []int{0}
		request, err := f.Admission.Admit(t.Context(), newClaim("c", with("net", "a"), fromClaim(test.claim)), nil)
		if test.refusal != "" {
			assert.ErrorContains(t, err, test.refusal, test)
		} else if assert.NoError(t, err, test) {
			request.Done()
		}
	}
}
