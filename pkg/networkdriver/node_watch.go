// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/client/relist"
	"github.com/cilium/networkdriver/pkg/logging"
)

// ownNode watches the agent's own Node. A device that has one of its IP addresses must never be published. An external
// cloud provider sets the addresses some time after the Node is created.
type ownNode struct {
	client.Follower[*corev1.Node]

	// missing and unreadable keep problems from being logged repeatedly. Only Run uses them.
	missing    logging.Problems[string]
	unreadable logging.Problems[string]

	// uid is empty while no Node is known. A Node that is deleted and registered again has a new one.
	uid      concurrency.Watchable[kubetypes.UID]
	cordoned concurrency.Watchable[bool]
	// reconnected fires when a lost connection to the API server is back. etcd may have been restored in between.
	reconnected concurrency.Signal

	mu      sync.Mutex // guards the fields below
	known   bool
	ips     []netip.Addr
	set     labels.Set
	changed concurrency.Signal // fires when the addresses change
}

func newOwnNode(log *slog.Logger, nodes corev1client.NodeInterface, name string) *ownNode {
	n := &ownNode{}
	list := func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return nodes.List(ctx, o) }
	n.Follower = client.Follower[*corev1.Node]{
		Logger: log.With("node", name), What: "the Node", Resource: corev1.Resource("nodes"), Name: name,
		ListWatcher: client.ListWatcher{List: relist.Notifying(list, n.reconnected.Notify), Watch: nodes.Watch},
		Changed:     n.update,
	}
	return n
}

// update records the Node's state. If the Node is deleted the addresses are kept, because the machine still has
// them.
func (n *ownNode) update(node *corev1.Node) {
	if node == nil {
		setIfChanged(&n.uid, "")
		level := n.missing.Level(n.Name, slog.LevelWarn)
		n.Logger.Log(context.Background(), level, "There is no Node of this name, waiting for it; is --node-name right?")
		return
	}
	n.missing.Solved()
	setIfChanged(&n.uid, node.UID)
	setIfChanged(&n.cordoned, node.Spec.Unschedulable)
	var ips []netip.Addr
	var unreadable []string
	for _, a := range node.Status.Addresses {
		if a.Type != corev1.NodeInternalIP && a.Type != corev1.NodeExternalIP {
			continue
		}
		if ip, err := netip.ParseAddr(a.Address); err == nil {
			ips = append(ips, ip)
		} else {
			unreadable = append(unreadable, a.Address)
		}
	}
	for _, address := range n.unreadable.Replace(unreadable...) {
		n.Logger.Warn("An address in the Node's status is not an IP address; a device that has it is not protected", "address", address)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.set = node.Labels
	if n.known && slices.Equal(n.ips, ips) {
		return
	}
	n.known, n.ips = true, ips
	n.changed.Notify()
}

// setIfChanged does not wake the value's watchers for each of kubelet's status updates.
func setIfChanged[T comparable](v *concurrency.Watchable[T], to T) {
	if now, _ := v.Get(); now != to {
		v.Set(to)
	}
}

// addresses returns the Node's current addresses, and a channel that is closed when they change.
func (n *ownNode) addresses() ([]netip.Addr, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ips, n.changed.Changed()
}

// assume sets saved addresses, which apply until the Node has been read.
func (n *ownNode) assume(ips []netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.known {
		n.ips = ips
	}
}

// labels returns the Node's current labels.
func (n *ownNode) labels() labels.Set {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.set
}

// wait returns once the Node is known, or the context has ended.
func (n *ownNode) wait(ctx context.Context) {
	n.mu.Lock()
	known, changed := n.known, n.changed.Changed()
	n.mu.Unlock()
	if !known {
		wait(ctx, changed)
	}
}
