// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"context"
	"log/slog"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// linkEvents records which examiners have had a link event.
type linkEvents struct {
	// changed has a signal after an event of any examiner.
	changed chan struct{}

	mu       sync.Mutex // guards managers
	managers sets.Set[types.DeviceManagerType]
}

func newLinkEvents() *linkEvents {
	return &linkEvents{changed: make(chan struct{}, 1), managers: sets.New[types.DeviceManagerType]()}
}

// follow records the events of a manager's examiner until the context ends.
func (l *linkEvents) follow(ctx context.Context, log *slog.Logger, manager types.DeviceManagerType, e types.Examiner) {
	rescan.Follow(ctx, log, func(ctx context.Context, notify func()) error {
		return e.WatchLinks(ctx, func() {
			l.mu.Lock()
			l.managers.Insert(manager)
			l.mu.Unlock()
			notify()
		})
	}, l.changed)
}

// take returns the managers that have had an event since the last call.
func (l *linkEvents) take() []types.DeviceManagerType {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer clear(l.managers)
	return l.managers.UnsortedList()
}
