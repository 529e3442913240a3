// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"fmt"
	"strings"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// shareKey is the name of a share in [reservations].
func shareKey(shared, share string) string { return "share/" + shared + "/" + share }

// checkShares refuses a reserved share of a device that would then have too many. The scheduler also counts shares, but
// it can miss those that the operator allocates, and those from before the API server supported shares.
func (c *Checker) checkShares(claim tables.ClaimRef, w *wanted) error {
	info := device.InfoOf(w.entry.Dev)
	if !info.IsShared() {
		return nil
	}
	// Read the reservations first, because a call ends its reservation after it has written to the table.
	taken := c.reserved.withPrefix(shareKey(w.entry.Name, ""))
	for row := range c.Allocations.List(c.DB.ReadTxn(), tables.AllocationsOf(w.entry.Name)) {
		if row.ClaimUID != claim.UID {
			taken[shareKey(w.entry.Name, row.DeviceName)] = true
		}
	}
	if len(taken) > info.Shares {
		return fmt.Errorf("request %q: device %s has %d shares, and other claims have them all",
			w.request, w.entry.Name, info.Shares)
	}
	return nil
}

func (r *reservations) withPrefix(prefix string) map[string]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := map[string]bool{}
	for resource := range r.held {
		if strings.HasPrefix(resource, prefix) {
			found[resource] = true
		}
	}
	return found
}
