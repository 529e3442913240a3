// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package allocation

import (
	"context"
	"fmt"
	"sync"
)

// maxClaims is how many claims are prepared at once, and how many are unprepared. Each needs a few netlink and API
// requests.
const maxClaims = 8

// Slots limit how many of kubelet's calls work at once. A weighted semaphore implements it.
type Slots interface {
	Acquire(ctx context.Context, n int64) error
	Release(n int64)
}

// takeSlot waits for a slot. Only the first call of free has an effect.
func takeSlot(ctx context.Context, slots Slots) (free func(), _ error) {
	if err := slots.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("waiting for other claims: %w", err)
	}
	return sync.OnceFunc(func() { slots.Release(1) }), nil
}
