// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

func TestUnprepare(t *testing.T) {
	f := newFixture(t, "a", "b")
	_, err := f.Prepare(t.Context(), newClaim("c", with("ra", "a"), with("rb", "b"), fromClaim(`{"vlan":9}`)))
	require.NoError(t, err)
	_, err = f.Prepare(t.Context(), newClaim("unknown", with("x", "zz")))
	require.Error(t, err)
	f.Host.TakeCalls()
	require.NoError(t, f.Unprepare(t.Context(), "uid-c"))
	require.Equal(t, []string{"return a", "free a", "return b", "free b"}, f.Host.TakeCalls())
	require.Empty(t, f.Rows())
	require.Empty(t, f.Host.VLANs)
	require.Len(t, f.Status.TakeWithdrawn(), 1)

	for _, uid := range []kubetypes.UID{"uid-c", "uid-unknown", "uid-never-seen", ""} {
		require.NoError(t, f.Unprepare(t.Context(), uid), "uid %q", uid)
	}
	require.Empty(t, f.Host.TakeCalls())
	require.Empty(t, f.Status.TakeWithdrawn())
}

// Unprepare leaves the status to the background writer.
func TestUnprepareWithoutAPI(t *testing.T) {
	f := newFixture(t, "a")
	_, err := f.Prepare(t.Context(), newClaim("c", with("ra", "a")))
	require.NoError(t, err)
	f.Status.OnApply = func() { t.Error("Unprepare waited for a status write") }
	require.NoError(t, f.Unprepare(t.Context(), "uid-c"))
	require.Empty(t, f.Rows())
	require.Equal(t, []tables.ClaimRef{{Namespace: "default", Name: "c", UID: "uid-c"}}, f.Status.TakeWithdrawn())
}

// A device whose release fails keeps the state that a retry needs. The claim's other devices are released.
func TestUnprepareFails(t *testing.T) {
	for _, tt := range []struct{ step, err string }{
		{"return a", `unprepare claim default/c (uid uid-c): bring device a back from pod default/pod-c: busy`},
		{"free a", `unprepare claim default/c (uid uid-c): free device a: busy`},
	} {
		t.Run(tt.step, func(t *testing.T) {
			f := newFixture(t, "a", "b")
			_, err := f.Prepare(t.Context(), newClaim("c", with("ra", "a"), with("rb", "b")))
			require.NoError(t, err)
			f.MarkAttached("a")
			busy := errors.New("busy")
			f.Host.Fail[tt.step] = busy
			for range 2 {
				require.EqualError(t, f.Unprepare(t.Context(), "uid-c"), tt.err)
				require.Len(t, f.Rows(), 1)
				row := f.Row("a")
				require.Equal(t, "Failed", row.Summary())
				require.Contains(t, tt.err, problem.Unmark(row.Error))
				require.True(t, row.State.Releasing())
				require.Equal(t, tt.step == "return a", row.Attachment != nil, "the row says where the link is")
				require.Len(t, f.Status.TakeWithdrawn(), 1)
			}
			clear(f.Host.Fail)
			require.NoError(t, f.Unprepare(t.Context(), "uid-c"))
			require.Empty(t, f.Rows())
			require.Empty(t, f.Host.VLANs)
		})
	}
}

// If a row changes while its link returns to the host network namespace, Unprepare uses the changed row.
func TestUnprepareFreesTheRowAsItIsAfterReturn(t *testing.T) {
	f := newFixture(t, "a")
	_, err := f.Prepare(t.Context(), newClaim("c", with("ra", "a")))
	require.NoError(t, err)
	f.MarkAttached("a")
	f.Host.OnDetach = func() {
		f.Insert(f.Row("a").With(func(r *tables.DRAAllocation) {
			r.PreparedDevice = &claimtest.FakeDevice{Host: f.Host, Name: "a2", Found: true}
		}))
	}
	f.Host.TakeCalls()
	require.NoError(t, f.Unprepare(t.Context(), "uid-c"))
	require.Equal(t, []string{"return a", "free a2"}, f.Host.TakeCalls())
	require.Empty(t, f.Rows())
}

// Unprepare does not touch a device that another claim has taken in the meantime.
func TestUnprepareTooLate(t *testing.T) {
	f := newFixture(t, "a")
	_, err := f.Prepare(t.Context(), newClaim("old", with("ra", "a")))
	require.NoError(t, err)
	f.Host.TakeCalls()
	var present *tables.DRAAllocation
	f.Host.OnDetach = func() {
		present = f.Row("a").With(func(r *tables.DRAAllocation) {
			r.ClaimUID = "uid-new"
			r.ClaimName = "new"
		})
		f.Insert(present)
	}
	require.NoError(t, f.Unprepare(t.Context(), "uid-old"))
	require.Equal(t, []string{"return a"}, f.Host.TakeCalls())
	require.Equal(t, []*tables.DRAAllocation{present}, f.Rows())
}

