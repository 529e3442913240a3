// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicemap

import (
	"sync"

	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/concurrency"
)

// model holds the state that the map shows. It stores only the summaries that [clusterdevices] extracts, not whole
// objects.
type model struct {
	mu sync.Mutex // guards the fields below
	// version counts the changes.
	version uint64
	// changed wakes the viewers after each change.
	changed concurrency.Signal
	nodes   map[string]*node
	// held maps a claim's namespace and name to its devices.
	held map[string][]inventory.Key
	// drivers is the set of driver names that agents use. Claims can also hold devices of other drivers.
	drivers  map[string]bool
	networks map[string]Network
	// unread maps a kind of object to its read error. unsynced is the set of kinds that have not been listed yet.
	unread   map[string]string
	unsynced map[string]bool
	// slices maps a ResourceSlice's name to its node.
	slices map[string]string
	// general is the version of the last change that was not specific to a node.
	general uint64
}

// node is the state of one node. A deleted node stays in the model without data, so that viewers learn of the deletion.
type node struct {
	version uint64
	group   string
	agent   *inventory.Agent
	// offers maps a ResourceSlice's name to its devices.
	offers map[string][]inventory.PublishedDevice
	uses   map[inventory.Key]*inventory.Use
}

func newModel() *model {
	return &model{
		nodes: map[string]*node{}, held: map[string][]inventory.Key{},
		drivers: map[string]bool{}, networks: map[string]Network{}, unread: map[string]string{}, unsynced: map[string]bool{},
		slices: map[string]string{}, version: 1, general: 1,
	}
}

// change runs the function put under the lock and wakes the viewers if the model changed. The put methods must be
// called inside that function.
func (m *model) change(put func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	before := m.version
	put()
	if m.version != before {
		m.changed.Notify()
	}
}

// touch marks the named node as changed and returns it, creating it if necessary.
func (m *model) touch(name string) *node {
	n := m.nodes[name]
	if n == nil {
		n = &node{offers: map[string][]inventory.PublishedDevice{},
			uses: map[inventory.Key]*inventory.Use{}}
		m.nodes[name] = n
	}
	m.version++
	n.version = m.version
	return n
}

func (m *model) touchGeneral() {
	m.version++
	m.general = m.version
}

// slice is the summary of a ResourceSlice.
type slice struct {
	node   string
	offers []inventory.PublishedDevice
}

func sliceOf(s *resourceapi.ResourceSlice) slice {
	if s.Spec.NodeName == nil {
		return slice{}
	}
	return slice{*s.Spec.NodeName, inventory.PublishedDevices(s)}
}

// putSlice stores a slice. In all put methods, nil means that the object was deleted.
func (m *model) putSlice(name string, s *slice) {
	if s == nil {
		delete(m.touch(m.slices[name]).offers, name)
		delete(m.slices, name)
		return
	}
	m.touch(s.node).offers[name] = s.offers
	m.slices[name] = s.node
}

type uses map[inventory.Key]*inventory.Use

func usesOf(claim *resourceapi.ResourceClaim) uses { return inventory.UsesOf(claim) }

func (m *model) putClaim(name string, now *uses) {
	for _, k := range m.held[name] {
		// The device may have been allocated to another claim in the meantime.
		if use := m.touch(k.Node()).uses[k]; use != nil && use.Namespace+"/"+use.Claim == name {
			delete(m.nodes[k.Node()].uses, k)
		}
	}
	delete(m.held, name)
	if now == nil {
		return
	}
	for k, use := range *now {
		if k.Node() == "" {
			continue // The pool name has no node prefix, so the device belongs to another driver.
		}
		m.touch(k.Node()).uses[k] = use
		m.held[name] = append(m.held[name], k)
	}
}

func agentOf(config *v2alpha1.CiliumNetworkDriverNodeConfig) inventory.Agent {
	return *inventory.AgentOf(config)
}

func (m *model) putAgent(name string, agent *inventory.Agent) { m.touch(name).agent = agent }

// putGroup stores the value of a Node's group label. The map ignores all other changes to a Node.
func (m *model) putGroup(name string, group *string) {
	value := ""
	if group != nil {
		value = *group
	}
	if n := m.nodes[name]; (n == nil && value != "") || (n != nil && n.group != value) {
		m.touch(name).group = value
	}
}

func (m *model) putNetwork(name string, network *Network) {
	if network == nil {
		delete(m.networks, name)
	} else {
		m.networks[name] = *network
	}
	m.touchGeneral()
}

// putUnread records or clears the read error for a kind of object.
func (m *model) putUnread(kind string, err error) {
	switch {
	case err != nil && m.unread[kind] != err.Error():
		m.unread[kind] = err.Error()
	case err == nil && m.unread[kind] != "":
		delete(m.unread, kind)
	default:
		return
	}
	m.touchGeneral()
}
