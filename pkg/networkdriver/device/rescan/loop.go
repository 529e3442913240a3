// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rescan

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
)

// Loop scans the host for the devices of one manager and publishes each result that differs from the previous one.
// T is the type of a result; it is a parameter so that the CNI plugin can import this package without Kubernetes.
type Loop[T any] struct {
	Logger *slog.Logger
	// What names the devices in messages, in the plural.
	What string
	// Watch subscribes to link events, like the watch argument of [Run].
	Watch func(ctx context.Context, notify func()) error
	// EndBurst, if set, is called after each burst of link events. If it returns false, the burst causes no scan.
	EndBurst func() (needsScan bool)
	// Scan returns the complete inventory. last is the previous result, or nil if there is none yet.
	Scan func(last *T) (T, error)
	// Update, if set, is tried before Scan after a burst. It reads only what the events were about, or returns false.
	Update func(last T) (next T, ok bool)
	// RetryFirstScan keeps the loop running if the first scan fails. Otherwise, Run returns that scan's error.
	RetryFirstScan bool
	// Changed, if set, is called before a result is published.
	Changed func(last *T, next T)
	// After, if set, is called after every scan, once the result is published.
	After func()
}

// Run scans until the context ends. A failed scan publishes nothing, so the previous inventory stays.
func (l Loop[T]) Run(ctx context.Context, publish func(T)) error {
	var last *T
	return Run(ctx, l.Logger, l.Watch, l.EndBurst, func(isForEvents bool) error {
		switch next, err := l.next(last, isForEvents); {
		case err != nil && last == nil && !l.RetryFirstScan:
			return fmt.Errorf("scan for %s: %w", l.What, err)
		case err != nil:
			l.Logger.Error("Cannot scan for devices; keeping the previous inventory", "devices", l.What, "error", err)
		case last == nil || !reflect.DeepEqual(next, *last):
			if l.Changed != nil {
				l.Changed(last, next)
			}
			publish(next)
			last = &next
		}
		if l.After != nil {
			l.After()
		}
		return nil
	})
}

func (l Loop[T]) next(last *T, isForEvents bool) (T, error) {
	if isForEvents && last != nil && l.Update != nil {
		if next, ok := l.Update(*last); ok {
			return next, nil
		}
	}
	return l.Scan(last)
}
