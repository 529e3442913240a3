// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicemap

import (
	"context"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/summaries"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/client/relist"
)

// Sources list and watch the objects that the map shows.
type Sources struct {
	// Slices selects the ResourceSlices of one driver, because a cluster may have just as many slices for GPUs.
	Slices                        func(driver string) cache.ListerWatcher
	Claims, NodeConfigs, Networks cache.ListerWatcher
	// Nodes provides only the metadata of Nodes.
	Nodes cache.ListerWatcher
}

func newSources(config *rest.Config) (Sources, error) {
	custom, _, err := client.NewCustom(config)
	if err != nil {
		return Sources{}, err
	}
	nodes, err := metadata.NewForConfig(config)
	if err != nil {
		return Sources{}, err
	}
	config = rest.CopyConfig(config)
	config.ContentType = runtime.ContentTypeProtobuf
	config.AcceptContentTypes = runtime.ContentTypeProtobuf + "," + runtime.ContentTypeJSON
	kube, err := kubernetes.NewForConfig(config)
	if err != nil {
		return Sources{}, err
	}
	all := func(c cache.Getter, resource string) cache.ListerWatcher {
		return cache.NewListWatchFromClient(c, resource, metav1.NamespaceAll, fields.Everything())
	}
	return Sources{
		Slices: func(driver string) cache.ListerWatcher {
			return cache.NewListWatchFromClient(kube.ResourceV1().RESTClient(), "resourceslices", metav1.NamespaceAll,
				fields.OneTermEqualSelector(resourceapi.ResourceSliceSelectorDriver, driver))
		},
		Claims:      all(kube.ResourceV1().RESTClient(), "resourceclaims"),
		NodeConfigs: all(custom, v2alpha1.NodeConfigResource),
		Networks:    all(custom, v2alpha1.NetworkResource),
		Nodes: &cache.ListWatch{
			ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
				return nodes.Resource(corev1.SchemeGroupVersion.WithResource("nodes")).List(ctx, options)
			},
			WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
				return nodes.Resource(corev1.SchemeGroupVersion.WithResource("nodes")).Watch(ctx, options)
			},
		},
	}, nil
}

// start returns a function that starts the reflectors that fill the model. It starts watching a driver's slices when
// the first node config reports that driver name.
func (s Sources) start(groupLabel string) func(context.Context, *model, func(*cache.Reflector)) {
	return func(_ context.Context, m *model, run func(*cache.Reflector)) {
		m.mu.Lock() // Mark every kind as unsynced before any reflector can finish its first list.
		defer m.mu.Unlock()
		follow := func(driver string) {
			m.drivers[driver] = true
			run(newReflector(m, "ResourceSlices of "+driver, s.Slices(driver), sliceOf, m.putSlice))
		}
		follow(v2alpha1.DefaultDriverName)
		run(newReflector(m, "ResourceClaims", s.Claims, usesOf, m.putClaim))
		run(newReflector(m, "NodeConfigs", s.NodeConfigs, agentOf, func(name string, agent *inventory.Agent) {
			m.putAgent(name, agent)
			if agent != nil && !m.drivers[agent.Driver] {
				follow(agent.Driver)
			}
		}))
		run(newReflector(m, "Networks", s.Networks, networkOf, m.putNetwork))
		run(newReflector(m, "Nodes", s.Nodes, func(node *metav1.PartialObjectMetadata) string { return node.Labels[groupLabel] }, m.putGroup))
	}
}

// newReflector returns a reflector that stores a summary V of each object T in the model. The caller holds the model's
// lock.
func newReflector[T, V any](m *model, kind string, from cache.ListerWatcher, keep func(*T) V, put func(string, *V)) *cache.Reflector {
	m.unsynced[kind] = true
	note := func(ctx context.Context, err error) {
		// The reflector recovers from these errors: it lists again after an expiry, and falls back to a plain list if
		// the API server cannot stream the list.
		if ctx.Err() == nil && !apierrors.IsResourceExpired(err) && !apierrors.IsGone(err) && !apierrors.IsInvalid(err) {
			m.change(func() { m.putUnread(kind, err) })
		}
	}
	source := cache.ToListerWatcherWithContext(relist.AfterLoss(from))
	noted := &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			list, err := source.ListWithContext(ctx, options)
			note(ctx, err)
			return list, err
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			w, err := source.WatchWithContext(ctx, options)
			note(ctx, err)
			return w, err
		},
	}
	silent := klog.Logger(logr.Discard())
	return cache.NewReflectorWithOptions(cache.ToListWatcherWithWatchListSemantics(noted, from), any(new(T)),
		summaries.NewStore(keep, &sink[V]{model: m, kind: kind, put: put}),
		cache.ReflectorOptions{Name: kind, Logger: &silent})
}

// sink passes the summaries of one kind to the model.
type sink[V any] struct {
	model *model
	kind  string
	put   func(name string, kept *V)
	// names is the set of existing objects. The model's lock guards it.
	names sets.Set[string]
}

// Put implements [summaries.Sink].
func (s *sink[V]) Put(name string, summary V) {
	s.model.change(func() {
		s.names.Insert(name)
		s.put(name, &summary)
	})
}

// Remove implements [summaries.Sink].
func (s *sink[V]) Remove(name string) {
	s.model.change(func() {
		if s.names.Has(name) {
			s.names.Delete(name)
			s.put(name, nil)
		}
	})
}

// Reset implements [summaries.Sink].
func (s *sink[V]) Reset(all map[string]V) {
	s.model.change(func() {
		for name, summary := range all {
			s.put(name, &summary)
		}
		listed := sets.KeySet(all)
		for name := range s.names.Difference(listed) {
			s.put(name, nil)
		}
		s.names = listed
		delete(s.model.unsynced, s.kind)
		s.model.touchGeneral()
	})
}
