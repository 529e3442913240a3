// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"slices"
	"time"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// conditions holds the health conditions of one device, by cause.
//
//	         seen                 lasted for rule.after
//	(none) -------> suspected ---------------------------> standing <------+
//	   ^                |                                     |            | seen
//	   +----------------+                                     v            |
//	   |    not seen                                         gone ---------+
//	   +------------------------------------------------------+
//	                      not seen for the recovery delay
type conditions map[types.Cause]*episode

// episode is one health condition, from when it is first seen until it ends.
type episode struct {
	fault types.Fault
	since time.Time
	// active is true once the condition has lasted long enough to count.
	active bool
	// gone is when an active condition disappeared, or zero while it is still seen.
	gone time.Time
}

// step advances the state machine with the conditions that are seen now. changed is true if the active conditions
// changed. until is when the next delay expires, or zero if none is running.
func (d conditions) step(now time.Time, seen []types.Fault) (changed bool, until time.Time) {
	sooner := func(t time.Time) {
		if until.IsZero() || t.Before(until) {
			until = t
		}
	}
	for _, fault := range seen {
		e := d[fault.Cause]
		if e == nil {
			e = &episode{fault: fault, since: now}
			d[fault.Cause] = e
		}
		changed = changed || (e.active && e.fault != fault)
		e.fault = fault
		e.gone = time.Time{}
		if due := e.since.Add(rules[fault.Cause].after); !e.active {
			e.active = !now.Before(due)
			if e.active {
				changed = true
			} else {
				sooner(due)
			}
		}
	}
	for cause, e := range d {
		if slices.ContainsFunc(seen, func(f types.Fault) bool { return f.Cause == cause }) {
			continue
		}
		if e.active && e.gone.IsZero() {
			e.gone = now
		}
		switch over := e.gone.Add(recoveryDelay); {
		case !e.active:
			delete(d, cause)
		case !now.Before(over):
			delete(d, cause)
			changed = true
		default:
			sooner(over)
		}
	}
	return changed, until
}

// row returns the device's row, or nil if the device is healthy.
func (d conditions) row(name string) *tables.DeviceHealth {
	row := &tables.DeviceHealth{Device: name}
	for _, cause := range types.Causes() {
		if e := d[cause]; e != nil && e.active {
			row.Faults = append(row.Faults, tables.DeviceFault{Fault: e.fault, Since: e.since})
		}
	}
	if len(row.Faults) == 0 {
		return nil
	}
	return row
}
