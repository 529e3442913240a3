// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package policies

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/netpolicy"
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
// therefore inherits no access, even if the operator stops at any point.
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

// specs holds peer sets by name.
type specs map[string]v2alpha1.CiliumNetworkDriverPeerSetSpec

func (s specs) add(name, network, namespace string, peer v2alpha1.PolicyPeer) {
	s[name] = v2alpha1.CiliumNetworkDriverPeerSetSpec{
		Network: network, Namespace: namespace, Peers: append(s[name].Peers, peer),
	}
}

// plan is the result of one pass.
type plan struct {
	sets specs
	// owners has the pod of each address in sets.
	owners map[address]string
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
	c.report(in, p.refused, c.now())
	if err = c.write(ctx, in.stored, p.sets, c.now); err != nil {
		c.log.Warn("Cannot write the peer sets of network policies; retrying", "error", err)
	}
	if err != nil || len(c.unlisted) > 0 {
		return reconcile.Result{RequeueAfter: retryDelay}, nil
	}
	return reconcile.Result{RequeueAfter: repeatEvents}, nil
}

func (c *controller) plan(in *cluster) plan {
	recorded, listed := map[address]string{}, sets.New[address]()
	for _, set := range in.stored {
		for _, peer := range set.Spec.Peers {
			if a := (address{set.Spec.Network, peer.Address}); set.Spec.Namespace == "" {
				recorded[a] = peer.Pod
			} else {
				listed.Insert(a)
			}
		}
	}
	p := plan{specs{}, map[address]string{}, map[*netpolicy.Policy]error{}}
	for network := range in.members {
		p.addNetwork(in, network, recorded)
	}
	now, unlisted := c.now(), map[address]time.Time{}
	for a, pod := range recorded {
		if p.owners[a] == "" && !listed.Has(a) {
			if unlisted[a] = cmp.Or(c.unlisted[a], now); now.Sub(unlisted[a]) >= reuseDelay {
				continue
			}
		}
		p.owners[a] = pod
	}
	c.unlisted = unlisted
	for a, pod := range p.owners {
		p.sets.add(netpolicy.OwnerSetName(a.network, a.ip), a.network, "", v2alpha1.PolicyPeer{Address: a.ip, Pod: pod})
	}
	for _, spec := range p.sets {
		slices.SortFunc(spec.Peers, func(a, b v2alpha1.PolicyPeer) int { return cmp.Compare(a.Address, b.Address) })
	}
	return p
}

// addNetwork adds the sets of the namespaces that have a filtered pod on the network. It follows the claims and not the
// network's spec, because a prepared claim keeps its settings.
func (p plan) addNetwork(in *cluster, network string, recorded map[address]string) {
	var candidates []netpolicy.Namespace
	var owners map[string]string
	for namespace, members := range in.members[network] {
		attachments, filtered := sets.New[string](), false
		for _, m := range members {
			if m.Policy != nil {
				attachments, filtered = attachments.Insert(m.Policy.Attachments...), true
			}
		}
		if !filtered {
			continue
		}
		if candidates == nil {
			candidates, owners = in.candidates(network, recorded)
		}
		scope := netpolicy.NewScope(in.policies[namespace], network, attachments.UnsortedList())
		peers, err := scope.Peers(candidates)
		if err != nil && scope.Refused == nil { // agents check the other limits themselves
			p.sets[netpolicy.PeerSetName(network, namespace, "")] = v2alpha1.CiliumNetworkDriverPeerSetSpec{
				Network: network, Namespace: namespace, Refused: err.Error(),
			}
		}
		if err != nil {
			for _, policy := range scope.Policies {
				p.refused[policy] = err
			}
		}
		for _, peer := range peers {
			p.sets.add(netpolicy.PeerSetName(network, namespace, peer.Address), network, namespace, peer)
			p.owners[address{network, peer.Address}] = owners[peer.Address]
		}
	}
}

// candidates returns the addresses that peer sets may list, and their pods. It leaves out an address that two pods
// report, or that is still recorded for another pod.
func (in *cluster) candidates(network string, recorded map[address]string) ([]netpolicy.Namespace, map[string]string) {
	var all []netpolicy.Namespace
	var disputed []netip.Addr
	owners := map[string]string{}
	for name, members := range in.members[network] {
		namespace := netpolicy.Namespace{Name: name, Labels: in.labels[name], Pods: map[netip.Addr]netpolicy.Pod{}}
		for _, m := range members {
			for _, addr := range m.Addresses {
				ip, uid := addr.String(), string(m.Pod)
				if owners[ip] = cmp.Or(owners[ip], recorded[address{network, ip}], uid); owners[ip] != uid {
					disputed = append(disputed, addr)
				}
				namespace.Pods[addr] = m.pod
			}
		}
		all = append(all, namespace)
	}
	for _, addr := range disputed {
		for _, namespace := range all {
			delete(namespace.Pods, addr)
		}
	}
	return all, owners
}
