// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

// This file checks the subinterfaces of the node's own NIC after Setup, because the node and the pod can both get
// addresses later. An idle node costs one read of an empty queue.

import (
	"net/netip"
	"sync"

	"go4.org/netipx"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
)

// guard remembers what the checks have read. The zero value is ready to use.
type guard struct {
	// needed maps an interface's name to its [neededAt].
	needed sync.Map

	mu sync.Mutex // guards passed
	// passed has each subinterface that is on the node's own NIC, with the revision at which it last passed in its pod.
	passed map[string]uint64
}

// neededAt is a result of [kernel.readNeeded], and the revision before that read.
type neededAt struct {
	hostnet.Needed
	revision uint64
}

// revision is [types.Node.LastChange]. It is 0, which stands for any change, if the node has no events.
func (k kernel) revision(netns string) uint64 {
	if k.node == nil || k.node.LastChange == nil {
		return 0
	}
	return k.node.LastChange(netns)
}

// passedAt returns the revision at which a subinterface last passed, or 0, and whether it is guarded.
func (g *guard) passedAt(name string) (revision uint64, isGuarded bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	revision, isGuarded = g.passed[name]
	return revision, isGuarded
}

func (g *guard) setPassed(name string, revision uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.passed == nil {
		g.passed = map[string]uint64{}
	}
	g.passed[name] = revision
}

func (g *guard) forget(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.passed, name)
}

// IsOnNodeNIC is [device.Info.IsOnNodeNIC].
func (l *link) IsOnNodeNIC() bool {
	if !l.kernel.isForIPvlan() {
		return false
	}
	_, isGuarded := l.kernel.state.guard.passedAt(l.name)
	return isGuarded
}

// checkInterception returns a [device.InterceptError] if the subinterface has or would get an address that the node
// needs. A failed read is no reason to take an interface from its pod.
func (o *observed) checkInterception() error {
	k := o.kernel
	if !k.isForIPvlan() {
		return nil
	}
	g := &k.state.guard
	lower := o.lower().Attrs()
	if own := k.state.nodeNICs.Load(); own == nil || (*own)[lower.Index] == "" {
		g.forget(o.name)
		return nil
	}
	passed, _ := g.passedAt(o.name)
	value, _ := g.needed.Load(lower.Name)
	last, isKnown := value.(neededAt)
	addrs := addressesOf(o.config)
	if o.attachment == nil {
		g.setPassed(o.name, 0)
		// Each attach gets a new lease. The runtime waits for this check, so it reads routes only to confirm an error.
		addrs = addressesOf(o.config.WithLease(nil))
		if isKnown && checkNeeded(last.Needed, addrs) == nil {
			return nil
		}
	}
	var revision uint64
	if o.attachment != nil {
		revision = k.revision(o.attachment.NetNS)
	}
	if revision != 0 && passed == revision {
		return nil
	}
	g.setPassed(o.name, 0)
	var err error
	if last.revision == 0 || last.revision != k.revision("") {
		last.Needed, err = o.rereadNeeded()
	}
	var added, learned []netip.Addr
	if err == nil {
		added, learned, err = o.addressesInPod()
	}
	if err != nil {
		k.log.Warn("Cannot compare a pod's addresses with those that the node needs", "device", o.name, "error", err)
	}
	found := checkNeeded(last.Needed, append(addrs, added...))
	if found == nil {
		// The pod would learn the same address again after each attach, so a route through another interface does not
		// count.
		found = checkNeeded(last.WithoutRouted(), learned)
	}
	if found == nil && err == nil {
		g.setPassed(o.name, revision)
	}
	return found
}

func (o *observed) rereadNeeded() (hostnet.Needed, error) {
	h, err := o.kernel.open()
	if err != nil {
		return hostnet.Needed{}, err
	}
	defer h.Close()
	return o.kernel.readNeeded(h, o.lower())
}

// addressesInPod returns the addresses that the subinterface has in its pod, where a privileged container can add any. A
// node that has lost its address in that way would never learn of the pod's deletion. learned are those that may come
// from a router advertisement.
func (o *observed) addressesInPod() (added, learned []netip.Addr, _ error) {
	if o.attachment == nil || o.own == nil {
		return nil, nil, nil
	}
	pod, err := rtlink.DialPath(o.kernel.log, o.attachment.NetNS)
	if err != nil {
		return nil, nil, err
	}
	defer pod.Close()
	found, err := pod.Addrs(o.own.Attrs().Index)
	for _, a := range found {
		if addr, _ := netipx.FromStdIP(a.IP); addr.Is6() && a.Flags&unix.IFA_F_PERMANENT == 0 {
			learned = append(learned, addr)
		} else {
			added = append(added, addr)
		}
	}
	return added, learned, err
}
