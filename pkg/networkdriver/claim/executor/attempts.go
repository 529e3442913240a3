// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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
// It also tracks the confirmations, which are the first part of an attach.
type attempts struct {
	mu   sync.Mutex // guards list, and the results of its attempts
	list []*attempt
}

type attempt struct {
	sandbox types.Sandbox
	// confirms is the claim of a confirmation, whose sandbox names only the pod. It is empty for an attach.
	confirms kubetypes.UID
	cancel   context.CancelCauseFunc
	// done is closed after an attach has set err, or a confirmation has added all of its results.
	done    chan struct{}
	err     error
	results []confirmResult
}

// run calls attach with a context that [attempts.cancel] ends.
func (l *attempts) run(ctx context.Context, s types.Sandbox, attach func(context.Context) error) error {
	ctx, a := l.begin(ctx, s, "")
	defer l.end(a)
	a.err = attach(ctx)
	return a.err
}

func (l *attempts) begin(ctx context.Context, s types.Sandbox, confirms kubetypes.UID) (context.Context, *attempt) {
	a := &attempt{sandbox: s, confirms: confirms, done: make(chan struct{})}
	ctx, a.cancel = context.WithCancelCause(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = append(l.list, a)
	return ctx, a
}

func (l *attempts) addResult(a *attempt, result confirmResult) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a.results = append(a.results, result)
}

func (l *attempts) end(a *attempt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = slices.DeleteFunc(l.list, func(other *attempt) bool { return other == a })
	a.cancel(nil)
	close(a.done)
}

// join waits for a running attach to the sandbox and returns its error. It returns nil if there is none.
func (l *attempts) join(ctx context.Context, s types.Sandbox) error {
	running := l.find(func(a *attempt) bool { return a.sandbox.ID == s.ID })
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
	cancelAll(l.find(func(a *attempt) bool { return a.sandbox.ID == s.ID }))
}

func cancelAll(running []*attempt) {
	for _, a := range running {
		a.cancel(errSandboxStopped)
	}
}

func (l *attempts) running(pod kubetypes.UID) bool {
	return len(l.find(func(a *attempt) bool { return a.sandbox.PodUID == pod })) > 0
}

func (l *attempts) isConfirming(pod kubetypes.UID) bool {
	return len(l.find(func(a *attempt) bool { return a.confirms != "" && a.sandbox.PodUID == pod })) > 0
}

// confirming returns the running confirmations of the claims.
func (l *attempts) confirming(claims ...kubetypes.UID) []*attempt {
	return l.find(func(a *attempt) bool { return a.confirms != "" && slices.Contains(claims, a.confirms) })
}

func (l *attempts) find(match func(*attempt) bool) []*attempt {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.list), func(a *attempt) bool { return !match(a) })
}
