// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cdi

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// An init container has a limit of 2, and gets the requests of two containers that have a limit of 1 each.
func TestMergedVariables(t *testing.T) {
	const driver, claim, one, two = "net.example.com", "uid-1", "container-1-request-0", "container-2-request-0"
	f := NewFiles(Params{Logger: slog.New(slog.DiscardHandler), Dir: t.TempDir(), Driver: driver})
	require.NoError(t, f.OpenGate(Gate{Claim: claim, Sandbox: "s", Requests: []string{one, two, "other"}, Exposed: []Exposed{
		{one, "example.com/vf", types.Exposure{Address: "0000:01:10.0"}},
		{two, "example.com/vf", types.Exposure{Address: "0000:01:10.2"}},
		{"other", "example.com/rdma", types.Exposure{Address: "0000:02:10.0"}},
	}}))
	first, second, other := ID(driver, claim, one), ID(driver, claim, two), ID(driver, claim, "other")
	require.Equal(t, map[string]string{"PCIDEVICE_EXAMPLE_COM_VF": "0000:01:10.0,0000:01:10.2"},
		f.MergedVariables([]string{second, other, first, second}))
	require.Empty(t, f.MergedVariables([]string{first, first, other}), "the CDI spec has the right values")
	require.Empty(t, f.MergedVariables([]string{first, ID("gpu.example.com", claim, two)}))
}
