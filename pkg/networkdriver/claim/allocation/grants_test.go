// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

func newOpenPool(t *testing.T, class string) *fixture {
	f := newFixture(t)
	f.AddDevice(&claimtest.FakeDevice{Name: "a", RDMA: rdma.IBDevice{Name: "rxe0", Soft: true}})
	f.Networks.Rules["pool"] = v2alpha1.ClaimsAny
	f.Networks.Classes["class"] = []string{class}
	f.Networks.ByName["lan"] = &types.Network{}
	return f
}

func TestOnlyClassLetsPodLeaveNetwork(t *testing.T) {
	const lan = `{"network":"lan"}`
	for name, grant := range map[string]string{
		"driver": `{"driver":"vfio-pci"}`, "rdma": `{"rdma":true}`,
		"use_tempaddr": `{"interfaceSysctlIPv6":{"use_tempaddr":"2"}}`, "addr_gen_mode": `{"interfaceSysctlIPv6":{"addr_gen_mode":"3"}}`,
	} {
		for title, c := range map[string]struct {
			class     string
			options   []claimOption
			isRefused bool
		}{
			"without a network":      {"{}", []claimOption{fromClaim(grant)}, false},
			"on the claim's network": {"{}", []claimOption{fromClaim(lan), fromClaim(grant)}, true},
			"on the class's network": {lan, []claimOption{fromClass(lan), fromClaim(grant)}, true},
			"forged":                 {"{}", []claimOption{fromClass(grant), fromClaim(lan)}, true},
			"granted":                {grant, []claimOption{fromClass(grant), fromClaim(lan)}, false},
			"repeated":               {grant, []claimOption{fromClass(grant), fromClaim(lan), fromClaim(grant)}, false},
		} {
			t.Run(name+" "+title, func(t *testing.T) {
				f := newOpenPool(t, c.class)
				_, err := f.Prepare(t.Context(), newClaim("c", append(c.options, with("net", "a"))...))
				if !c.isRefused {
					require.NoError(t, err)
					return
				}
				require.ErrorContains(t, err, name+": only a device class may set it on network lan")
				require.Empty(t, f.Host.TakeCalls())
			})
		}
	}
}

func TestParentGrantsItsRDMA(t *testing.T) {
	f := newOpenPool(t, "{}")
	f.AddDevice(&claimtest.FakeDevice{Name: "b", Of: "parent", RDMA: rdma.IBDevice{Name: "rxe1", Soft: true}})
	_, err := f.Prepare(t.Context(), newClaim("c", with("net", "b"), fromClaim(`{"network":"lan","rdma":true}`)))
	require.NoError(t, err)
}

// An earlier agent has prepared such a claim without a grant.
func TestPreparedDeviceNeedsNoGrant(t *testing.T) {
	f := newOpenPool(t, `{"rdma":true}`)
	claim := newClaim("c", with("net", "a"), fromClaim(`{"network":"lan","rdma":true}`))
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	f.Networks.Classes["class"] = []string{"{}"}
	_, err = f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.True(t, f.Row("a").Config.RDMA)
}
