// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package connectivity

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/ndev/connectivity/probe"
)

// diagnosis derives findings from checks. It blames as few ports as explain the failed checks.
type diagnosis struct {
	findings
	// isolated holds the ports that reach nothing, by node and IP family.
	isolated map[[2]string][]*port
	// ownGateways holds the gateways that only one port has, as on a routed rail, by port and IP family.
	ownGateways map[portFamily]netip.Addr
}

type portFamily struct {
	*port
	family string
}

func diagnose(network string, ports []*port, groups []*group) *Report {
	d := diagnosis{findings{}, map[[2]string][]*port{}, map[portFamily]netip.Addr{}}
	for _, g := range groups {
		g.recordOutcomes()
		// Each step removes the ports that it has explained.
		d.explainPeers(g)
		d.explainGateways(g)
		d.explainMTU(g)
	}
	d.explainIsolated()
	report := &Report{
		TypeMeta: metav1.TypeMeta{APIVersion: inventory.APIVersion, Kind: "ConnectivityReport"},
		Network:  network, Findings: []Finding{},
	}
	for _, p := range ports {
		switch {
		case p.cilium.State != serving.Serves:
			d.add(VLANFiltered, "", []*port{p}, "%s", p.cilium.Detail)
		case p.cilium.Warning != "" && (p.Peers == Failed || p.Gateway == Failed):
			d.add(VLANFiltered, "", []*port{p}, "%s", p.cilium.Warning)
		case p.Result != "":
		case p.err != nil:
			d.add(NotProbed, "", []*port{p}, "%v", p.err)
		case p.Gateway == "" && p.Peers == "":
			p.skip("no gateway and no other node to probe")
		default:
			p.Result = Passed
		}
		p.Addresses = p.link.Addresses
		p.MTU = p.link.MTU
		report.Ports = append(report.Ports, p.Port)
	}
	for _, message := range slices.Sorted(maps.Keys(d.findings)) {
		slices.Sort(d.findings[message].Families)
		report.Findings = append(report.Findings, *d.findings[message])
	}
	return report
}

func (g *group) family() string {
	if g.ipv6 {
		return "IPv6"
	}
	return "IPv4"
}

func (p *port) vlan() string {
	if p.segment.Vlan == 0 {
		return "untagged traffic"
	}
	return fmt.Sprint("VLAN ", p.segment.Vlan)
}

// recordOutcomes records the outcomes that do not depend on which end of a check is to blame.
func (g *group) recordOutcomes() {
	for _, c := range g.checks {
		switch {
		case c.to == nil && c.reaches():
			c.from.Gateway.pass()
		case c.to == nil:
			c.from.Gateway = Failed
		case c.reaches():
			c.from.Peers.pass()
			c.to.Peers.pass()
		}
		if c.passesFullMTU() {
			c.from.FullMTU.pass()
			if c.to != nil {
				c.to.FullMTU.pass()
			}
		}
	}
}

// suspects are ports that explain failed checks between ports.
type suspects struct {
	ports []*port
	// from are the working ports that the suspects are cut off from. Without any, the suspects fail among themselves.
	from []*port
}

// removeSuspects explains all failed checks between ports. The group keeps only its best island, if there is one.
func (g *group) removeSuspects(passed func(*check) bool) (all []suspects) {
	failed := func(c *check) bool { return c.to != nil && !passed(c) }
	if !slices.ContainsFunc(g.checks, failed) {
		return nil
	}
	islands := g.islands(passed)
	best := islands[0]
	if len(best.ports) == 1 && compareIslands(best, islands[1]) == 0 {
		all = []suspects{{ports: g.ports}}
		g.keep(nil)
		return all
	}
	for _, i := range islands[1:] {
		all = append(all, suspects{i.ports, best.ports})
	}
	g.keep(best.ports)
	for _, c := range filter(g.checks, failed) {
		pair := []*port{c.from, c.to}
		slices.SortFunc(pair, func(a, b *port) int { return cmp.Compare(a.Node, b.Node) })
		all = append(all, suspects{ports: pair})
	}
	return all
}

