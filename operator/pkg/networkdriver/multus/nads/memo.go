// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"net/netip"

	resourceapi "k8s.io/api/resource/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/convert"
)

// memo keeps the results that the last pass has used.
type memo[K comparable, V any] struct {
	results map[K]*result[V]
}

type result[V any] struct {
	value  V
	isUsed bool
}

func (m *memo[K, V]) get(key K, compute func() V) V {
	r := m.results[key]
	if r == nil {
		if m.results == nil {
			m.results = map[K]*result[V]{}
		}
		r = &result[V]{value: compute()}
		m.results[key] = r
	}
	r.isUsed = true
	return r.value
}

// sweep forgets what has not been used since the last call.
func (m *memo[K, V]) sweep() {
	for key, r := range m.results {
		if !r.isUsed {
			delete(m.results, key)
		}
		r.isUsed = false
	}
}

// version identifies one state of a stored object.
type version struct {
	client.ObjectKey
	resourceVersion string
}

func versionOf(o client.Object) version {
	return version{client.ObjectKeyFromObject(o), o.GetResourceVersion()}
}

// pairing is a form of a NAD and a stored network.
type pairing struct {
	form    *convert.Definition
	network version
}

// fitting has all that decides whether a network fits a NAD.
type fitting struct {
	pairing
	guarantees
}

// memos make a pass cheap for the NADs that have not changed, so that a tenant with many NADs does not delay the
// others.
type memos struct {
	fits       memo[fitting, *convert.Definition]
	overlaps   memo[pairing, bool]
	templates  memo[pairing, *template]
	parameters memo[version, parameters]
	// reserved is for forms, and reservedBy for networks.
	reserved   memo[*convert.Definition, multus.Reserved]
	reservedBy memo[version, multus.Reserved]
	facts      memo[version, *facts]
	// obstacle has the name of the last network that was in the way of a form.
	obstacle memo[*convert.Definition, *string]
}

func (m *memos) sweep() {
	m.fits.sweep()
	m.overlaps.sweep()
	m.templates.sweep()
	m.parameters.sweep()
	m.reserved.sweep()
	m.reservedBy.sweep()
	m.facts.sweep()
	m.obstacle.sweep()
}

// facts are derived from one version of a network.
type facts struct {
	listed  []string
	subnets []netip.Prefix
	// rightFor are the users with which one of the operator's networks is known to need no change.
	rightFor []client.ObjectKey
}

func (m *memos) factsOf(n *network) *facts {
	return m.facts.get(versionOf(n), func() *facts { return &facts{listed: listed(n), subnets: subnetsOf(&n.Spec)} })
}

func (m *memos) liveTemplate(d *convert.Definition, network string) *template {
	key := pairing{d, version{ObjectKey: client.ObjectKey{Name: network}}}
	return m.templates.get(key, func() *template { return liveTemplate(d, network) })
}

func (m *memos) reservedByForm(d *convert.Definition) multus.Reserved {
	return m.reserved.get(d, func() multus.Reserved { return multus.ReservedBy(liveNetwork("", d)) })
}

func (m *memos) parametersOf(t *template) parameters {
	if t == nil {
		return parameters{}
	}
	return m.parameters.get(versionOf(t), func() parameters { return parametersOf(t) })
}

func (m *memos) networkOf(t *template) string { return m.parametersOf(t).network }

func (m *memos) classParametersOf(class *resourceapi.DeviceClass) parameters {
	return m.parameters.get(versionOf(class), func() parameters { return classParametersOf(class) })
}
