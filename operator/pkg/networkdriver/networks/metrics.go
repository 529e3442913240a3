// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networks

import (
	"context"
	"errors"
	"net/netip"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
)

// metrics holds the metrics of networks and of their nodes.
type metrics struct {
	addresses, servingNodes, stalled, down, agentGone *prometheus.GaugeVec
}

func newMetrics(registerer prometheus.Registerer) (m *metrics, err error) {
	gauge := func(name, help string, labels ...string) *prometheus.GaugeVec {
		g := prometheus.NewGaugeVec(
			prometheus.GaugeOpts{Namespace: "cilium", Subsystem: "networkdriver_operator", Name: name, Help: help}, labels)
		err = errors.Join(err, registerer.Register(g))
		return g
	}
	m = &metrics{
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
	conditions, number := network.Status.Conditions, map[bool]float64{true: 1}
	m.servingNodes.WithLabelValues(network.Name).Set(float64(ptr.Deref(network.Status.ServingNodes, 0)))
	m.stalled.WithLabelValues(network.Name).Set(number[meta.IsStatusConditionTrue(conditions, v2alpha1.ConditionStalled)])
	m.down.WithLabelValues(network.Name).Set(number[serving.IsDown(conditions)])
	m.addresses.DeletePartialMatch(prometheus.Labels{"network": network.Name})
	for _, s := range network.Status.Subnets {
		family := "ipv6"
		if prefix, err := netip.ParsePrefix(s.CIDR); err == nil && prefix.Addr().Is4() {
			family = "ipv4"
		}
		m.addresses.WithLabelValues(network.Name, family, "used").Add(float64(s.Used))
		m.addresses.WithLabelValues(network.Name, family, "reserved").Add(float64(s.Reserved))
		m.addresses.WithLabelValues(network.Name, family, "free").Add(float64(s.Free))
	}
}

// setMissing counts a deleted network as down while pods have its addresses, because they cannot start again.
func (m *metrics) setMissing(network string, isUsed bool) {
	for _, g := range m.ofNetworks() {
		g.DeletePartialMatch(prometheus.Labels{"network": network})
	}
	if isUsed {
		m.down.WithLabelValues(network).Set(1)
	}
}
