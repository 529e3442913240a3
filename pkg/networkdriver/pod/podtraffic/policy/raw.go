// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policy

import (
	"errors"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

var errRawOnBond = errors.New("the members of a bond cannot tell such packets from others")

// rawState describes what happens to the IP packets that the pod sends through packet sockets.
type rawState struct {
	// table is the one that was installed last. isAbsent is true if the pod is known to have none.
	table    firewall.Table
	isAbsent bool
	// cause is the reason why the packets pass an isolated direction, or nil.
	cause error
}

// needsRawFilter is true also without NET_RAW, which an ephemeral container can bring. A pod that could delete the
// filter gets none, because the interfaces that it stacks on ours lose the route of their packets.
func needsRawFilter(in input, table firewall.Table) bool {
	return in.mode == "" && table.Rules[netpolicy.Egress].Isolated && (in.bypass.Cause == "" || in.bypass.OnlyNetRaw)
}

// coverRaw keeps packet sockets from sending past an isolated egress direction.
func (e *Enforcer) coverRaw(in input, table firewall.Table, last rawState,
	install func(wanted, present firewall.Table) error) (rawState, error) {
	raw := firewall.Table{Layer: firewall.Raw, Name: table.Name, Interface: table.Interface, UsesDHCP: table.UsesDHCP}
	switch {
	case !needsRawFilter(in, table) && last.isAbsent:
		return rawState{isAbsent: true}, nil
	case !needsRawFilter(in, table):
		return rawState{isAbsent: true}, e.Firewall.Remove(in.netns, raw)
	case len(table.Members) > 0:
		return rawState{isAbsent: true, cause: errRawOnBond}, nil
	case last.cause != nil:
		return last, nil
	}
	err := install(raw, last.table)
	if errors.Is(err, firewall.ErrNoRawFilter) {
		return rawState{cause: err}, nil
	}
	return rawState{table: raw}, err
}

// spoofingOf returns why the pod can send from a peer's address, or "".
func spoofingOf(row *tables.DRAAllocation) string {
	if row.Spoofing.Exempt {
		return "its source addresses are not checked"
	}
	if row.Spoofing.OnlyReceives {
		return ""
	}
	return row.Spoofing.Message
}
