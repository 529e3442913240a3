// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// withdrawDelay is the minimum time between unpublishing free VFs and resetting them, so that the scheduler can notice.
const withdrawDelay = 2 * time.Second

// awaitIdle returns why a change that resets all VFs of the PF cannot be made now, or zero. field is the setting that
// asks for the change. withdraw has the same meaning as in [result].
//
// No claim can get a VF between the search for users and the change. The VFs are withdrawn before the search, and
// [VFDevice.Setup] checks for a withdrawal after it has recorded its ownership of the VF. The search would find that
// ownership.
func (p *provisioner) awaitIdle(ctx context.Context, pf *pfState, t target, field, change string,
) (_ finding, withdraw bool) {
	withdrawnAt := p.work.withdrawnAt(t.addr)
	users, err := p.usersOf(ctx, t.addr)
	if err != nil {
		return t.failed(field, "%s is not safe: %v", change, err), false
	}
	cordoned, _ := p.cordoned()
	switch wait := p.awaitDrain(pf, t, change, users); {
	case wait != finding{} && (!cordoned || len(users) == 0):
		return wait, cordoned && wait.state == v2alpha1.PFWaiting
	case len(users) > 0:
		return t.in(v2alpha1.PFWaiting, "%s waits for %d in use (%s); new pods get none of its VFs until then; "+
			"a drain does not delete the pods of DaemonSets", change, len(users), listUsers(users)), true
	case withdrawnAt.IsZero() || time.Since(withdrawnAt) < withdrawDelay || ctx.Err() != nil:
		return t.in(v2alpha1.PFWaiting, "%s starts when its VFs are unpublished", change), true
	}
	return finding{}, false
}

// awaitDrain returns a finding if the entry has waitForDrain and the node's drain has not begun or not finished, or
// else zero. vfUsers are the users of the PF's VFs, for which the caller waits on a cordoned node.
//
// Pods with a subinterface count too, because many drivers reset the PF's link. Their parent stays published, so a
// DaemonSet replaces such a pod at once. On a cordoned node, only those count that were there at the cordon.
func (p *provisioner) awaitDrain(pf *pfState, t target, change string, vfUsers []string) finding {
	if !t.want.waitForDrain {
		return finding{}
	}
	var users []string
	if t.index != 0 {
		l, err := p.kernel.Link(t.index)
		if err != nil {
			return t.failed("waitForDrain", "read its interface: %v", err)
		}
		users = p.subinterfaceUsers(l, p.sysfs.uppersOf(l.Name)...)
	}
	if cordoned, _ := p.cordoned(); cordoned {
		if pf.atCordon == nil {
			pf.atCordon = sets.New(users...)
		}
		users = slices.DeleteFunc(users, func(u string) bool { return !pf.atCordon.Has(u) })
		if len(users) == 0 {
			return finding{}
		}
		return t.in(v2alpha1.PFWaiting, "%s waits until these pods have stopped (%s); a drain does not delete the pods "+
			"of DaemonSets", change, listUsers(users))
	}
	users = append(vfUsers, users...)
	if len(users) == 0 {
		return finding{}
	}
	return t.in(v2alpha1.PFWaiting, "%s waits for a drain of the node, because the PF is in use (%s); "+
		"it serves new pods until the node is cordoned", change, listUsers(users))
}

// checkNotWithdrawn returns an error if a reset of the PF at the address is pending.
func (m *Manager) checkNotWithdrawn(pfAddr, pfName string) error {
	if m.provisioner.work.withdrawnAt(pfAddr).IsZero() {
		return nil
	}
	return fmt.Errorf("the VFs of its PF %s are recreated as soon as none is in use (resize: WhenFree), "+
		"or are reset for a new MTU", pfName)
}

// checkAvailable refuses a new claim for a VF whose PF is about to be reset. Otherwise, a queue of pending pods would keep
// the VFs in use indefinitely.
func (d *VFDevice) checkAvailable() error {
	pfAddr, _ := d.manager.sysfs.linkBase(d.Addr, "physfn") // the caller's next step reports a missing VF
	return d.manager.checkNotWithdrawn(pfAddr, d.PFName)
}
