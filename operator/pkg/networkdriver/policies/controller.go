// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
)

const (
	// reuseDelay is the time that agents get to remove an address from their rules before another pod may use it.
	reuseDelay = 3 * time.Second
	// retryDelay is the pause before a pass that continues unfinished work.
	retryDelay = time.Second
)

// controller computes all peer sets in each pass, and writes those that differ.
//
// It keeps one invariant: an owner set records the pod of an address before any peer set lists the address, and until
// reuseDelay after the last one has dropped it. An agent blocks a pod whose address has another owner. A reused address
// therefore inherits no access, even if the operator stops at any point. An address that a set of another network lists
// is recorded on both networks.
type controller struct {
	log *slog.Logger
	now func() time.Time
	reader
	writer
	reporter
	// unlisted has the time since which no peer set lists an address that still has an owner.
	unlisted map[address]time.Time
}

type address struct{ network, ip string }

// owners has the UIDs of the pods of addresses. An address has two while a virtual machine migrates.
type owners map[address]sets.Set[string]

func (o owners) add(a address, pods ...string) {
	if o[a] == nil {
		o[a] = sets.New[string]()
	}
	o[a].Insert(pods...)
}

// specs holds peer sets by name.
type specs map[string]*peerSet

// get returns a set, which it adds if necessary.
func (s specs) get(name, network, namespace string) *peerSet {
	if s[name] == nil {
		s[name] = &peerSet{Spec: v2alpha1.CiliumNetworkDriverPeerSetSpec{Network: network, Namespace: namespace}}
		s[name].Name = name
	}
	return s[name]
}

func (s specs) add(name, network, namespace string, peer v2alpha1.PolicyPeer) {
	set := s.get(name, network, namespace)
	set.Spec.Peers = append(set.Spec.Peers, peer)
}

// plan is the result of one pass.
type plan struct {
	sets specs
	// owners has the pods of each address in sets.
	owners owners
	// attachments are keyed by namespace.
	attachments map[string]netpolicy.Attachments
	// refused has the policies whose scope exceeds a limit.
	refused map[*netpolicy.Policy]error
}

// Reconcile implements [reconcile.Reconciler].
func (c *controller) Reconcile(ctx context.Context, _ reconcile.Request) (reconcile.Result, error) {
	in, err := c.read(ctx)
	if err != nil {
		return reconcile.Result{}, err
	}
	if c.isAhead(in.stored, c.now()) {
		return reconcile.Result{RequeueAfter: retryDelay}, nil
	}
	p := c.plan(in)
	c.report(in, p, c.now())
	if err = c.write(ctx, in.stored, p.sets, c.now); err != nil {
		c.log.Warn("Cannot write the peer sets of network policies; retrying", "error", err)
	}
	if err != nil || len(c.unlisted) > 0 {
		return reconcile.Result{RequeueAfter: retryDelay}, nil
	}
	return reconcile.Result{RequeueAfter: repeatEvents}, nil
}

func (c *controller) plan(in *cluster) plan {
	recorded := owners{}
	listed := sets.New[address]()
	for _, set := range in.stored {
		for _, peer := range set.Spec.Peers {
			for ip := range addressesOf(peer) {
				if a := (address{set.Spec.Network, ip}); set.Spec.Namespace == "" {
					recorded.add(a, peer.Pod)
				} else {
					listed.Insert(a)
				}
			}
		}
	}
	p := plan{specs{}, owners{}, in.attachments(), map[*netpolicy.Policy]error{}}
	for namespace, attachments := range p.attachments {
		p.sets.addAttachments(namespace, attachments)
	}
	if len(in.policies) > 0 {
		p.addPeers(in, recorded)
	}
	c.keepOwners(p.owners, recorded, listed)
	for a, pods := range p.owners {
		for pod := range pods {
			p.sets.add(netpolicy.OwnerSetName(a.network, a.ip), a.network, "", v2alpha1.PolicyPeer{Address: a.ip, Pod: pod})
		}
	}
	for _, set := range p.sets {
		slices.SortFunc(set.Spec.Peers, func(a, b v2alpha1.PolicyPeer) int {
			return cmp.Or(cmp.Compare(a.Address, b.Address), cmp.Compare(a.Pod, b.Pod))
		})
	}
	return p
}

