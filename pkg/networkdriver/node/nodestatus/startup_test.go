// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodestatus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/record"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/nodeconfig"
)

func TestOnlyASlowStartWarns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recorder := record.NewFakeRecorder(10)
		events := &Events{recorder: recorder}
		become := func(reason string) string {
			events.ConditionChanged(&v2alpha1.CiliumNetworkDriverNodeConfig{},
				nodeconfig.Condition(v2alpha1.ConditionReady, reason == ReasonServing, reason, "why"))
			return <-recorder.Events
		}
		for _, reason := range []string{ReasonRestoring, ReasonDiscovering, ReasonWaitingForNRI} {
			time.Sleep(slowStartupStep - time.Second)
			require.Equal(t, "Normal "+reason+" Ready is False: why", become(reason))
		}
		require.Equal(t, "Warning WaitingForNRI after 1m0s, Ready is False: why", <-recorder.Events)
		require.Contains(t, become(ReasonInvalidConfig), "Warning")
		require.Contains(t, become(ReasonRegistering), "Normal")
		require.Contains(t, become(ReasonServing), "Normal")
		time.Sleep(time.Hour)
		require.Empty(t, recorder.Events)
		require.Contains(t, become(ReasonWaitingForNRI), "Warning", "the start is over")
	})
}
