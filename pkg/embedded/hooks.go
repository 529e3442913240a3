// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package embedded

import (
	"context"
	"slices"
	"time"

	"github.com/cilium/hive/cell"
)

// hookTimeout is how long a job that does not stop delays the next one. The container runtime must not stay connected
// to a driver that has failed.
const hookTimeout = 250 * time.Millisecond

// hooks is the life cycle of the driver's jobs. Hive's own would leave the remaining jobs running after a timeout.
type hooks struct {
	cell.DefaultLifecycle
	all     []cell.HookInterface
	started []cell.HookInterface
}

// Append implements [cell.Lifecycle].
func (h *hooks) Append(hook cell.HookInterface) { h.all = append(h.all, hook) }

func (h *hooks) start(ctx context.Context) error {
	for _, hook := range h.all {
		if err := hook.Start(ctx); err != nil {
			return err
		}
		h.started = append(h.started, hook)
	}
	return nil
}

// stop stops the jobs in reverse order. Once the context has ended, it still cancels them, but waits for none.
func (h *hooks) stop(ctx context.Context) {
	for _, hook := range slices.Backward(h.started) {
		patient, cancel := context.WithTimeout(ctx, hookTimeout)
		_ = hook.Stop(patient) // The only error is the timeout.
		cancel()
	}
}