// keepOwners adds to wanted the recorded owners of the addresses that agents may still have in their rules.
func (c *controller) keepOwners(wanted, recorded owners, listed sets.Set[address]) {
	// The set that has yet to drop an address can belong to another network than the address.
	leaving := owners{}
	for a := range listed {
		if wanted[a] == nil {
			leaving.add(address{ip: a.ip}, recorded[a].UnsortedList()...)
		}
	}
	now := c.now()
	unlisted := map[address]time.Time{}
	for a, pods := range recorded {
		if wanted[a] != nil {
			continue
		}
		if !leaving[address{ip: a.ip}].HasAny(pods.UnsortedList()...) {
			unlisted[a] = cmp.Or(c.unlisted[a], now)
			if now.Sub(unlisted[a]) >= reuseDelay {
				continue
			}
		}
		wanted[a] = pods
	}
	c.unlisted = unlisted
}

// addPeers adds the sets for each network on which a namespace has a pod.
func (p plan) addPeers(in *cluster, recorded owners) {
	networks, holders := in.candidates(recorded)
	in.addServices(networks, holders, recorded)
	latest := map[address]*peerSet{}
	for namespace, policies := range in.policies {
		filtered := sets.New[string]()
		for _, m := range in.members[namespace] {
			if m.Network != "" {
				filtered.Insert(m.Network)
			}
		}
		for network := range filtered {
			scope := netpolicy.NewScope(policies, network, p.attachments[namespace])
			peers, err := scope.Peers(networks)
			if err != nil && scope.Refused == nil { // agents check the other limits themselves
				p.sets.get(netpolicy.PeerSetName(network, namespace, ""), network, namespace).Spec.Refused = err.Error()
			}
			if err != nil {
				for _, policy := range scope.Policies {
					p.refused[policy] = err
				}
			}
			searched := scope.Networks(networks)
			own := specs{}
			for _, peer := range peers {
				own.add(netpolicy.PeerSetName(network, namespace, peer.Address), network, namespace, peer)
				i := slices.IndexFunc(searched, func(name string) bool { return holders[address{name, peer.Address}] != nil })
				origin := address{searched[i], peer.Address}
				p.owners.add(origin, holders[origin]...)
				p.owners.add(address{network, peer.Address}, holders[origin]...)
			}
			for name, set := range own {
				// Namespaces with equal policies share their peers, or a pass would hold namespaces times pods.
				first := address{network, set.Spec.Peers[0].Address}
				if other := latest[first]; other != nil && reflect.DeepEqual(other.Spec.Peers, set.Spec.Peers) {
					set.Spec.Peers = other.Spec.Peers
				}
				latest[first] = set
				p.sets.get(name, network, namespace).Spec.Peers = set.Spec.Peers
			}
		}
	}
}

// candidates returns the addresses that peer sets may list, by network, and the UIDs of their pods. It leaves out an
// address that is still recorded for another pod, or that two pods report unless they run the same virtual machine.
func (in *cluster) candidates(recorded owners) (map[string]netpolicy.Network, map[address][]string) {
	type place struct {
		network string
		addr    netip.Addr
	}
	type user struct {
		namespace string
		*member
	}
	users := map[place][]user{}
	for namespace, members := range in.members {
		for i, m := range members {
			for _, addr := range m.Addresses {
				users[place{m.Network, addr}] = append(users[place{m.Network, addr}], user{namespace, &members[i]})
			}
		}
	}
	networks := map[string]netpolicy.Network{}
	holders := map[address][]string{}
	podsIn := map[[2]string]map[netip.Addr]netpolicy.Pod{}
	for at, all := range users {
		first := slices.MinFunc(all, func(a, b user) int { return cmp.Compare(a.Pod, b.Pod) })
		a := address{at.network, at.addr.String()}
		disputed := false
		var uids []string
		for _, u := range all {
			sameVM := netpolicy.VMOf(u.pod) != "" && netpolicy.VMOf(u.pod) == netpolicy.VMOf(first.pod) && u.namespace == first.namespace
			uids = append(uids, string(u.Pod))
			disputed = disputed || (u.Pod != first.Pod && !sameVM)
		}
		network := networks[at.network]
		if network.Used == nil {
			network.Used = sets.New[netip.Addr]()
			network.Admits = func(namespace string) bool { return in.admits(at.network, namespace) }
		}
		network.Used.Insert(at.addr)
		if !disputed && (recorded[a] == nil || recorded[a].HasAny(uids...)) {
			key := [2]string{at.network, first.namespace}
			if podsIn[key] == nil {
				podsIn[key] = map[netip.Addr]netpolicy.Pod{}
				network.Namespaces = append(network.Namespaces,
					netpolicy.Namespace{Name: first.namespace, Labels: in.labels[first.namespace], Pods: podsIn[key]})
			}
			podsIn[key][at.addr] = first.pod
			holders[a] = uids
		}
		networks[at.network] = network
	}
	return networks, holders
}
