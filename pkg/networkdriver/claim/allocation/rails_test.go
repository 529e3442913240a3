// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestInterfaceNamesOnRail(t *testing.T) {
	f := newFixture(t, "a", "b", "c", "d", "e")
	f.Networks.ByName["fabric"] = &types.Network{RailIfName: "rail0"}
	claim := newClaim("c", with("named", "a"), with("dpdk", "b"), with("net", "c"), with("net", "d"), with("more", "e"),
		fromClaim(`{"network":"fabric"}`), fromClaim(`{"podIfName":"own"}`, "named"), fromClaim(`{"driver":"vfio-pci"}`, "dpdk"))
	f.Networks.Classes["class"] = []string{`{"driver":"vfio-pci"}`}
	for range 2 {
		_, err := f.Prepare(t.Context(), claim)
		require.NoError(t, err)
		for device, name := range map[string]string{"a": "own", "b": "", "c": "rail0", "d": "rail0-1", "e": "rail0-2"} {
			require.Equal(t, name, f.Row(device).Config.LinkName())
		}
	}
}

func TestBondAcrossRails(t *testing.T) {
	f := newFixture(t, "a", "b")
	f.Networks.ByName["fabric"] = &types.Network{RailIfName: "rail0"}
	claim := newClaim("c", with("net", "a"), with("net", "b"), fromClaim(`{"network":"fabric","bond":{"mode":"ActiveBackup"}}`))
	claim.Status.Allocation.Devices.Results[1].Pool += "2"
	_, err := f.Prepare(t.Context(), claim)
	require.ErrorContains(t, err, "bond: its members are on rails pool and pool2 of network fabric")
}
