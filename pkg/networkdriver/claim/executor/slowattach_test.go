// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// anyEarlyGate opens every gate early.

// Kubelet counts a hook that gives up as a failed container, but not a container that it could not create.
func TestNoContainerWaitsBrieflyForNetwork(t *testing.T) {
	for _, givesUp := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			answer := make(chan error)
			done := make(chan error)
			pod := newSandbox("pod", "s1")
			f, _, _ := newStepFixture(t,
				func(context.Context, *tables.DRAAllocation, func(*types.Network) error) error { return <-answer })
			f.deps.Restarts = func(kubetypes.UID) bool { return true }
			f.deps.HookGivesUp = func() bool { return givesUp }
			go func() {
				done <- f.AttachFor(t.Context(), pod, Caller{Exists: func() bool { return true }, StopWaiting: func() {}})
			}()
			synctest.Wait()
			hooks, err := f.HoldContainer(pod, nil)
			close(answer)
			require.NoError(t, <-done)
			require.Equal(t, givesUp, errors.Is(err, ErrStillAttaching))
			require.Equal(t, givesUp, len(hooks) == 0)
			_, err = f.HoldContainer(pod, nil)
			require.NoError(t, err, "kubelet's retry")
		})
	}
}