func (d diagnosis) explainPeers(g *group) {
	for gateway, ports := range g.portsByGateway(func(*check) bool { return true }) {
		if len(ports) == 1 {
			d.ownGateways[portFamily{ports[0], g.family()}] = gateway
		}
	}
	for _, s := range g.removeSuspects((*check).reaches) {
		for _, p := range s.ports {
			p.Peers = Failed
		}
		first := s.ports[0]
		advice := "their switch ports and the links between the switches"
		switch first.Gateway {
		case Passed:
			advice = "the routes and filters of the switches, because the gateway answers"
		case Failed:
			advice = "the gateway, which does not answer either, and the switch ports"
		}
		switch {
		case s.from == nil:
			d.add(Unreachable, g.family(), s.ports, "%s does not pass between them; check %s", first.vlan(), advice)
		case len(s.ports) > 1 || first.Gateway == Passed:
			d.add(Unreachable, g.family(), s.ports, "%s does not reach %s; check %s", first.vlan(), namesOf(s.from), advice)
		default:
			key := [2]string{first.Node, g.family()}
			d.isolated[key] = append(d.isolated[key], first)
		}
	}
}

// explainIsolated suspects the cables if several rails of a node have a carrier but reach nothing.
func (d diagnosis) explainIsolated() {
	for key, ports := range d.isolated {
		family := key[1]
		first := ports[0]
		if slices.ContainsFunc(ports, func(p *port) bool {
			return p.segment != first.segment && p.Interface != first.Interface
		}) {
			d.add(SwappedRails, family, ports,
				"these rails have a link but reach no other node; check whether their cables are swapped")
			continue
		}
		for _, p := range ports {
			advice := "the switch port"
			if gateway, found := d.ownGateways[portFamily{p, family}]; found {
				advice += fmt.Sprint(", and that it has the gateway address ", gateway)
			}
			d.add(Isolated, family, []*port{p}, "%s reaches no other node; check %s", p.vlan(), advice)
		}
	}
}

// portsByGateway returns the ports that have a matching check of a gateway.
func (g *group) portsByGateway(matches func(*check) bool) map[netip.Addr][]*port {
	ports := map[netip.Addr][]*port{}
	for _, c := range g.checks {
		if c.to == nil && matches(c) {
			ports[c.Address] = append(ports[c.Address], c.from)
		}
	}
	return ports
}

func (d diagnosis) explainGateways(g *group) {
	for gateway, ports := range g.portsByGateway(func(c *check) bool { return !c.reaches() }) {
		advice := "the router's address and its interface"
		if ports[0].Peers != Passed {
			advice = "the switch port and the router"
		}
		d.add(NoGateway, g.family(), ports, "gateway %s does not answer; check %s for %s", gateway, advice, ports[0].vlan())
	}
}

func (d diagnosis) explainMTU(g *group) {
	g.checks = filter(g.checks, func(c *check) bool { return c.Largest > 0 })
	mtu := 0
	passes := map[*port]int{}
	for _, c := range g.checks {
		mtu = max(mtu, c.from.link.MTU)
		if !c.passesFullMTU() {
			passes[c.from], passes[c.to] = c.Largest, c.Largest
		}
	}
	add := func(ports []*port, format string, args ...any) {
		for _, p := range ports {
			p.FullMTU = Failed
		}
		d.add(SmallMTU, g.family(), ports, format, args...)
	}
	lost := func(ports []*port, where string) {
		add(ports, "packets of %d bytes pass, but those of %d do not; raise the MTU of %s",
			max(passes[ports[0]], probe.SmallSize), ports[0].link.MTU, where)
	}
	if small := filter(g.ports, func(p *port) bool { return p.link.MTU < mtu }); len(small) > 0 {
		add(small, "pods get a smaller MTU than the %d of other ports; set the network's mtu", mtu)
	}
	for _, s := range g.removeSuspects((*check).passesFullMTU) {
		switch {
		case len(s.ports) == 1:
			lost(s.ports, "the switch port")
		case s.from == nil:
			lost(s.ports, "the switch ports between them")
		default:
			lost(s.ports, "the links between their switch and "+namesOf(s.from))
		}
	}
	for gateway, ports := range g.portsByGateway(func(c *check) bool { return !c.passesFullMTU() }) {
		lost(ports, fmt.Sprint("gateway ", gateway, " and the path to it"))
	}
}