// Unprepare releases the addresses that were retained for a claim without prepared devices, because its pods have
// terminated.
func TestUnprepareReleasesRetainedAddresses(t *testing.T) {
	f := newFixture(t)
	require.NoError(t, f.Unprepare(t.Context(), "uid-old"))
	require.Equal(t, []kubetypes.UID{"uid-old"}, f.Host.ReleasedRetained)
}

// If two claims hold one device, only the last Unprepare releases it.
func TestUnprepareSharedDevice(t *testing.T) {
	f := newFixture(t, "a")
	_, err := f.Prepare(t.Context(), newClaim("one", with("ra", "a")))
	require.NoError(t, err)
	f.Insert(f.Row("a").With(func(r *tables.DRAAllocation) {
		r.Pool = "pool2"
		r.ClaimUID = "uid-two"
		r.ClaimName = "two"
	}))
	f.Host.TakeCalls()
	require.NoError(t, f.Unprepare(t.Context(), "uid-one"))
	require.Empty(t, f.Host.TakeCalls())
	require.Len(t, f.Rows(), 1)
	require.NoError(t, f.Unprepare(t.Context(), "uid-two"))
	require.Equal(t, []string{"return a", "free a"}, f.Host.TakeCalls())
	require.Empty(t, f.Rows())
}

// A kubelet that has lost its checkpoint unprepares a running pod's claim when another pod of that claim terminates.
func TestUnprepareUnderARunningPod(t *testing.T) {
	h := newReassigning(t, "a")
	h.prepareAndRun(newClaim("c", with("net", "a"), forPod("first")), "first", "s1")
	h.Host.Held = func(*tables.DRAAllocation) (bool, error) { return false, errors.New("away") }
	require.ErrorContains(t, h.Unprepare(t.Context(), "uid-c"), "device a is in the running pod default/first: read its claim: away")
	h.Host.Held = func(*tables.DRAAllocation) (bool, error) { return true, nil }
	require.NoError(t, h.Unprepare(t.Context(), "uid-c"))
	require.Equal(t, "Attached", h.Row("a").Summary())
	require.Empty(t, h.Host.TakeCalls())

	// The claim is no longer reserved, as after a forced deletion. kubelet may still be starting the pod's containers.
	h.Host.Held = func(*tables.DRAAllocation) (bool, error) { return false, nil }
	require.ErrorContains(t, h.Unprepare(t.Context(), "uid-c"),
		"its devices are in the sandbox of pod default/first, which still runs; they are released when it stops")
	require.Equal(t, "Attached", h.Row("a").Summary())
	require.Empty(t, h.Host.TakeCalls())
	h.Host.StopSandbox("s1")
	require.NoError(t, h.Unprepare(t.Context(), "uid-c"))
	require.Empty(t, h.Rows())

	// Once the sandbox has stopped, the release needs no API request.
	h.prepareAndRun(newClaim("c", with("net", "a"), forPod("first")), "first", "s2")
	h.Host.StopSandbox("s2")
	h.Host.Held = nil
	require.NoError(t, h.Unprepare(t.Context(), "uid-c"))
	require.Empty(t, h.Rows())
}

// After a restart of the agent, no device has a recorded attachment.
func TestUnprepareOfRowWithoutSandbox(t *testing.T) {
	f := newFixture(t, "a")
	_, err := f.Prepare(t.Context(), newClaim("c", with("net", "a"), forPod("first")))
	require.NoError(t, err)
	f.Host.TakeCalls()
	f.SandboxesOf = func(kubetypes.UID) ([]types.Sandbox, error) { return nil, errors.New("not known yet") }
	require.ErrorContains(t, f.Unprepare(t.Context(), "uid-c"), "device a of pod default/first: not known yet")
	f.SandboxesOf = f.Host.SandboxesOf
	f.Host.StartSandbox("first", "s1")
	require.ErrorContains(t, f.Unprepare(t.Context(), "uid-c"), "the pod's sandbox, which still runs")
	require.Empty(t, f.Host.TakeCalls())
	f.Host.StopSandbox("s1")
	require.NoError(t, f.Unprepare(t.Context(), "uid-c"))
	require.Empty(t, f.Rows())
}
