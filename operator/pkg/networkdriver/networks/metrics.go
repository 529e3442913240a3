// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networks

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
)

// metrics holds the metrics of networks and of their nodes.
type metrics struct {
	addresses, servingNodes, stalled, down, agentGone *prometheus.GaugeVec
	// showsNames is false if the label network has a UID, because a name could tell one tenant about another.
	showsNames bool

	mu sync.Mutex // guards labels
	// labels has by name the label of each network that has series.
	labels map[string]string
}

func newMetrics(registerer prometheus.Registerer) (m *metrics, err error) {
	gauge := func(name, help string, labels ...string) *prometheus.GaugeVec {
		g := prometheus.NewGaugeVec(
			prometheus.GaugeOpts{Namespace: "cilium", Subsystem: "networkdriver_operator", Name: name, Help: help}, labels)
		err = errors.Join(err, registerer.Register(g))
		return g
	}
	m = &metrics{
		labels: map[string]string{},
		addresses: gauge("network_addresses",
			"Addresses of networks, by network, family (ipv4, ipv6) and state (used, reserved, free).",
			"network", "family", "state"),
		servingNodes: gauge("network_serving_nodes", "Nodes that serve a network.", "network"),
		stalled:      gauge("network_stalled", "1 while a network has the condition Stalled.", "network"),
		down:         gauge("network_down", "1 while a network has an outage.", "network"),
		agentGone:    gauge("agent_gone", "1 for each node whose agent is gone or does not start.", "node"),
	}
	return m, err
}

func (m *metrics) ofNetworks() []*prometheus.GaugeVec {
	return []*prometheus.GaugeVec{m.addresses, m.servingNodes, m.stalled, m.down}
}

// resetAfterTerm keeps a former leader from exporting what it saw last.
func (m *metrics) resetAfterTerm(ctx context.Context) error {
	<-ctx.Done()
	for _, g := range append(m.ofNetworks(), m.agentGone) {
		g.Reset()
	}
	return nil
}

func (m *metrics) setAgentGone(node string, isGone bool) {
	if isGone {
		m.agentGone.WithLabelValues(node).Set(1)
	} else {
		m.agentGone.DeleteLabelValues(node)
	}
}

func (m *metrics) set(network *v2alpha1.CiliumNetworkDriverNetwork) {
	label := m.relabel(network.Name, network.UID)
	conditions := network.Status.Conditions
	m.servingNodes.WithLabelValues(label).Set(float64(ptr.Deref(network.Status.ServingNodes, 0)))
	m.stalled.WithLabelValues(label).Set(oneIf(meta.IsStatusConditionTrue(conditions, v2alpha1.ConditionStalled)))
	m.down.WithLabelValues(label).Set(oneIf(serving.IsDown(conditions)))
	type series struct{ family, state string }
	sums := map[series]float64{}
	for _, s := range network.Status.Subnets {
		family := "ipv6"
		if prefix, err := netip.ParsePrefix(s.CIDR); err == nil && prefix.Addr().Is4() {
			family = "ipv4"
		}
		sums[series{family, "used"}] += float64(s.Used)
		sums[series{family, "reserved"}] += float64(s.Reserved)
		sums[series{family, "free"}] += float64(s.Free)
	}
	// A partial match would visit the series of all networks.
	for _, family := range []string{"ipv4", "ipv6"} {
		for _, state := range []string{"used", "reserved", "free"} {
			if sum, found := sums[series{family, state}]; found {
				m.addresses.WithLabelValues(label, family, state).Set(sum)
			} else {
				m.addresses.DeleteLabelValues(label, family, state)
			}
		}
	}
}

// setMissing counts a deleted network as down while pods have its addresses, because they cannot start again.
func (m *metrics) setMissing(network string, isUsed bool) {
	if isUsed {
		label := m.relabel(network, "")
		m.deleteSeries(label)
		m.down.WithLabelValues(label).Set(1)
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.deleteSeries(m.labels[network])
	delete(m.labels, network)
}

// relabel returns a network's label, and deletes the series of a former network of that name. A missing network has no
// UID, so it keeps its label or gets a random one.
func (m *metrics) relabel(name string, uid types.UID) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	former := m.labels[name]
	label := name
	if !m.showsNames {
		label = cmp.Or(string(uid), former, string(uuid.NewUUID()))
	}
	m.labels[name] = label
	if former != "" && former != label {
		m.deleteSeries(former)
	}
	return label
}

func (m *metrics) deleteSeries(label string) {
	for _, g := range m.ofNetworks() {
		g.DeletePartialMatch(prometheus.Labels{"network": label})
	}
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
