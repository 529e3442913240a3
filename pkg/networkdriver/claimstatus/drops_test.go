// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package claimstatus

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/cilium/networkdriver/pkg/networkdriver/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/podinterface"
)

func TestDropsComeAndGo(t *testing.T) {
	claim := newClaim("c", with("net", "a"))
	f := newWriterFixture(t, claimtest.NewAPI(claim), "a")
	var reason atomic.Value
	reason.Store("")
	f.writer.Drops = func(podinterface.Interface) (string, string) { return reason.Load().(string), "20 packets" }
	f.run()
	_, err := f.Prepare(t.Context(), claim)
	require.NoError(t, err)
	for _, next := range []string{"ForeignSource", ""} {
		reason.Store(next)
		f.writer.DropsChanged(f.Row("a").ClaimRef())
		require.Eventually(t, func() bool {
			c := meta.FindStatusCondition(f.api.Devices("c")[0].Conditions, "FramesDropped")
			return c == nil && next == "" || c != nil && c.Reason == next && c.Message == "20 packets"
		}, waitFor, tick)
	}
}
