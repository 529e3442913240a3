// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// page prints a diagnosis as text. It escapes all strings that come from the cluster.
type page struct {
	io.Writer
	now time.Time
}

// line writes one line, and escapes the string arguments with [advice.Safe].
func (p page) line(format string, args ...any) {
	for i, a := range args {
		if text, ok := a.(string); ok {
			args[i] = advice.Safe(text)
		}
	}
	fmt.Fprintf(p.Writer, format+"\n", args...)
}

// Print writes the diagnosis as text, with the cause and the fix first. wide adds the claims, devices, networks and
// events, whose ages are relative to now.
func (s *Diagnosis) Print(w io.Writer, wide bool, now time.Time) error {
	var out bytes.Buffer
	to := page{&out, now}
	where := ", not scheduled yet"
	if s.Pod.Node != "" {
		where = " on " + s.Pod.Node
	}
	to.line("Pod %s/%s: %s%s", s.Pod.Namespace, s.Pod.Name, s.Pod.Phase, where)
	if len(s.Missing)+len(s.Unread) == 0 {
		to.line("\nNothing is missing. This diagnosis covers only the pod's claims and devices.")
	}
	if wide {
		to.details(s)
	} else {
		to.summary(s)
	}
	_, err := out.WriteTo(w)
	return err
}

// summary fits on one screen.
func (p page) summary(s *Diagnosis) {
	const maxFindings = 2
	p.findings(s.Missing[:min(len(s.Missing), maxFindings)])
	p.interfaces(s.Claims, len(s.Missing) == 0)
	if len(s.Missing) == 0 {
		p.waiting(s.Pod)
	}
	p.nextSteps(s.nextSteps)
	var unread []string
	for _, gap := range s.Unread {
		unread = append(unread, gap.What)
	}
	if len(unread) > 0 {
		p.line("\nCould not read %s.", strings.Join(unread, "; "))
	}
	more := ""
	if n := len(s.Missing) - maxFindings; n > 0 {
		more = advice.Count(n, "more finding") + ", and "
	}
	p.line("\nAdd -o wide for %sthe claims, devices and events.", more)
}

func (p page) details(s *Diagnosis) {
	p.findings(s.Missing)
	p.nextSteps(s.nextSteps)
	for _, gap := range s.Unread {
		p.line("\nCould not read %s", gap.String())
	}
	p.waiting(s.Pod)
	for i := range s.Claims {
		p.claim(&s.Claims[i])
	}
	for i := range s.Networks {
		p.network(&s.Networks[i])
	}
	p.node(s.Node)
	p.events(s.Events)
}

func (p page) findings(findings []Finding) {
	label := "Cause:"
	for _, f := range findings {
		p.line("\n%-6s %s\nFix:   %s", label, f.What, f.Do)
		if f.See != "" {
			p.line("See:   Documentation/%s", f.See)
		}
		if !f.Seen.IsZero() {
			p.line("Seen:  %s ago, in an event", duration.HumanDuration(p.now.Sub(f.Seen.Time)))
		}
		label = "Also:"
	}
}

func (p page) nextSteps(steps []string) {
	if len(steps) > 0 {
		p.line("")
	}
	for _, step := range steps {
		p.line("%s", step)
	}
}

// interfaces prints all interfaces, or only those with notes.
func (p page) interfaces(claims []ClaimState, all bool) {
	for _, c := range claims {
		for _, d := range c.Devices {
			if u := d.Use; u != nil && u.Message != "" && (all || len(u.Notes) > 0) {
				p.line("  %s: %s", cmp.Or(addressesOf(u), d.Device), advice.Name(u.Message))
				p.services("    Holds:", u)
				p.limit("    Limit:", u)
				p.notes("    Note:", u)
			}
		}
	}
}

func (p page) limit(label string, u *inventory.Use) {
	var parts []string
	add := func(direction string, bits uint64) {
		if bits != 0 {
			rate := resource.NewQuantity(int64(bits), resource.DecimalSI)
			parts = append(parts, fmt.Sprintf("%s %sbit/s", direction, rate))
		}
	}
	add("egress", u.EgressLimit)
	add("ingress", u.IngressLimit)
	if parts != nil {
		p.line("%s %s", label, strings.Join(parts, ", "))
	}
}

func (p page) notes(label string, u *inventory.Use) {
	for _, n := range u.Notes {
		p.line("%s %s (%s): %s", label, advice.Name(n.Condition), advice.Name(n.Reason), advice.Name(n.Message))
	}
}

func (p page) services(label string, u *inventory.Use) {
	for _, held := range u.ServiceAddresses {
		for _, address := range held.Addresses {
			p.line("%s %s of Service %s", label, address.Addr(), advice.Name(held.Service))
		}
	}
}

func addressesOf(u *inventory.Use) string {
	return strings.Join(inventory.AllAddresses(u.Addresses, u.Learned), ", ")
}

func (p page) waiting(pod PodState) {
	if len(pod.Waiting) > 0 {
		p.line("\nKubernetes reports:")
	}
	for _, w := range pod.Waiting {
		p.line("  %s", strconv.Quote(w))
	}
}

