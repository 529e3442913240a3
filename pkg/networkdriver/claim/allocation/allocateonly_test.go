// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// Devices of an AllocateOnly pool are prepared only for claims that Multus can find and that have no parameters. A
// later change of the pool's mode does not affect a prepared claim.
func TestPrepareAllocateOnly(t *testing.T) {
	f := newFixture(t, "a")
	f.Networks.AllocateOnlyPools = map[string]bool{"pool": true}
	made := func(c *resourceapi.ResourceClaim) {
		c.Annotations = map[string]string{resourceapi.PodResourceClaimAnnotation: "net"}
	}
	for want, claim := range map[string]*resourceapi.ResourceClaim{
		`request "net": the device's pool has the mode AllocateOnly`:                      newClaim("c", with("net", "a")),
		`request "net": parameters: vlan: the device's pool has the mode AllocateOnly`:    newClaim("c", made, with("net", "a"), fromClass(`{"vlan":5}`)),
		`request "net": parameters: network: the device's pool has the mode AllocateOnly`: newClaim("c", made, with("net", "a"), fromClaim(`{"network":"there-is-none"}`)),
	} {
		_, err := f.Prepare(t.Context(), claim)
		require.ErrorContains(t, err, want)
		require.True(t, admission.IsPermanent(err), want)
		require.Empty(t, f.Host.TakeCalls())
	}

	claim := newClaim("c", made, with("net", "a"))
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.True(t, f.Row("a").Config.AllocateOnly)

	f.Networks.AllocateOnlyPools = nil
	f.Host.TakeCalls()
	_, err = f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.True(t, f.Row("a").Config.AllocateOnly)
	require.Empty(t, f.Host.TakeCalls())

	require.NoError(t, f.Unprepare(t.Context(), claim.UID))
	_, err = f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	require.False(t, f.Row("a").Config.AllocateOnly)
}

// If a pod is denied one of its devices, none of them is changed. A pod that already has its devices keeps them.
func TestPermit(t *testing.T) {
	f := newFixture(t, "a", "b")
	refused := "b"
	f.Admission.Permit = func(_ context.Context, row *tables.DRAAllocation) error {
		if row.DeviceName == refused {
			return errors.New("container app has NET_ADMIN")
		}
		return nil
	}
	claim := newClaim("c", with("one", "a"), with("two", "b"))
	_, err := f.Prepare(t.Context(), claim)
	require.ErrorContains(t, err, `request "two": container app has NET_ADMIN`)
	require.Empty(t, f.Host.TakeCalls())

	for _, refused = range []string{"", "b"} {
		_, err = f.Prepare(t.Context(), claim)
		require.NoError(t, err)
	}
}
