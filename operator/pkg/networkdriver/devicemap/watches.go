// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicemap

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
)

// linger is how long the watches continue after the last viewer has left, in case a viewer returns.
const linger = time.Minute

// watches runs the reflectors only while there are viewers. The state of a 5,000-node cluster is too large to keep when
// nobody needs it.
type watches struct {
	log    *slog.Logger
	start  func(ctx context.Context, m *model, run func(*cache.Reflector))
	linger time.Duration

	mu      sync.Mutex // guards the fields below
	viewers int
	model   *model
	stop    func()
	// idle stops the watches after the last viewer has left.
	idle *time.Timer
}

// enter registers a viewer and returns the model. The caller must call leave afterwards.
func (w *watches) enter() *model {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.viewers++
	if w.idle != nil {
		w.idle.Stop()
	}
	if w.model == nil {
		w.log.Info("The device map has a viewer; starting its watches")
		ctx, cancel := context.WithCancel(context.Background())
		// Read errors are shown to the viewers instead of being logged.
		silent := klog.Logger(logr.Discard())
		ctx = klog.NewContext(ctx, silent)
		var running sync.WaitGroup
		w.model = newModel()
		w.start(ctx, w.model, func(r *cache.Reflector) { running.Go(func() { r.RunWithContext(ctx) }) })
		w.stop = func() { cancel(); running.Wait() }
	}
	return w.model
}

func (w *watches) leave() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.viewers--
	if w.viewers == 0 {
		w.idle = time.AfterFunc(w.linger, w.stopIfIdle)
	}
}

// stopIfIdle stops the watches unless a viewer has arrived in the meantime.
func (w *watches) stopIfIdle() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.viewers == 0 && w.model != nil {
		w.log.Info("The device map has no viewers; stopping its watches")
		w.drop()
	}
}

// close stops the watches even if there are viewers.
func (w *watches) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.model != nil {
		w.drop()
	}
}

func (w *watches) drop() {
	w.stop()
	w.model = nil
	w.stop = nil
}

func (w *watches) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.viewers
}