func (p page) claim(c *ClaimState) {
	from := ""
	switch {
	case c.Name == "" && c.Template == "":
		from = "not created yet"
	case c.Name == "":
		from = "not created yet, template " + c.Template
	case c.Template != "":
		from = c.Name + ", from template " + c.Template
	default:
		from = c.Name
	}
	p.line("\nClaim %s: %s", c.PodClaim, from)
	p.line("  used by   %s", list(c.Containers, "container", "no container"))
	for _, r := range c.Requests {
		count := fmt.Sprintf("%d of", r.Count)
		if r.Count == 0 {
			count = "all of"
		}
		p.line("  requested %s: %s class %s", r.Name, count, r.Class)
		for _, s := range r.Selectors {
			p.line("            where %s", strconv.Quote(strings.Join(strings.Fields(s), " ")))
		}
		if o := r.Offered; o != nil && !o.NoClass && o.Error == "" {
			p.line("            of %d devices %d match: %d in use, %d tainted, %d free on %d nodes", o.All, o.Matching,
				o.InUse, o.Tainted,
				o.Free, o.FreeOn)
		}
	}
	for _, v := range c.Parameters {
		p.line("  config    from the %s, for %s, driver %s: %s", v.Source, list(v.Requests, "request", "all requests"),
			v.Driver, oneLine(v))
	}
	if len(c.Devices) == 0 {
		p.line("  allocated nothing")
	}
	for i := range c.Devices {
		p.device(&c.Devices[i])
	}
	if len(c.ReservedFor) > 0 {
		p.line("  reserved for %s", list(c.ReservedFor, "pod", ""))
	}
}

func (p page) device(d *inventory.ListedDevice) {
	p.line("  allocated %s from pool %s on %s, for request %s", d.Device, cmp.Or(d.Pool, "-"), cmp.Or(d.Node, "-"),
		d.Use.Request)
	p.line("            driver %s, manager %s, PF %s, on the host %s", d.Driver, cmp.Or(d.Manager, "-"),
		cmp.Or(d.PF, "-"),
		cmp.Or(d.HostInterface, "-"))
	p.line("  status    %s", strings.TrimSuffix(d.State+": "+advice.Name(problem.Unmark(d.Use.Message)), ": "))
	if u := d.Use; u.Interface != "" || u.MAC != "" {
		p.line("            interface %s, MAC %s, addresses %s", cmp.Or(u.Interface, "-"), cmp.Or(u.MAC, "-"),
			cmp.Or(addressesOf(u), "-"))
	}
	if u := d.Use; u.Network != "" || u.VLAN != 0 {
		p.line("            network %s, VLAN %d", cmp.Or(u.Network, "-"), u.VLAN)
	}
	p.services("            holds", d.Use)
	p.limit("            limit", d.Use)
	if settings := d.Use.Settings; len(settings) > 0 {
		p.line("            settings %s", strings.Join(settings, " "))
	}
	p.line("  health    %s", d.Health())
	p.notes("  note     ", d.Use)
}

func (p page) network(n *NetworkState) {
	if n.Unread {
		p.line("\nNetwork %s: could not be read", advice.Name(n.Name))
		return
	}
	if !n.Found {
		p.line("\nNetwork %s: not found", advice.Name(n.Name))
		return
	}
	addresses := fmt.Sprintf("%d addresses used, %s free", n.Used, cmp.Or(n.FreeByFamily, fmt.Sprint(n.Free)))
	if n.DHCP && n.Used == 0 && n.Free == 0 {
		addresses = "addresses from DHCP"
	}
	p.line("\nNetwork %s: VLAN %d, pools %s, %s", n.Name, n.VLAN, cmp.Or(strings.Join(n.Pools, ", "), "all"), addresses)
	var shown []metav1.Condition
	for _, c := range n.Conditions {
		// Ready covers a conflict that closes the network, and the line above shows the VLAN.
		isInReady := c.Type == v2alpha1.ConditionNetworkConflicting && c.Reason != l2segment.ReasonAddressesInUse
		if !isInReady && c.Type != v2alpha1.ConditionNetworkUntagged {
			shown = append(shown, c)
		}
	}
	p.conditions(shown)
	for _, a := range n.Addresses {
		p.line("  address  %s, %s on %s", a.Address, a.State, a.Node)
	}
}

func (p page) node(n *NodeState) {
	if n == nil {
		return
	}
	p.line("\nNode %s: driver %s", n.Name, n.Driver)
	p.conditions(n.Conditions)
}

func (p page) conditions(conditions []metav1.Condition) {
	for _, c := range conditions {
		p.line("  %s %s (%s): %s", c.Type, string(c.Status), c.Reason, advice.Name(c.Message))
	}
}

func (p page) events(events []Event) {
	if len(events) == 0 {
		return
	}
	p.line("\nEvents, oldest first:")
	for _, e := range events {
		p.line("  %s ago  %s  %s  %s (x%d, %s): %s", duration.HumanDuration(p.now.Sub(e.Last.Time)), advice.Name(e.Type),
			e.Object, advice.Name(e.Reason), e.Count, advice.Name(e.From), strconv.Quote(e.Message))
	}
}

func list(names []string, what, none string) string {
	switch len(names) {
	case 0:
		return none
	case 1:
		return what + " " + names[0]
	}
	return what + "s " + strings.Join(names, ", ")
}

// oneLine returns the parameters as compact JSON.
func oneLine(p Parameter) string {
	var out bytes.Buffer
	if p.Values == nil || json.Compact(&out, p.Values.Raw) != nil {
		return "not JSON"
	}
	return out.String()
}
