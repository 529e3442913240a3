// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podinterface

import (
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// State is the state of an interface in a word.
type State string

const (
	// Prepared means that the devices are set up and wait for a sandbox.
	Prepared State = "Prepared"
	// Attaching means that the devices are slow to move into the sandbox.
	Attaching State = "Attaching"
	// WaitingForAddress means that the interface waits for a DHCP lease, for a router, or for the probes of its addresses.
	WaitingForAddress State = "WaitingForAddress"
	// Up means that containers can use the interface.
	Up State = "Up"
	// Degraded means that the interface is in its pod, but a device has a problem or another host has its address.
	Degraded State = "Degraded"
	// Failed means that the last attach failed, or that the interface has lost all of its devices.
	Failed State = "Failed"
	// Releasing means that the release of a device has begun.
	Releasing State = "Releasing"
)

// Status returns the state, and the agent's next step in words, which is empty if there is none. Neither changes with a
// retry or a renewal, so those cause no write of the claim's status.
func (i Interface) Status() (_ State, nextStep string) {
	type member = *tables.DRAAllocation
	has := func(test func(member) bool) bool { return slices.ContainsFunc(i.Members, test) }
	config := i.Config()
	inPlace := i.Place() != nil
	failing := has(func(m member) bool { return m.Error != "" })
	switch {
	case has(func(m member) bool { return m.State.Releasing() }):
		return Releasing, "restore the devices"
	case !inPlace && failing:
		return Failed, "attach it again"
	case !inPlace && i.Stored().Progress.AttachingTo == "":
		return Prepared, "attach it when the pod's sandbox starts"
	case config.UsesDHCP() && (!inPlace || config.Lease() == nil):
		return WaitingForAddress, "get a DHCP lease"
	case !inPlace && config.SLAAC() != nil:
		return WaitingForAddress, "wait for a router advertisement"
	case !inPlace && config.ProbesFirst():
		return WaitingForAddress, "probe its addresses"
	case !inPlace:
		return Attaching, "let the containers start"
	case has(func(m member) bool { return m.Attachment == nil || m.Progress.Bypassed }):
		return Degraded, "use the failed member again when it works"
	case failing:
		return Degraded, "repair the device"
	case i.Stored().Probe.Conflicts != "":
		return Degraded, "probe its addresses again"
	case config.UsesDHCP() && i.Link() != nil:
		return Up, "renew the lease"
	}
	return Up, ""
}
