// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nodeconfig

import (
	"context"
	"log/slog"

	"github.com/cilium/hive/cell"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/client"
)

// Event is the state of the node's configuration.
type Event struct {
	// Config is the NodeConfig, or nil if there is none. It has not been validated, and must not be modified.
	Config *v2alpha1.CiliumNetworkDriverNodeConfig
}

// Watcher follows the node config of one node.
type Watcher struct {
	observers []func(*v2alpha1.CiliumNetworkDriverNodeConfig)
	follower  client.Follower[*v2alpha1.CiliumNetworkDriverNodeConfig]
	events    chan Event

	// The fields below belong to Run.
	synced bool // an event has been delivered
	last   *v2alpha1.CiliumNetworkDriverNodeConfig
}

// isSame is false if the NodeConfig was recreated or its spec has changed. After a restore of etcd, a generation can
// occur again with another spec.
func isSame(a, b *v2alpha1.CiliumNetworkDriverNodeConfig) bool {
	if a == nil || b == nil {
		return a == b
	}
	// Without a write, only a foreign CRD changes the spec, and the agent must not apply that.
	return a.UID == b.UID && a.Generation == b.Generation &&
		(a.ResourceVersion == b.ResourceVersion || equality.Semantic.DeepEqual(a.Spec, b.Spec) &&
			equality.Semantic.DeepEqual(a.Wishes, b.Wishes))
}

// NewWatcher returns a watcher that does nothing until Run. The observers are called for every change of the object,
// including its status, before the event is delivered.
func NewWatcher(log *slog.Logger, c *Client, node string,
	observers ...func(*v2alpha1.CiliumNetworkDriverNodeConfig),
) *Watcher {
	w := &Watcher{observers: observers, events: make(chan Event, 1)}
	w.follower = client.Follower[*v2alpha1.CiliumNetworkDriverNodeConfig]{
		Logger:      log.With("nodeConfig", node),
		What:        "the node config",
		Resource:    v2alpha1.Resource(v2alpha1.NodeConfigResource),
		Name:        node,
		ListWatcher: client.ListWatcher{List: c.list, Watch: c.watch},
		Changed:     w.deliver,
	}
	return w
}

// Events delivers the configuration as soon as it is known, even if there is none, and then after each change. A slow
// receiver gets only the newest state. The channel is never closed.
//
// There are no events while the API server is unreachable or the CRD is missing, so an outage never drops the
// configuration.
func (w *Watcher) Events() <-chan Event { return w.events }

// Run watches until ctx is done. It is a Hive job, and reports to health what it is waiting for.
func (w *Watcher) Run(ctx context.Context, health cell.Health) error {
	w.synced = false // Another schema shows another spec under the same generation.
	return w.follower.Run(ctx, health)
}

// deliver sends the new state, replacing an event that has not been received yet.
func (w *Watcher) deliver(config *v2alpha1.CiliumNetworkDriverNodeConfig) {
	for _, observe := range w.observers {
		observe(config)
	}
	same := w.synced && isSame(w.last, config)
	w.synced = true
	w.last = config
	if same {
		return
	}
	select {
	case <-w.events:
	default:
	}
	w.events <- Event{Config: config} // does not block: Run is the only sender
}
