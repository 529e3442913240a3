// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
)

func TestLastingFailureIsAnObstacle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod := serviceaddress.Pod{AddressOwner: v2alpha1.AddressOwner{UID: "a"}, Node: "node1"}
		var failed failedAdds
		fail := func(times int) {
			for range times {
				failed.note(pod, errors.New("write the journal"))
			}
		}
		fail(maxFailedAdds - 1)
		failed.note(pod, nil)
		fail(maxFailedAdds - 1)
		require.Empty(t, failed.obstacleFor(pod), "a success begins a new count")

		fail(1)
		require.Contains(t, failed.obstacleFor(pod), "node node1 cannot write the journal")
		require.Empty(t, failed.obstacleFor(serviceaddress.Pod{AddressOwner: v2alpha1.AddressOwner{UID: "b"}}))
		time.Sleep(failurePause + time.Second)
		require.Empty(t, failed.obstacleFor(pod))
	})
}
