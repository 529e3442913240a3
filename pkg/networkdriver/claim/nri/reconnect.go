// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nri

import (
	"errors"
	"net"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

const (
	minDelay = 100 * time.Millisecond
	// maxAbsentDelay is short, because no pod gets its devices until the runtime is reconnected.
	maxAbsentDelay = 500 * time.Millisecond
	// maxDroppedDelay gives an overloaded node time to recover, and still lets a Prepare call outlast it.
	maxDroppedDelay = 16 * time.Second
	// steadyConnection is how long a connection must last for its end to count as a new event.
	steadyConnection = time.Minute
)

// reconnectDelays decides how long the plugin waits before it connects again.
//
// A runtime that is down is tried often. A runtime that keeps dropping the agent is overloaded, and holds up all pods
// of the node for each new connection while it lists their containers. That work causes the next timeout.
type reconnectDelays struct{ absent, dropped *concurrency.Backoff }

func newReconnectDelays() reconnectDelays {
	return reconnectDelays{concurrency.NewBackoff(minDelay, maxAbsentDelay), concurrency.NewBackoff(minDelay, maxDroppedDelay)}
}

// after returns the delay after an attempt that lasted so long and ended with the error.
func (d reconnectDelays) after(err error, lasted time.Duration) time.Duration {
	if failed, ok := errors.AsType[*net.OpError](err); ok && failed.Op == "dial" {
		d.dropped.Reset()
		return d.absent.Next()
	}
	d.absent.Reset()
	if lasted >= steadyConnection {
		d.dropped.Reset()
	}
	return d.dropped.Next()
}
