// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

// maxClaims is how many claims of one namespace are prepared at once, and how many are unprepared. Each needs a few
// netlink and API requests.
const maxClaims = 8

// Slots limit how many of kubelet's calls work at once.
type Slots interface {
	// Take waits for a slot. Only the first call of free has an effect.
	Take(ctx context.Context, namespace string) (free func(), _ error)
}

// fairSlots give each namespace one slot of a reserve. Namespaces take turns at the other slots.
type fairSlots struct {
	reserve, common *semaphore.Weighted
	queues          concurrency.KeyLocks[string]
	// inReserve has the namespaces that hold a slot of the reserve as its keys.
	inReserve sync.Map
}

// NewSlots returns slots that no namespace can use up.
func NewSlots() Slots {
	return &fairSlots{reserve: semaphore.NewWeighted(maxClaims), common: semaphore.NewWeighted(maxClaims - 1)}
}

func (s *fairSlots) Take(ctx context.Context, namespace string) (free func(), _ error) {
	if _, holds := s.inReserve.LoadOrStore(namespace, true); !holds {
		if ctx.Err() == nil && s.reserve.TryAcquire(1) {
			return sync.OnceFunc(func() { s.reserve.Release(1); s.inReserve.Delete(namespace) }), nil
		}
		s.inReserve.Delete(namespace)
	}
	leaveQueue, err := s.queues.Lock(ctx, namespace)
	if err == nil {
		defer leaveQueue()
		err = s.common.Acquire(ctx, 1)
	}
	if err != nil {
		return nil, fmt.Errorf("waiting for other claims: %w", err)
	}
	return sync.OnceFunc(func() { s.common.Release(1) }), nil
}
