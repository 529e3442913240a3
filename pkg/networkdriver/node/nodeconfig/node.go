// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodeconfig

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/client/relist"
	"github.com/cilium/networkdriver/pkg/logging"
)

// listRetryDelay is the pause after the node's pods could not be listed.
const listRetryDelay = 2 * time.Second

// NodeWatcher watches the agent's own Node. A device that has one of its IP addresses must never be published. An
// external cloud provider sets the addresses some time after the Node is created.
type NodeWatcher struct {
	client.Follower[*corev1.Node]
	pods corev1client.PodInterface

	// missing and unreadable keep problems from being logged repeatedly. Only Run uses them.
	missing    logging.Problems[string]
	unreadable logging.Problems[string]

	// UID is empty while no Node is known. A Node that is deleted and registered again has a new one.
	UID      concurrency.Watchable[kubetypes.UID]
	Cordoned concurrency.Watchable[bool]
	// Reconnected fires when a lost connection to the API server is back. etcd may have been restored in between.
	Reconnected concurrency.Signal

	mu      sync.Mutex // guards the fields below
	known   bool
	ips     []netip.Addr
	set     labels.Set
	changed concurrency.Signal // fires when the addresses change
}

// NewNodeWatcher returns a NodeWatcher that knows nothing before it runs.
func NewNodeWatcher(log *slog.Logger, core corev1client.CoreV1Interface, name string) *NodeWatcher {
	n := &NodeWatcher{pods: core.Pods(metav1.NamespaceAll)}
	nodes := core.Nodes()
	list := func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return nodes.List(ctx, o) }
	n.Follower = client.Follower[*corev1.Node]{
		Logger: log.With("node", name), What: "the Node", Resource: corev1.Resource("nodes"), Name: name,
		ListWatcher: client.ListWatcher{List: relist.Notifying(list, n.Reconnected.Notify), Watch: nodes.Watch},
		Changed:     n.update,
	}
	return n
}

// update records the Node's state. If the Node is deleted the addresses are kept, because the machine still has
// them.
func (n *NodeWatcher) update(node *corev1.Node) {
	if node == nil {
		setIfChanged(&n.UID, "")
		level := n.missing.Level(n.Name, slog.LevelWarn)
		n.Logger.Log(context.Background(), level, "There is no Node of this name, waiting for it; is --node-name right?")
		return
	}
	n.missing.Solved()
	setIfChanged(&n.UID, node.UID)
	setIfChanged(&n.Cordoned, node.Spec.Unschedulable)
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
	n.known = true
	n.ips = ips
	n.changed.Notify()
}

// setIfChanged does not wake the value's watchers for each of kubelet's status updates.
func setIfChanged[T comparable](v *concurrency.Watchable[T], to T) {
	if now, _ := v.Get(); now != to {
		v.Set(to)
	}
}

// Addresses returns the Node's current addresses, and a channel that is closed when they change.
func (n *NodeWatcher) Addresses() ([]netip.Addr, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.ips, n.changed.Changed()
}

// Assume sets saved addresses, which apply until the Node has been read.
func (n *NodeWatcher) Assume(ips []netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.known {
		n.ips = ips
	}
}

// Labels returns the Node's current labels.
func (n *NodeWatcher) Labels() labels.Set {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.set
}

// Wait returns once the Node is known, or the context has ended.
func (n *NodeWatcher) Wait(ctx context.Context) {
	n.mu.Lock()
	known := n.known
	changed := n.changed.Changed()
	n.mu.Unlock()
	if !known {
		concurrency.Wait(ctx, changed)
	}
}

// ListPods lists the pods of this node. It retries until it succeeds or the context ends.
func (n *NodeWatcher) ListPods(ctx context.Context) ([]*corev1.Pod, error) {
	selector := fields.OneTermEqualSelector("spec.nodeName", n.Name).String()
	var failing logging.Problems[metav1.StatusReason]
	for {
		list, err := n.pods.List(ctx, metav1.ListOptions{FieldSelector: selector})
		if err == nil {
			pods := make([]*corev1.Pod, len(list.Items))
			for i := range list.Items {
				pods[i] = &list.Items[i]
			}
			return pods, nil
		}
		level := failing.Level(apierrors.ReasonForError(err), slog.LevelWarn)
		n.Logger.Log(ctx, level, "Cannot list the node's pods, trying again", "error", err)
		if !concurrency.Sleep(ctx, listRetryDelay) {
			return nil, ctx.Err()
		}
	}
}
