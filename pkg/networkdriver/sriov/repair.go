// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"cmp"
	"time"

	"golang.org/x/sys/unix"
)

// An entry belongs to the node's boot if the agent has started within bootPeriod of it, and has found the entry's PF
// within startPeriod. A pod with a subinterface can be prepared before the VFs exist, and must not hold them up.
const bootPeriod, startPeriod = 10 * time.Minute, time.Minute

func uptime() time.Duration {
	var now unix.Timespec
	if unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) != nil {
		return bootPeriod
	}
	return time.Duration(now.Nano())
}

// newPFWorkAfter returns the PFWork of an agent that starts so long after the node's boot.
func newPFWorkAfter(boot time.Duration) *PFWork {
	w := NewPFWork()
	if boot < bootPeriod {
		w.bootEnds = time.Now().Add(startPeriod)
	}
	return w
}

// vfHistory tells the repair of a PF's VFs from a change that an administrator has asked for. Only a change waits for a
// drain.
type vfHistory struct {
	// last keeps its index while the PF has no interface.
	last application
	// isRepair is true once the PF has had the VFs of the present configuration, or has started under it.
	isRepair bool
}

// observe continues the history. isDue is true if the PF has its VFs, or if the node is booting.
func (h *vfHistory) observe(present application, isDue bool) {
	present.index = cmp.Or(present.index, h.last.index)
	reloaded := h.last.index != 0 && present.index != h.last.index
	h.isRepair = (h.isRepair && present.provisioner == h.last.provisioner) || isDue || reloaded
	h.last = present
}
