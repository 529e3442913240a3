// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package ownership records that the driver owns the NICs that it gives to pods, so that other programs on the node
// that move NICs into pods leave them alone.
package ownership

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
)

// Program is the owner name that the driver records for its NICs.
const Program = "cilium-agent"

// NICs records the owners of the node's NICs, by the key that all programs use ([nic.Identity.Key]).
type NICs struct{ nicowner.Dir }

// reason is the purpose stored in the owner file. The text must not change, because it is compared with files from
// earlier agents.
func reason(device string) string { return "a claim that has device " + device }

// Take makes the driver the owner of a device's NIC. first is false if the driver already owned it.
func (n NICs) Take(key, device string) (first bool, err error) {
	return n.Claim(key, nicowner.Owner{Program: Program, For: reason(device)})
}

// CheckFree returns an error if another program owns the NIC. Call it before other checks, whose errors would hide that
// cause.
func (n NICs) CheckFree(key string) error {
	owner, err := n.Owner(key)
	if err == nil && owner != nil && owner.Program != Program {
		err = fmt.Errorf("take NIC %s for %s: %w", key, Program, &nicowner.TakenError{Key: key, Owner: *owner})
	}
	return err
}

// GiveUp ends the driver's ownership of a NIC.
func (n NICs) GiveUp(key string) error { return n.Release(key, Program) }

// Reclaim takes ownership of the NICs of prepared devices again, and deletes the owner files that a crashed agent left
// behind. It keeps the files of quarantined devices. No device may be prepared or released while Reclaim runs.
func (n NICs) Reclaim(log *slog.Logger, prepared []types.Device, quarantined []string) {
	keep := map[string]bool{}
	for _, dev := range prepared {
		info := device.InfoOf(dev)
		if info.OwnerKey == "" {
			continue
		}
		keep[info.OwnerKey] = true
		if _, err := n.Take(info.OwnerKey, info.Name); err != nil {
			log.Error("Cannot record the ownership of a prepared NIC", "device", info.Name, "error", err)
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
		log.Error("Stale owner files may keep other programs from using NICs", "error", fmt.Errorf("remove the owner files of a previous run: %w", err))
	}
}

// release gives up a NIC unless its device is quarantined.
func (n NICs) release(key string, quarantined []string) error {
	owner, err := n.Owner(key)
	if err != nil || owner == nil || slices.ContainsFunc(quarantined, func(device string) bool { return owner.For == reason(device) }) {
		return err
	}
	return n.GiveUp(key)
}
