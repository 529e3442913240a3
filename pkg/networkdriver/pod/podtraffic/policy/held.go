// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policy

// A new pod must not inherit the access of a former pod that had its address. Its interface is therefore held, which
// blocks all its traffic, until no peer set lists the address for another pod.

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/problem"
)

// clearanceTimeout is how long one Prepare waits for the operator, and clearanceInterval is how often it asks.
const clearanceTimeout, clearanceInterval = 10 * time.Second, time.Second

// clearedOf returns the interface's addresses that no peer set lists for another pod. It asks only about new ones.
func (e *Enforcer) clearedOf(ctx context.Context, i podinterface.Interface) (cleared []netip.Addr, _ error) {
	row := i.Stored()
	for _, addr := range addressesOf(i) {
		if e.crdState() == crdServed && !slices.Contains(e.recall(row).cleared, addr) {
			owners, err := ownersOf(ctx, e.API, row.Config.Network, addr.String())
			if err != nil {
				return nil, err
			} else if len(owners) > 0 && !slices.Contains(owners, string(row.PodUID)) {
				continue
			}
		}
		cleared = append(cleared, addr)
	}
	return cleared, nil
}

func (m memory) hasCleared(i podinterface.Interface) bool {
	return !slices.ContainsFunc(addressesOf(i), func(addr netip.Addr) bool { return !slices.Contains(m.cleared, addr) })
}

// awaitClearance delays the Prepare of a device that no rules can block.
func (e *Enforcer) awaitClearance(ctx context.Context, i podinterface.Interface) error {
	if vm := i.Config().VirtualMachine(); vm != nil && vm.Inherited {
		return nil // The other pod runs the same guest, and the operator lists this one only after its Prepare.
	}
	for start := time.Now(); ; {
		cleared, err := e.clearedOf(ctx, i)
		held := slices.DeleteFunc(addressesOf(i), func(addr netip.Addr) bool { return slices.Contains(cleared, addr) })
		if err != nil || len(held) == 0 {
			return err
		}
		if time.Since(start) >= clearanceTimeout || !concurrency.Sleep(ctx, clearanceInterval) {
			return problem.Errorf("policies still list address %s for a former pod, whose access this pod would get",
				held[0]).Fix("if this lasts, check that the operator is running")
		}
	}
}
