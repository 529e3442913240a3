// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

var errSandboxStopped = errors.New("the sandbox stopped while its devices were being attached")

// attempts tracks the attaches that are running or waiting for their locks. An attach can take many seconds, so a
// second caller shares its result instead of queueing another attach, and stopping the sandbox cancels the attach.
type attempts struct {
	mu   sync.Mutex // guards list
	list []*attempt
}

type attempt struct {
	sandbox types.Sandbox
	cancel  context.CancelCauseFunc
	// done is closed after err is set.
	done chan struct{}
	err  error
}

// run calls attach with a context that [attempts.cancel] ends.
func (l *attempts) run(ctx context.Context, s types.Sandbox, attach func(context.Context) error) error {
	a := &attempt{sandbox: s, done: make(chan struct{})}
	ctx, a.cancel = context.WithCancelCause(ctx)
	l.mu.Lock()
	l.list = append(l.list, a)
	l.mu.Unlock()
	defer func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.list = slices.DeleteFunc(l.list, func(other *attempt) bool { return other == a })
		a.cancel(nil)
		close(a.done)
	}()
	a.err = attach(ctx)
	return a.err
}

// join waits for a running attach to the sandbox and returns its error. It returns nil if there is none.
func (l *attempts) join(ctx context.Context, s types.Sandbox) error {
	running := l.find(func(other types.Sandbox) bool { return other.ID == s.ID })
	if len(running) == 0 {
		return nil
	}
	select {
	case <-running[0].done:
		return running[0].err
	case <-ctx.Done():
		return fmt.Errorf("pod %s: %w: %w", s.Pod(), errPodBusy, ctx.Err())
	}
}

// cancel ends the context of every attach to the sandbox.
func (l *attempts) cancel(s types.Sandbox) {
	for _, a := range l.find(func(other types.Sandbox) bool { return other.ID == s.ID }) {
		a.cancel(errSandboxStopped)
	}
}

func (l *attempts) running(pod kubetypes.UID) bool {
	return len(l.find(func(s types.Sandbox) bool { return s.PodUID == pod })) > 0
}

func (l *attempts) find(match func(types.Sandbox) bool) []*attempt {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.list), func(a *attempt) bool { return !match(a.sandbox) })
}
