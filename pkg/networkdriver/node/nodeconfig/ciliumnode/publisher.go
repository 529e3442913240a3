// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package ciliumnode creates the CiliumNode of the agent's node and copies the Node's labels to it, for clusters
// without Cilium. The operator selects nodes by these labels.
//
// The package watches only the metadata of these two objects. Each change is one server-side apply, which creates a
// missing object, removes labels that the agent set earlier, and keeps labels that others set. The Node owns the
// CiliumNode, so both are deleted together.
package ciliumnode

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cilium/hive/cell"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/logging"
)

// fieldManager owns the fields that this package sets.
const fieldManager = "cilium-network-driver-agent"

// retry is the delay after a write that failed.
var retry = wait.Backoff{Duration: time.Second, Factor: 2, Jitter: 0.2, Steps: 1 << 10, Cap: time.Minute}

var (
	nodes       = corev1.SchemeGroupVersion.WithResource("nodes")
	ciliumNodes = v2alpha1.CiliumNodeGroupVersion.WithResource(v2alpha1.CiliumNodeResource)
)

// Publisher maintains the CiliumNode of one node.
type Publisher struct {
	log    *slog.Logger
	client metadata.Interface
	name   string
	// applied is the last applied state. Only Run uses it.
	applied *metav1.PartialObjectMetadata

	mu        sync.Mutex         // guards the fields below
	changed   concurrency.Signal // notified when node or published changes
	node      followed
	published followed
}

// followed is the last known state of a watched object.
type followed struct {
	object *metav1.PartialObjectMetadata // nil if the object does not exist
	events uint64                        // number of watch events so far
}

// NewPublisher returns a publisher for the named node. It does nothing until Run.
func NewPublisher(log *slog.Logger, config *rest.Config, name string) (*Publisher, error) {
	api, err := metadata.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("metadata client: %w", err)
	}
	return &Publisher{log: log.With("ciliumNode", name), client: api, name: name}, nil
}

// Run publishes until ctx is done. It is a Hive job.
func (p *Publisher) Run(ctx context.Context, health cell.Health) error {
	var following sync.WaitGroup
	defer following.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	following.Go(panics.Guard(func() { p.follow(ctx, health.NewScope("node"), "the Node", nodes, &p.node) }))
	following.Go(panics.Guard(func() {
		p.follow(ctx, health.NewScope("cilium-node"), "the CiliumNode", ciliumNodes, &p.published)
	}))

	backoff := retry
	var failing logging.Problems[metav1.StatusReason]
	for {
		p.mu.Lock()
		node := p.node
		published := p.published
		changed := p.changed.Changed()
		p.mu.Unlock()
		var again <-chan time.Time
		if node.events > 0 && published.events > 0 {
			err := p.publish(ctx, node.object, published)
			if ctx.Err() != nil {
				return nil
			}
			if err != nil {
				delay := backoff.Step()
				again = time.After(delay)
				level := failing.Level(apierrors.ReasonForError(err), slog.LevelWarn)
				p.log.Log(ctx, level, "Cannot write the CiliumNode, retrying", "error", err, "retryAfter", delay.Round(time.Second))
				health.Degraded("CiliumNode cannot be written", err)
			} else {
				backoff = retry
				failing.Solved()
				health.OK("Up to date")
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-again:
		}
	}
}

// follow watches the object that is named after the node, and updates known until the context is done.
func (p *Publisher) follow(ctx context.Context, health cell.Health, what string, resource schema.GroupVersionResource, known *followed) {
	defer health.Close()
	c := p.client.Resource(resource)
	follower := &client.Follower[*metav1.PartialObjectMetadata]{
		Logger: p.log, What: what, Resource: resource.GroupResource(), Name: p.name,
		ListWatcher: client.ListWatcher{
			List:  func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return c.List(ctx, o) },
			Watch: c.Watch,
		},
		Changed: func(object *metav1.PartialObjectMetadata) {
			p.mu.Lock()
			defer p.mu.Unlock()
			*known = followed{object: object, events: known.events + 1}
			p.changed.Notify()
		},
	}
	_ = follower.Run(ctx, health)
}

// publish applies the desired CiliumNode, unless it is already up to date.
func (p *Publisher) publish(ctx context.Context, node *metav1.PartialObjectMetadata, published followed) error {
	if node == nil {
		return nil // the garbage collector deletes the CiliumNode with its Node
	}
	want := &metav1.PartialObjectMetadata{
		TypeMeta: metav1.TypeMeta{APIVersion: v2alpha1.CiliumNodeGroupVersion.String(), Kind: v2alpha1.CiliumNodeKind},
		ObjectMeta: metav1.ObjectMeta{
			Name: p.name, Labels: node.Labels,
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: node.Name, UID: node.UID}},
		},
	}
	if p.isPublished(want, published.object) {
		return nil
	}
	body, err := json.Marshal(struct {
		*metav1.PartialObjectMetadata
		Spec struct{} `json:"spec"`
	}{PartialObjectMetadata: want})
	if err != nil {
		return err
	}
	force := true
	answer, err := p.client.Resource(ciliumNodes).Patch(ctx, p.name, types.ApplyPatchType, body, metav1.PatchOptions{FieldManager: fieldManager, Force: &force})
	if err != nil {
		return fmt.Errorf("apply %s %s: %w", v2alpha1.CiliumNodeKind, p.name, err)
	}
	p.log.Info("Copied the Node's labels to the CiliumNode", "labels", len(want.Labels))
	p.applied = want
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.published.events == published.events {
		p.published.object = answer // the answer is newer than the last watch event
	}
	return nil
}

// isPublished reports whether the CiliumNode is up to date. Extra labels may be left from a previous run or belong to
// someone else. An apply removes only ours, so they are accepted once this process has applied the same labels.
func (p *Publisher) isPublished(want, published *metav1.PartialObjectMetadata) bool {
	if published == nil {
		return false
	}
	for key, value := range want.Labels {
		if have, ok := published.Labels[key]; !ok || have != value {
			return false
		}
	}
	owner := want.OwnerReferences[0]
	if !slices.ContainsFunc(published.OwnerReferences, func(o metav1.OwnerReference) bool { return o.Kind == owner.Kind && o.UID == owner.UID }) {
		return false
	}
	if len(published.Labels) == len(want.Labels) {
		return true
	}
	return p.applied != nil && maps.Equal(p.applied.Labels, want.Labels) && p.applied.OwnerReferences[0].UID == owner.UID
}
