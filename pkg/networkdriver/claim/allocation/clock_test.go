// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func TestOnlyAClassGivesAClock(t *testing.T) {
	const read, steer = `{"clock":"Read"}`, `{"clock":"Steer"}`
	f := newFixture(t, "a")
	f.Networks.Rules["pool"] = v2alpha1.ClaimsAny
	f.Networks.Classes["class"] = []string{read}
	_, err := f.Prepare(t.Context(), newClaim("c", with("net", "a"), fromClass(read), fromClaim(steer)))
	require.ErrorContains(t, err, "clock: only a device class may set it")
	_, err = f.Prepare(t.Context(), newClaim("c", with("net", "a"), fromClass(steer)))
	require.ErrorContains(t, err, "device class class does not have it")
	_, err = f.Prepare(t.Context(), newClaim("c", with("net", "a"), fromClass(read)))
	require.NoError(t, err)
	require.Equal(t, v2alpha1.ClockRead, f.Row("a").Config.Clock)
}

func TestRecordAloneGivesNoClock(t *testing.T) {
	const steer = `{"clock":"Steer"}`
	record := changed(func(r *types.Record) {
		r.Config = types.DeviceConfig{Clock: v2alpha1.ClockSteer}
	})
	for class, rows := range map[string]int{steer: 1, `{}`: 0} {
		claim := newClaim("c", forPod("p"), with("net", "a"), fromClass(steer), recorded("a", record))
		r := newRestored(t, claimtest.NewAPI(claim))
		r.Networks.Rules["pool"] = v2alpha1.ClaimsAny
		r.Networks.Classes["class"] = []string{class}
		require.NoError(t, r.restorer.Restore(t.Context(), []*corev1.Pod{podWith("p", "c")}))
		require.Len(t, r.Rows(), rows, class)
	}
}
