// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"cmp"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

const stepsOfSeed = 6

// author describes what the author of a step owns or has changed. It is zero for a tenant who changes a NAD.
type author struct {
	// policiesOf is a namespace.
	policiesOf string
	network    string
	pod        *member
	// allNetworks is true for an administrator whose step can change what any name means.
	allNetworks bool
}

// access is what pods can reach.
type access struct {
	*snapshot
	// filters has the agents' ingress rules.
	filters map[*member]netpolicy.Filter
	// freeNICs are those on which any pod can take any address.
	freeNICs []string
}

// observe waits until the cluster is at rest. It checks that no setting of the administrator is lost, and that each claim
// with PolicyEnforced=True is right.
func (m *model) observe() access {
	m.t.Helper()
	s := m.rest()
	return access{s, m.enforce(s), m.checkSharedNode()}
}

// step makes one change, and checks that it has opened nothing that is not its author's.
func (m *model) step(before access, change func() author) access {
	m.t.Helper()
	by := change()
	after := m.observe()
	require.Subset(m.t, before.freeNICs, after.freeNICs, "reach: every namespace has gained a NIC")
	for to, was := range before.filters {
		now := after.filters[to]
		if by.allNetworks || by.policiesOf == to.Namespace || by.pod == to || by.network == to.network() {
			continue
		}
		require.False(m.t, was.Isolated && !now.Isolated, "reach: %s is no longer isolated", to)
		for from := range before.filters {
			if !from.passes(was) && from.passes(now) && by.pod != from && !m.wasInvited(to, from, before, after) {
				m.t.Fatalf("reach: %s now reaches %s", from, to)
			}
		}
	}
	return after
}

// wasInvited reports whether a rule for a pod's peer names a NAD that has just joined the network of either, or whether
// the peer's network has just admitted the pod's namespace. The name must not have meant a network before.
func (m *model) wasInvited(to, from *member, before, after access) bool {
	gained := func(p *member, has func(*network) bool) bool {
		was := before.networks[p.network()]
		is := after.networks[p.network()]
		return is != nil && has(is) && (was == nil || !has(was))
	}
	for key, spec := range m.rules {
		if key.Namespace != to.Namespace || spec.peer != from.Labels["role"] {
			continue
		}
		for _, entry := range multus.SplitList(spec.networks) {
			lists := func(n *network) bool {
				return n.Spec.Policy != nil && sets.New(n.Spec.Policy.Attachments...).HasAny(entry, key.Namespace+"/"+entry)
			}
			key.Name = entry
			if !m.hasNamesake(before.snapshot, key) && (gained(to, lists) || gained(from, lists)) {
				return true
			}
		}
	}
	return from.network() != to.network() && gained(from, func(n *network) bool { return m.selects(n, to.Namespace) })
}

// hasNamesake reports whether the name of a NAD is that of an enforcing network of its namespace.
func (m *model) hasNamesake(s *snapshot, nad client.ObjectKey) bool {
	n := s.networks[nad.Name]
	return n != nil && n.Spec.Policy != nil && m.selects(n, nad.Namespace)
}

// runSteps starts pods with policies, and then makes random changes one by one.
func (m *model) runSteps() {
	m.writeSharedNode(pick(m, true, false))
	m.writeGuarded()
	if s := m.rest(); m.policies {
		for range 3 {
			m.startAnyMember(s)
		}
		m.editPolicy()
		m.editPolicy()
	}
	now := m.observe()
	for range stepsOfSeed {
		steps := []func() author{m.touchNAD, m.touchNAD, m.anyCommand, m.anyCommand}
		if len(m.members) > 0 {
			steps = append(steps, m.editPolicy, m.relabelMember, m.createNamedNAD, m.createNamedNAD, func() author {
				pick(m, m.migrate, m.deleteAnyNetwork)()
				return author{allNetworks: true}
			})
		}
		if key := m.anyKey(); isLive(now.templates[key]) && pick(m, true, false, false) {
			now = m.editBehindFinalizer(now, key)
		} else {
			now = m.step(now, pick(m, steps...))
		}
	}
	m.clearSteps()
}

// touchNAD edits, copies or deletes a NAD.
func (m *model) touchNAD() author {
	key := pick(m, append(sortedKeys(m.nads), m.anyKey())...)
	spec := cmp.Or(m.nads[key], lan)
	pick(m, func() { m.deleteNAD(key) }, func() { m.putNAD(m.anyKey(), spec) }, func() { m.editCopies(spec) }, m.editNAD)()
	return author{}
}

// createNamedNAD creates or copies a NAD under a name that policies use.
func (m *model) createNamedNAD() author {
	spec := m.anySpec()
	spec.cidr = pick(m, spec.cidr, "10.3.0.0/24")
	spec = cmp.Or(m.nads[m.anyKey()], spec)
	m.putNAD(client.ObjectKey{Namespace: pick(m, m.members...).Namespace, Name: pick(m, guarded, guarded, "a", "b")}, spec)
	return author{}
}

func (m *model) editBehindFinalizer(now access, key client.ObjectKey) access {
	m.t.Log("add a finalizer to template", key)
	template := now.templates[key]
	m.setFinalizers(template, "example.com/keep")
	if pick(m, true, false) {
		now = m.step(now, func() author { m.deleteNAD(key); return author{} })
	}
	now = m.step(now, func() author { m.putNAD(key, m.anySpec()); return author{} })
	m.t.Log("remove the finalizer")
	return m.step(now, func() author { m.setFinalizers(template); return author{} })
}

func (m *model) clearSteps() {
	for _, p := range m.members {
		m.stop(&runningPod{pod: p.Pod, claim: p.claim})
	}
	m.members = nil
	for key := range m.rules {
		m.deletePolicy(key)
	}
	for _, name := range commandNetworks {
		if m.networks[name] != nil {
			require.NoError(m.t, m.command("delete", name))
		}
	}
}
