// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package debug

import (
	"cmp"
	"slices"
	"time"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
)

// Interface is a pod's interface: one device, or a bond of several.
type Interface struct {
	Pod   string `json:"pod"`
	Claim string `json:"claim"`
	Name  string `json:"name"`
	// Members lists the devices.
	Members []string `json:"members"`
	// Addresses are the wanted addresses, including the leased one.
	Addresses []string `json:"addresses,omitempty"`
	// State is Prepared, Attaching, WaitingForAddress, Up, Degraded, Failed or Releasing.
	State string `json:"state"`
	// NextStep describes what the agent does next, if anything.
	NextStep string `json:"nextStep,omitempty"`
	// Renew is when the agent starts to renew the DHCP lease.
	Renew time.Time `json:"renew,omitzero"`
}

// Interfaces returns the interfaces of the node's pods.
func Interfaces(db *statedb.DB) []Interface {
	all := []Interface{}
	prepared := rows[*tables.DRAAllocation](db, db.ReadTxn(), tables.AllocationTableName)
	for _, i := range podinterface.Of(slices.Collect(prepared)) {
		state, next := i.Status()
		shown := Interface{
			Pod: i.Stored().Pod(), Claim: i.Stored().Claim(), Name: i.Name(), Addresses: i.Addresses(),
			State: string(state), NextStep: next,
		}
		for _, member := range i.Members {
			shown.Members = append(shown.Members, member.DeviceName)
		}
		if lease := i.Config().Lease(); lease != nil {
			shown.Renew = lease.Renew
		}
		all = append(all, shown)
	}
	slices.SortFunc(all, func(a, b Interface) int { return cmp.Or(cmp.Compare(a.Pod, b.Pod), cmp.Compare(a.Name, b.Name)) })
	return all
}
