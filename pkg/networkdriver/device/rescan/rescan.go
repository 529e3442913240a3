// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package rescan decides when a device manager scans the host again.
package rescan

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/nic/driverbind"
)

const (
	// PollInterval limits how long a change without a link event goes unnoticed, such as a VF being bound to vfio-pci
	// or a name becoming free after a rename.
	PollInterval = 10 * time.Second
	// QuietPeriod is how long all interfaces must stay unchanged before their names count as final.
	QuietPeriod = driverbind.QuietPeriod
	// MaxSettle limits the wait for a quiet period on a node where interfaces never stop changing.
	MaxSettle = driverbind.MaxSettle
	// ResubscribeDelay is the delay before a lost subscription to link events is renewed.
	ResubscribeDelay = time.Second
)

// Run calls scan immediately, after each burst of link events, and every [PollInterval]. It returns nil when the
// context ends, or the first error of scan.
//
// watch must call notify once it is subscribed and for every relevant event, and return when the context ends or events
// were lost. Run then calls watch again.
//
// endBurst, if set, is called after each burst. If it returns false, the burst causes no scan. The argument of scan is
// true if only a burst has caused the call, so that the scan need not look for changes that have no event.
func Run(ctx context.Context, log *slog.Logger, watch func(ctx context.Context, notify func()) error,
	endBurst func() (needsScan bool), scan func(isForEvents bool) error) error {
	ctx, cancel := context.WithCancel(ctx)
	changed := make(chan struct{}, 1)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(panics.Guard(func() { Follow(ctx, log, watch, changed) }))

	poll := time.NewTicker(PollInterval)
	defer poll.Stop()
	if err := scan(false); err != nil {
		return err
	}
	var (
		// quiet is nil while no change is waiting for a scan.
		quiet  <-chan time.Time
		scanBy time.Time
		// isPollDue is true if a poll waits for the end of a burst.
		isPollDue bool
	)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
			if quiet == nil {
				scanBy = time.Now().Add(MaxSettle)
			}
			quiet = time.After(min(QuietPeriod, time.Until(scanBy)))
			continue
		case <-quiet:
			quiet = nil
			needsScan := endBurst == nil || endBurst()
			if !needsScan && !isPollDue {
				continue
			}
		case <-poll.C:
			isPollDue = true
			if quiet != nil {
				continue
			}
		}
		if err := scan(!isPollDue); err != nil {
			return err
		}
		isPollDue = false
	}
}

// Follow signals changed for every notification until the context ends. It never blocks, so a pending signal also
// stands for later ones. watch has the same meaning as in [Run].
func Follow(ctx context.Context, log *slog.Logger, watch func(context.Context, func()) error, changed chan<- struct{}) {
	notify := func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	for {
		err := watch(ctx, notify)
		if ctx.Err() != nil {
			return
		}
		log.Warn("Lost the subscription to link events, subscribing again", "error", err)
		if !concurrency.Sleep(ctx, ResubscribeDelay) {
			return
		}
	}
}
