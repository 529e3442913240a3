// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policy

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"weak"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// largeRules is the number of entries and peers above which a transaction takes more than a few milliseconds.
const largeRules = 1000

// selection is the part of a namespace's policies and peer sets that decides the rules of an interface.
type selection struct {
	// key is equal for equal rules. It has the addresses of the parsed objects, which are immutable.
	key   string
	scope netpolicy.Scope
	pod   netpolicy.Pod
	sets  []*peerSet
	// policies names those that select the pod.
	policies []string
	// size counts the entries of the policies and the peers of the sets.
	size int
}

// selectFor returns the selection for a pod's device. The watch may be nil.
func (w *namespaceWatch) selectFor(row *tables.DRAAllocation, pod netpolicy.Pod) selection {
	if w == nil {
		return selection{}
	}
	s := selection{scope: netpolicy.NewScope(w.policies.all(), row.Config.Network, w.attachments(row)), pod: pod}
	policies, readsPeers, readsPorts := s.scope.Selecting(pod)
	if len(policies) == 0 {
		return s
	}
	var key []byte
	for _, p := range policies {
		key = fmt.Appendf(key, "%p ", p)
		s.size += p.Size()
		s.policies = append(s.policies, p.Name)
	}
	for _, set := range w.sets.all() {
		if set.Network != row.Config.Network {
			continue
		}
		if set.Refused != "" {
			s.scope.Refused = errors.New(set.Refused)
		}
		if readsPeers {
			s.sets = append(s.sets, set)
			key = fmt.Appendf(key, "%p ", set)
			s.size += len(set.Peers)
		}
	}
	if readsPorts {
		key = fmt.Append(key, pod.Ports)
	}
	s.key = string(fmt.Append(key, s.scope.Refused))
	return s
}

// compiled has the rules of all interfaces with one selection.
type compiled struct {
	// from keeps the objects in its key alive, so that no others get their addresses.
	from selection
	once sync.Once
	netpolicy.Rules
	// refusal explains why the rules allow less than the policies ask for.
	refusal error
}

// compiledRules compiles each selection once, and keeps the result for as long as an interface has it.
type compiledRules struct {
	mu    sync.Mutex
	byKey map[string]weak.Pointer[compiled]
}

func (r *compiledRules) of(s selection) *compiled {
	r.mu.Lock()
	c := r.byKey[s.key].Value()
	if c == nil {
		if r.byKey == nil {
			r.byKey = map[string]weak.Pointer[compiled]{}
		}
		maps.DeleteFunc(r.byKey, func(_ string, p weak.Pointer[compiled]) bool { return p.Value() == nil })
		c = (&compiled{})
		if s.key != "" {
			c.from = s
		}
		r.byKey[s.key] = weak.Make(c)
	}
	r.mu.Unlock()
	c.once.Do(func() {
		var peers []v2alpha1.PolicyPeer
		for _, set := range c.from.sets {
			peers = append(peers, set.Peers...)
		}
		c.Rules, c.refusal = c.from.scope.Rules(c.from.pod, peers)
	})
	return c
}
