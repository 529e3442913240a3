// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"net/netip"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/traffic"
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

// TestAllConditionsFit fails for a ninth type of condition, with which the API server would refuse the whole status.
func TestAllConditionsFit(t *testing.T) {
	notices := traffic.Notices{SilentGateway: netip.MustParseAddr("192.0.2.1"), Egress: 1, Ingress: 2}
	var s deviceStatus
	for _, field := range reflect.ValueOf(&s).Elem().Fields() {
		switch field.Interface().(type) {
		case deviceHealth:
			field.Set(reflect.ValueOf(deviceHealth{"True", "ForeignSource", notices.Before("20 packets")}))
		case string:
			field.SetString("1")
		}
	}
	statuses := []deviceStatus{s}
	applied := applyConfigOf(tables.ClaimRef{}, testDriver, statuses, transitionsOf(statuses, nil, time.Now()))
	kinds := sets.New[string]()
	for _, c := range applied.Status.Devices[0].Conditions {
		kinds.Insert(*c.Type)
	}
	require.Len(t, kinds, resourceapi.AllocatedDeviceStatusMaxConditions)
	require.Len(t, applied.Status.Devices[0].Conditions, len(kinds))
}
