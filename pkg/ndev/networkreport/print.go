// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkreport

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/cilium/networkdriver/pkg/clusterdevices/holders"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// unknown stands for a value that the caller may not read.
const unknown = "?"

// page aligns the cells of adjacent rows, and escapes them because tenants can write claims.
type page struct {
	table *tabwriter.Writer
	out   *bufio.Writer
	wide  bool
}

func newPage(w io.Writer, wide bool) page {
	out := bufio.NewWriter(w)
	return page{tabwriter.NewWriter(out, 0, 0, 3, ' ', 0), out, wide}
}

func (p page) row(cells ...string) {
	for i, cell := range cells {
		cells[i] = cmp.Or(advice.Safe(cell), "-")
	}
	fmt.Fprintln(p.table, strings.Join(cells, "\t"))
}

func (p page) flush() error {
	tableErr := p.table.Flush()
	outErr := p.out.Flush() // The rows that the table did write must appear even after a failure.
	if tableErr != nil {
		return tableErr
	}
	return outErr
}

// cell joins values without spaces, so that scripts can split a row.
func (p page) cell(values []string) string {
	const shown = 2
	if !p.wide && len(values) > shown+1 {
		return fmt.Sprintf("%s,+%d", strings.Join(values[:shown], ","), len(values)-shown)
	}
	return strings.Join(values, ",")
}

func (n *Network) vlans() (texts []string) {
	for _, id := range n.VLANs {
		texts = append(texts, fmt.Sprint(id))
	}
	return texts
}

func (n *Network) addresses() (sources []string) {
	if n.DHCP {
		sources = append(sources, "DHCP")
	}
	if n.SLAAC {
		sources = append(sources, "SLAAC")
	}
	return append(sources, n.Subnets...)
}

func (n *Network) counts() (pods, nodes string) {
	pods = unknown
	nodes = unknown
	if n.PodCount != nil {
		pods = fmt.Sprint(*n.PodCount)
	}
	if c := n.NodeCount; c != nil {
		nodes = fmt.Sprintf("%d/%d", c.Ready, c.All)
	}
	return pods, nodes
}

// Print writes a table. Unless wide is true, it shortens long cells.
func (l *List) Print(w io.Writer, wide, headers bool) error {
	p := newPage(w, wide)
	if headers {
		p.row("NAME", "KIND", "NIC", "VLAN", "SUBNET", "PODS", "FREE", "READY-NODES")
	}
	numbers := strings.NewReplacer(" IPv4", "", " IPv6", "", " ", "")
	for _, n := range l.Items {
		pods, nodes := n.counts()
		if n.hidden {
			vlans := unknown
			addresses := unknown
			if n.hasSummary {
				vlans, addresses = p.cell(n.vlans()), p.cell(n.addresses())
			}
			p.row(n.Name, unknown, unknown, vlans, addresses, pods, unknown, nodes)
			continue
		}
		p.row(n.Name, p.cell(n.Managers), p.cell(n.NICs), p.cell(n.vlans()), p.cell(n.addresses()), pods,
			numbers.Replace(n.Free), nodes)
	}
	return p.flush()
}

// Print writes the description. Unless wide is true, it names only a few of the nodes that are alike.
func (d *Description) Print(w io.Writer, wide bool) error {
	p := newPage(w, wide)
	field := func(name string, values ...string) {
		if text := strings.Join(values, ", "); text != "" {
			p.row(name+":", text)
		}
	}
	field("Name", d.Name)
	field("Trouble", d.Trouble.Cause)
	field("Fix", d.Trouble.Fix)
	field("Warning", d.Warning.Cause)
	field("Fix", d.Warning.Fix)
	field("Shared VLAN", d.SharedVLAN)
	field("Kind", d.Managers...)
	field("NIC", d.NICs...)
	field("VLAN", d.vlans()...)
	if d.MTU != 0 {
		field("MTU", fmt.Sprint(d.MTU))
	}
	field("Addresses", d.addresses()...)
	field("DNS servers", d.DNSServers...)
	field("Bandwidth", d.Bandwidth)
	if d.ReachableFromNode {
		field("From the node", "each node reaches its own pods")
	}
	if d.Retain != "" {
		field("Address reuse", "by pod name, retained for "+d.Retain)
	}
	field("Ranges", d.Ranges...)
	field("Static ranges", d.StaticRanges...)
	field("Free", d.Free)
	field("Namespaces", d.Namespaces)
	pods, nodes := d.counts()
	p.row()
	p.row("Ready nodes: " + nodes)
	p.nodes(d.Nodes)
	if d.NodeCount != nil && d.NodeCount.All == 0 && d.Trouble.Cause == "" {
		p.row(`  No node has a pool for the network. Compare its pools and its class with "kubectl get ndnc -o wide".`)
	}
	p.row()
	p.row("Pods: " + pods)
	p.pods(d.Pods)
	p.outdated(d.Pods)
	p.services(d.Services)
	fmt.Fprint(p.table, "\n", d.Usage) // It has only names that the API server has validated.
	return p.flush()
}

// nodes prints a line for each group of nodes that are alike.
func (p page) nodes(nodes []Node) {
	var groups []Node
	names := map[Node][]string{}
	for _, n := range nodes {
		group := Node{NIC: n.NIC, Trouble: n.Trouble, IsFull: n.IsFull, Pending: n.Pending, Warning: n.Warning}
		names[group] = append(names[group], n.Name)
		if len(names[group]) == 1 {
			groups = append(groups, group)
		}
	}
	for _, group := range groups {
		members := advice.Some(names[group])
		if p.wide {
			members = strings.Join(names[group], ", ")
		}
		state := group.NIC + " works"
		if group.IsFull {
			state += ", but has no free device"
		}
		if group.Trouble.Cause != "" {
			state = group.Trouble.Cause
		}
		p.row("  " + members + ": " + state)
		if group.Pending != "" {
			p.row("    Not applied: " + group.Pending)
		}
		if group.Warning != "" {
			p.row("    Warning: " + group.Warning)
		}
		if group.Trouble.Fix != "" {
			p.row("    Fix: " + group.Trouble.Fix)
		}
	}
}

func (p page) pods(pods []Pod) {
	if len(pods) > 0 {
		p.row("  POD", "NODE", "INTERFACE", "ADDRESSES", "MAC", "STATE")
	}
	for _, pod := range pods {
		addresses := strings.Join(inventory.AllAddresses(pod.Addresses, pod.Learned), ",")
		p.row("  "+pod.Namespace+"/"+pod.Name, pod.Node, pod.Interface, addresses, pod.MAC, pod.State)
	}
	if i := slices.IndexFunc(pods, func(pod Pod) bool {
		return pod.State != "Attached" && pod.State != "Moved" && advice.IsName(pod.Name)
	}); i >= 0 {
		p.row(`  "kubectl ndev pod ` + pods[i].Namespace + "/" + pods[i].Name + `" explains that pod's state.`)
	}
}

func (p page) services(services []holders.Service) {
	if len(services) == 0 {
		return
	}
	p.row()
	p.row(fmt.Sprint("Services with an address: ", len(services)))
	p.row("  SERVICE", "ADDRESSES", "HOLDER", "NODE", "STANDBY", "NODE")
	for _, s := range services {
		p.row("  "+s.Namespace+"/"+s.Name, strings.Join(s.Addresses, ","), s.Holder.Name, s.Holder.Node,
			s.Standby.Name, s.Standby.Node)
	}
	for _, s := range services {
		if !s.Trouble.IsEmpty() {
			p.row("  Trouble: " + s.Trouble.Cause)
			p.row("    Fix: " + s.Trouble.Fix)
		}
	}
}
