// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// Held is a free device that no claim can get until Done is called.
type Held struct {
	*tables.DRADevice
	Pool string
	Done func()
}

// Hold prevents all claims except the given one from taking a free device. The device must be in a pool, because
// another program may use any other device without the agent's knowledge.
func (c *Checker) Hold(claim tables.ClaimRef, name string) (held Held, err error) {
	// Reserve before reading the tables, as Admit does.
	done, _, by := c.reserved.take(claim, map[string]string{deviceKey(name): ""})
	if done == nil {
		return Held{}, problem.Errorf("device %s is being prepared for claim %s", name, by.claim).
			Fix("choose a free device")
	}
	defer func() {
		if err != nil {
			done()
		}
	}()
	txn := c.DB.ReadTxn()
	if row, _, used := c.Allocations.Get(txn, tables.AllocationsOf(name)); used {
		return Held{}, problem.Errorf("device %s is in use by pod %s", name, row.Pod()).Fix("choose a free device")
	}
	entry, _, found := c.Devices.Get(txn, tables.DeviceByName(name))
	if !found {
		return Held{}, fmt.Errorf("the node has no usable device %.64q; the subcommand networkdriver lists the devices",
			name)
	}
	pool := c.poolOf(txn, entry)
	if pool == "" {
		return Held{}, problem.Errorf("device %s is in no pool, so another program may be using it", name).
			Fix("add it to a pool")
	}
	return Held{DRADevice: entry, Pool: pool, Done: done}, nil
}

// deviceKey is the name of a device in [reservations].
func deviceKey(name string) string { return "device/" + name }
