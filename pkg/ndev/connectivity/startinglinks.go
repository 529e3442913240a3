// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency"
)

// This file waits for links that are still starting. A physical NIC loses its link whenever it moves, and a bridge's
// port is new, so correct wiring passes nothing at first. Nothing here delays a test whose first probes succeed.

const (
	// carrierWait covers a card's reset and the training of its link, which can take 35 seconds.
	carrierWait = 45 * time.Second
	// forwardingWait covers the 30 seconds for which spanning tree blocks a port that has got its carrier.
	forwardingWait = 40 * time.Second
	// inventoryInterval is long, because each search for ports lists the devices of all nodes.
	inventoryInterval = 10 * time.Second
	// healthWait is carrierWait plus the time that an agent takes to call a device healthy again.
	healthWait = carrierWait + 15*time.Second
)

// awaitHealthyPorts calls find until no port lacks a carrier on its host, or healthWait has passed. An earlier test may
// just have returned a NIC.
func awaitHealthyPorts(ctx context.Context, find func() ([]*port, error), progress io.Writer) ([]*port, error) {
	deadline := time.Now().Add(healthWait)
	for isFirst := true; ; isFirst = false {
		ports, err := find()
		down := filter(ports, func(p *port) bool { return p.isDownOnHost })
		if err != nil || len(down) == 0 || !time.Now().Before(deadline) {
			return ports, err
		}
		if isFirst {
			fmt.Fprintf(progress, "Waiting up to %s for a carrier on %s\n", healthWait, namesOf(down))
		}
		if !concurrency.Sleep(ctx, inventoryInterval) {
			return nil, context.Cause(ctx)
		}
	}
}

// awaitCarriers reads the link of each port, and takes those out of the test that get no carrier in their pods.
func (m *measurement) awaitCarriers(ctx context.Context) error {
	deadline := time.Now().Add(carrierWait)
	waiting := usable(m.ports)
	for isFirst := true; ; isFirst = false {
		isLast := !time.Now().Before(deadline)
		if err := send(ctx, m.prober, waiting, nil); err != nil {
			return err
		}
		waiting = filter(usable(waiting), func(p *port) bool { return p.link.NoCarrier })
		if len(waiting) == 0 || isLast {
			break
		}
		if isFirst {
			fmt.Fprintf(m.progress, "Waiting up to %s for a carrier on %s\n", carrierWait, namesOf(waiting))
		}
		if !concurrency.Sleep(ctx, pollInterval) {
			return context.Cause(ctx)
		}
	}
	for _, p := range waiting {
		p.err = fmt.Errorf("it has no carrier in its pod after %s; check the cable and the switch port", carrierWait)
	}
	return nil
}

// repeatEarlyFailures repeats each check that reaches nothing, until it succeeds or has failed once more after the time
// at which all switch ports forward.
func (m *measurement) repeatEarlyFailures(ctx context.Context, forwarding time.Time) error {
	for isFirst := true; ; isFirst = false {
		early := m.checks(func(c *check) bool { return !c.reaches() && c.sent.Before(forwarding) })
		if len(early) == 0 {
			return nil
		}
		if isFirst {
			fmt.Fprintf(m.progress, "Repeating %d failed paths for up to %s, because spanning tree may block a port\n",
				len(early), forwardingWait)
		}
		if !concurrency.Sleep(ctx, pollInterval) {
			return context.Cause(ctx)
		}
		if err := m.run(ctx, early); err != nil {
			return err
		}
	}
}
