// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package ownership makes the driver the owner of the NICs that it gives to pods, among all programs of the node that do
// such a thing.
package ownership

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nicowner"
)

// Program is what the driver's NICs are owned by.
const Program = "cilium-agent"

// NICs are the node's NICs, by the keys that all programs have for them ([nic.Identity.Key]).
type NICs struct{ nicowner.Dir }

// reason says what the driver has a NIC for. Earlier agents have written the same.
func reason(device string) string { return "a claim that has device " + device }

// Take makes the driver the owner of a device's NIC. first is false if it was.
func (n NICs) Take(key, device string) (first bool, err error) {
	return n.Claim(key, nicowner.Owner{Program: Program, For: reason(device)})
}

// CheckFree says that another program has the NIC, before anything else that is then not as it should be.
func (n NICs) CheckFree(key string) error {
	owner, err := n.Owner(key)
	if err == nil && owner != nil && owner.Program != Program {
		err = fmt.Errorf("take NIC %s for %s: %w", key, Program, &nicowner.TakenError{Key: key, Owner: *owner})
	}
	return err
}

// GiveUp ends the driver's ownership of a NIC.
func (n NICs) GiveUp(key string) error { return n.Release(key, Program) }

// Reclaim makes the driver the owner of the NICs of prepared devices, and leaves those of quarantined ones as they are. It
// releases all others: an agent that ended in the midst of its work has left them. No device may be set up or freed meanwhile.
func (n NICs) Reclaim(log *slog.Logger, prepared []types.Device, quarantined []string) {
	keep := map[string]bool{}
	for _, dev := range prepared {
		owned, ok := dev.(types.Owned)
		if !ok {
			continue
		}
		keep[owned.NIC()] = true
		if _, err := n.Take(owned.NIC(), dev.IfName()); err != nil {
			log.Error("A NIC is prepared for a claim, and the node does not know", "device", dev.IfName(), "error", err)
		}
	}
	keys, err := n.Owned(Program)
	for _, key := range keys {
		if keep[key] {
			continue
		}
		if err = n.release(key, quarantined); err != nil {
			break
		}
	}
	if err != nil {
		log.Error("NICs that are not prepared may be kept from other programs", "error", fmt.Errorf("release what an earlier agent had: %w", err))
	}
}

// release gives up a NIC unless it is a quarantined device's.
func (n NICs) release(key string, quarantined []string) error {
	owner, err := n.Owner(key)
	if err != nil || owner == nil || slices.ContainsFunc(quarantined, func(device string) bool { return owner.For == reason(device) }) {
		return err
	}
	return n.GiveUp(key)
}
