// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
)

// A claim whose device was unpublished after its allocation gets an event, and is prepared when the device returns.
func TestPrepareReportsGoneDevice(t *testing.T) {
	f := newFixture(t, "a")
	claim := newClaim("c", with("net", "b"))
	_, err := f.Prepare(t.Context(), claim)
	require.Error(t, err)
	require.Len(t, f.Host.Events, 1)
	require.Contains(t, f.Host.Events[0], `c, pod-c: DeviceGone: request "net": device b is gone`)

	f.AddDevice(&claimtest.FakeDevice{Name: "b", Kernel: "b"})
	_, err = f.Prepare(t.Context(), claim)
	require.NoError(t, err)
}
