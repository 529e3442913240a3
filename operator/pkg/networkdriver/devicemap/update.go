// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicemap

import (
	"cmp"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
)

// nodesAtOnce limits the number of nodes in one update, and thus the memory used per viewer.
const nodesAtOnce = 100

// Update holds the changes since the previous update.
type Update struct {
	Nodes []Node `json:"nodes,omitempty"`
	// General is nil if it has not changed.
	General *General `json:"general,omitempty"`
	// Reading is true until the initial lists are complete. Until then the update has no nodes.
	Reading bool `json:"reading,omitempty"`
	// More is true if another update follows immediately.
	More bool `json:"more,omitempty"`
}

// General holds the data that is not specific to a node.
type General struct {
	Networks []Network `json:"networks"`
	// Unread lists read errors. The affected objects are missing from the map or out of date.
	Unread []string `json:"unread"`
	// GroupLabel is the label by which nodes are grouped.
	GroupLabel string `json:"groupLabel"`
}

// Node is a node and its devices, as kubectl ndev reports them.
type Node struct {
	Name string `json:"name"`
	// Gone is true if the node was removed from the map.
	Gone bool `json:"gone,omitempty"`
	// Group is the value of the node's group label.
	Group string `json:"group,omitempty"`
	// Agent is the problem with the node's agent, if any.
	Agent   *inventory.DeviceProblem `json:"agent,omitempty"`
	Devices []Device                 `json:"devices,omitempty"`
}

// Device is a device with a short summary of its health.
type Device struct {
	inventory.ListedDevice
	Health string `json:"health"`
}

// Network is a network that claims can join.
type Network struct {
	Name string `json:"name"`
	VLAN int32  `json:"vlan,omitempty"`
	// Problem explains why claims cannot join the network.
	Problem string `json:"problem,omitempty"`
}

// cursor holds the model versions that a viewer has received.
type cursor struct{ nodes, general uint64 }

// since returns the changes after the cursor and advances the cursor. The returned channel is closed at the next
// change. Until the initial lists are complete, the update contains no nodes.
func (m *model) since(c *cursor) (Update, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var update Update
	if m.general > c.general {
		c.general = m.general
		update.General = &General{
			Networks: slices.AppendSeq([]Network{}, maps.Values(m.networks)),
			Unread:   []string{},
		}
		slices.SortFunc(update.General.Networks, func(a, b Network) int { return cmp.Compare(a.Name, b.Name) })
		for _, kind := range slices.Sorted(maps.Keys(m.unread)) {
			update.General.Unread = append(update.General.Unread, kind+": "+m.unread[kind])
		}
	}
	for kind := range m.unsynced {
		if m.unread[kind] == "" {
			update.Reading = true
			return update, m.changed.Changed()
		}
	}
	var names []string
	for name, n := range m.nodes {
		if n.version > c.nodes {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(m.nodes[a].version, m.nodes[b].version) })
	if len(names) > nodesAtOnce {
		names = names[:nodesAtOnce]
		update.More = true
	}
	for _, name := range names {
		c.nodes = m.nodes[name].version
		update.Nodes = append(update.Nodes, m.join(name))
	}
	return update, m.changed.Changed()
}

// join combines a node's slices, claims and node config.
func (m *model) join(name string) Node {
	n := m.nodes[name]
	joined := Node{Name: name, Group: n.group}
	add := func(d inventory.ListedDevice) {
		if joined.Agent != nil {
			d.Problems = append(slices.Clip(d.Problems), *joined.Agent)
		}
		joined.Devices = append(joined.Devices, Device{d, d.Health()})
	}
	if n.agent != nil {
		joined.Agent = n.agent.Problem
	}
	shares := inventory.SharesOf(n.uses)
	offered := map[inventory.Key]bool{}
	for _, offers := range n.offers {
		for _, offer := range offers {
			offered[offer.Key()] = true
			offer.Visit(n.uses, shares, add)
		}
	}
	for k, use := range n.uses {
		if !offered[k.Whole()] && m.drivers[k.Driver] {
			add(inventory.Unpublished(k, use))
		}
	}
	if n.agent != nil {
		for _, skipped := range n.agent.Skipped {
			add(skipped)
		}
	}
	joined.Gone = n.agent == nil && len(joined.Devices) == 0
	slices.SortFunc(joined.Devices, func(a, b Device) int {
		return cmp.Or(cmp.Compare(a.PF, b.PF), cmp.Compare(a.ListedDevice.Device, b.ListedDevice.Device),
			cmp.Compare(a.Pool, b.Pool))
	})
	return joined
}

func networkOf(n *v2alpha1.CiliumNetworkDriverNetwork) Network {
	network := Network{Name: n.Name, VLAN: n.Spec.Vlan}
	if ready := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionReady); ready != nil && ready.Status == metav1.ConditionFalse {
		network.Problem = ready.Reason + ": " + ready.Message
	}
	return network
}
