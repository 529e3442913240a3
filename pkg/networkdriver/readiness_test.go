// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkdriver

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// An agent that was ready before it knew its node config would let a rolling update go on to the next node too early.
func TestNotReadyUntilTheNodeConfigIsRead(t *testing.T) {
	answer := make(chan struct{})
	release := sync.OnceFunc(func() { close(answer) })
	defer release()
	configs := &nodeConfigs{}
	a := startAgent(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		<-answer
		configs.ServeHTTP(w, r)
	}), nodeObject())
	require.Never(t, func() bool { return a.checks.Status().Ready }, time.Second, 10*time.Millisecond)

	release()
	a.waitFor(t, "") // A node without a config has nothing to wait for.
}
