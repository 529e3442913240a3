// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"text/tabwriter"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Outcome is the result of a check. It is empty if the check does not apply.
type Outcome string

// The outcomes appear in JSON output and must not change.
const (
	Passed  Outcome = "Passed"
	Failed  Outcome = "Failed"
	Skipped Outcome = "Skipped"
)

// pass records a success, unless the check has failed for another address.
func (o *Outcome) pass() {
	if *o == "" {
		*o = Passed
	}
}

// Cause classifies a finding.
type Cause string

// The causes appear in JSON output and must not change.
const (
	// NotProbed means that the device is unhealthy or has no carrier, or that the probe pod did not start or answer.
	NotProbed Cause = "NotProbed"
	// Isolated means that a port reaches no other node.
	Isolated Cause = "Isolated"
	// Unreachable means that two ports, or groups of ports, do not reach each other.
	Unreachable Cause = "Unreachable"
	// SwappedRails means that several rails of one node are isolated.
	SwappedRails Cause = "SwappedRails"
	// NoGateway means that a gateway does not answer.
	NoGateway Cause = "NoGateway"
	// VLANFiltered means that the network's VLAN cannot work beside the node's Cilium, or that the agent guesses so.
	VLANFiltered Cause = "VLANFiltered"
	// SmallMTU means that only packets below the full MTU pass.
	SmallMTU Cause = "SmallMTU"
)

// Report is the result of a connectivity test.
type Report struct {
	metav1.TypeMeta `json:",inline"`

	Network  string    `json:"network"`
	Ports    []Port    `json:"ports"`
	Findings []Finding `json:"findings"`
}

// PortID names a node's connection to the network.
type PortID struct {
	Node string `json:"node"`
	Pool string `json:"pool,omitempty"`
	// Interface is the PF, the parent or the physical NIC.
	Interface string `json:"interface,omitempty"`
}

func (id PortID) String() string { return id.Node + " " + id.Interface }

// Port holds the results of one port.
type Port struct {
	PortID `json:",inline"`

	Addresses []netip.Prefix `json:"addresses,omitempty"`
	MTU       int            `json:"mtu,omitempty"`
	Gateway   Outcome        `json:"gateway,omitempty"`
	Peers     Outcome        `json:"peers,omitempty"`
	FullMTU   Outcome        `json:"fullMTU,omitempty"`
	Result    Outcome        `json:"result"`
	// Reason explains why the port was skipped.
	Reason string `json:"reason,omitempty"`
}

// Finding is a failure with its likely cause.
type Finding struct {
	Cause    Cause    `json:"cause"`
	Ports    []PortID `json:"ports"`
	Families []string `json:"families,omitempty"`
	Message  string   `json:"message"`
}

// String returns the message with the IP families.
func (f Finding) String() string {
	if len(f.Families) == 0 {
		return f.Message
	}
	return f.Message + " (" + strings.Join(f.Families, ", ") + ")"
}

// DeepCopyObject implements [runtime.Object]. A shallow copy is enough for printers.
func (r *Report) DeepCopyObject() runtime.Object { return new(*r) }

// Err returns an error unless at least one port has passed and none has failed.
func (r *Report) Err() error {
	switch {
	case r.Count(Failed) > 0:
		return fmt.Errorf("network %s: %d of %d ports failed", r.Network, r.Count(Failed), len(r.Ports))
	case r.Count(Passed) == 0:
		return errors.New("nothing was tested, because every port was skipped")
	}
	return nil
}

// Count returns the number of ports with the result.
func (r *Report) Count(result Outcome) (n int) {
	for _, p := range r.Ports {
		if p.Result == result {
			n++
		}
	}
	return n
}

// Print writes the table of ports, and then the findings.
func (r *Report) Print(w io.Writer) error {
	table := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "NODE\tPOOL\tINTERFACE\tGATEWAY\tPEERS\tFULL-MTU\tRESULT")
	for _, p := range r.Ports {
		for _, cell := range []string{p.Node, p.Pool, p.Interface, string(p.Gateway), string(p.Peers), string(p.FullMTU)} {
			fmt.Fprintf(table, "%s\t", cmp.Or(advice.Safe(cell), "-"))
		}
		fmt.Fprintln(table, strings.TrimSuffix(string(p.Result)+": "+advice.Safe(p.Reason), ": "))
	}
	fmt.Fprintln(table)
	for _, f := range r.Findings {
		fmt.Fprintln(table, advice.Safe(f.String()))
	}
	fmt.Fprintf(table, "%d passed, %d failed, %d skipped\n", r.Count(Passed), r.Count(Failed), r.Count(Skipped))
	return table.Flush()
}

// findings collects findings by their message, so that one that holds for both IP families appears once.
type findings map[string]*Finding

// add marks the ports as failed. The message starts with their names. family may be empty.
func (all findings) add(cause Cause, family string, ports []*port, format string, args ...any) {
	message := namesOf(ports) + ": " + fmt.Sprintf(format, args...)
	if all[message] == nil {
		all[message] = &Finding{Cause: cause, Message: message}
	}
	f := all[message]
	for _, p := range ports {
		p.Result = Failed
		if !slices.Contains(f.Ports, p.PortID) {
			f.Ports = append(f.Ports, p.PortID)
		}
	}
	if family != "" && !slices.Contains(f.Families, family) {
		f.Families = append(f.Families, family)
	}
}

// namesOf lists the first few ports.
func namesOf(ports []*port) string {
	const shown = 4
	var names []string
	for _, p := range ports[:min(shown, len(ports))] {
		names = append(names, p.String())
	}
	if len(ports) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(ports)-shown)
	}
	return strings.Join(names, ", ")
}
