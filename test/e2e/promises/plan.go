// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package promises generates the networks of the end-to-end test TestPromises, and lists its known failures. It needs
// no cluster, so its own tests run with the unit tests.
package promises

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
)

// FixedSeeds run in CI. Together they have each case of a namespace node, and reach each known failure.
func FixedSeeds() []uint64 { return []uint64{9, 19, 23, 38} }

// EmulatedSeed is the seed of [GenerateEmulated] that the emulated nodes run.
const EmulatedSeed = 3

// Plan is what happens on one node.
type Plan struct {
	// Main is the network of the pod that runs throughout.
	Main Network
	// Others come and go on the same NIC, one after the other. The last one stays while the agent restarts.
	Others []Network
	// KillsFirst is the order of the agent's kill and its orderly restart.
	KillsFirst bool
}

func (p Plan) String() string {
	text := "main network: " + p.Main.String()
	for _, other := range p.Others {
		text += "\nother network: " + other.String()
	}
	return text
}

// Has reports whether a network of the plan has the case.
func (p Plan) Has(name Name) bool {
	return p.Main.Has(name) || slices.ContainsFunc(p.Others, func(n Network) bool { return n.Has(name) })
}

// Network is a combination of cases.
type Network []Case

func (n Network) String() string {
	var names []string
	for _, c := range n {
		names = append(names, string(c.Name))
	}
	return strings.Join(names, ", ")
}

// Has reports whether the network has one of the cases.
func (n Network) Has(names ...Name) bool {
	return slices.ContainsFunc(n, func(c Case) bool { return slices.Contains(names, c.Name) })
}

// Generate returns the plan of a seed for a namespace node.
func Generate(seed uint64) Plan {
	d := dice(fmt.Sprint(seed))
	return d.plan(d.choose(nil, kinds()), 3)
}

// GenerateEmulated returns a plan for each kind of link that only an emulated node is sure to have.
func GenerateEmulated(seed uint64) (plans []Plan) {
	for _, kind := range emulatedKinds() {
		plans = append(plans, dice(fmt.Sprint(seed, kind.Name)).plan(kind, 1))
	}
	return plans
}

// dice decides by a hash of the seed and of each case's name, so that a new case changes little in the seeds' plans.
type dice string

func (d dice) roll(name Name) uint64 {
	sum := sha256.Sum256([]byte(string(d) + "/" + string(name)))
	return binary.BigEndian.Uint64(sum[:])
}

// choose returns one of the cases that fit the network. Each list has a case that fits all networks.
func (d dice) choose(n Network, cases []Case) (chosen Case) {
	for _, c := range cases {
		if c.fits(n) && (chosen.Name == "" || d.roll(c.Name) > d.roll(chosen.Name)) {
			chosen = c
		}
	}
	return chosen
}

func (d dice) plan(kind Case, others int) Plan {
	main := Network{kind, common(), namedPool()}
	if main.Has(ipvlan, vf) {
		main = append(main, tagged())
	}
	main = append(main, d.choose(main, ipv4Sources()))
	main = append(main, d.choose(main, ipv6Sources()))
	for _, c := range options() {
		if c.fits(main) && d.roll(c.Name)%2 == 0 {
			main = append(main, c)
		}
	}
	p := Plan{Main: main, KillsFirst: d.roll("kill")%2 == 0}
	left := roles()
	for i := range others {
		own := dice(fmt.Sprint(d, "/", i))
		role := own.choose(main, left)
		left = slices.DeleteFunc(left, func(c Case) bool { return c.Name == role.Name })
		way := own.choose(Network{kind, role}, waysToNIC(kind))
		p.Others = append(p.Others, Network{way, common(), role})
	}
	// A restart must not give the node a route to the address that two hosts have.
	if i := slices.IndexFunc(p.Others, func(n Network) bool { return n.Has(Mistaken) }); i >= 0 {
		p.Others[i], p.Others[others-1] = p.Others[others-1], p.Others[i]
	}
	return p
}
