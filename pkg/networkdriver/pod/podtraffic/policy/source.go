// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policy

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cilium/hive/cell"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/client-go/dynamic"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

var peerSets = v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.PeerSetResource)

// namespaceWatch follows the policies and peer sets of one namespace.
type namespaceWatch struct {
	policies store[*netpolicy.Policy]
	sets     store[*peerSet]
	stop     func()
	// usedAt is guarded by the enforcer's mutex.
	usedAt time.Time
	// currentAt is when the last list began that policies has caught up with. The lock listing guards it.
	currentAt time.Time
}

func watchNamespace(log *slog.Logger, api dynamic.Interface, namespace string, changed func()) *namespaceWatch {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	w := &namespaceWatch{stop: func() { cancel(); running.Wait() }}
	w.policies.parse = netpolicy.Parse
	w.policies.changed = changed
	w.sets.parse = parseSet
	w.sets.changed = changed
	follow := func(resource schema.GroupVersionResource, in string, r client.Reflector) {
		objects := api.Resource(resource).Namespace(in)
		r.Logger = log.With("namespace", namespace)
		r.Resource = resource.GroupResource()
		r.Watch = objects.Watch
		r.List = func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return objects.List(ctx, o) }
		health, _ := cell.NewSimpleHealth() // one tenant's watch does not decide the node's health
		running.Go(panics.Guard(func() { _ = r.Run(ctx, health) }))
	}
	follow(netpolicy.Resource, namespace, client.Reflector{
		What: "a namespace's network policies", Store: &w.policies, Selector: fields.Everything(),
	})
	follow(peerSets, "", client.Reflector{
		What: "a namespace's peer sets", Store: &w.sets, Selector: fields.OneTermEqualSelector("spec.namespace", namespace),
	})
	return w
}

func (w *namespaceWatch) listed() bool { return w.policies.listed() && w.sets.listed() }

// attachments returns what the operator has published about the namespace, and what the device's network listed when
// the device was prepared. The latter needs no operator.
func (w *namespaceWatch) attachments(row *tables.DRAAllocation) netpolicy.Attachments {
	attachments := netpolicy.Attachments{}
	for _, set := range w.sets.all() {
		attachments.Add(set.Network, set.attachments...)
	}
	if enforcement := row.Enforcement(); enforcement != nil {
		attachments.Add(row.Config.Network, enforcement.Attachments...)
	}
	return attachments
}

// gap describes a policy that is meant for a pod's device but is not enforced there, or returns "". The watch may be nil.
func (w *namespaceWatch) gap(row *tables.DRAAllocation, pod netpolicy.Pod) string {
	if w == nil {
		return ""
	}
	policies := w.policies.all()
	if len(policies) == 0 {
		return ""
	}
	err := w.attachments(row).Gap(policies, pod, netpolicy.Device{
		Network:    row.Config.Network,
		Attachment: netpolicy.AttachmentOf(pod, row.ClaimNamespace, row.Request, row.Config.BondName()),
	})
	if err == nil {
		return ""
	}
	return err.Error()
}

// peerSet is the content of a peer set.
type peerSet struct {
	v2alpha1.CiliumNetworkDriverPeerSetSpec
	attachments []string
}

func parseSet(object *unstructured.Unstructured) *peerSet {
	var set v2alpha1.CiliumNetworkDriverPeerSet
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &set); err != nil {
		set.Spec.Refused = fmt.Sprintf("peer set %s is damaged: %v", object.GetName(), err)
	}
	isComma := func(r rune) bool { return r == ',' }
	return &peerSet{set.Spec, strings.FieldsFunc(set.Annotations[netpolicy.AttachmentsAnnotation], isComma)}
}

// ownersOf returns the UIDs of the pods for which peer sets may list the address.
func ownersOf(ctx context.Context, api dynamic.Interface, network, address string) (pods []string, _ error) {
	object, err := api.Resource(peerSets).Get(ctx, netpolicy.OwnerSetName(network, address), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("check whether policies list address %s for another pod: %w", address, client.Unanswered(err))
	}
	for _, peer := range parseSet(object).Peers {
		if peer.Address == address {
			pods = append(pods, peer.Pod)
		}
	}
	return pods, nil
}

// store is a reflector's store of parsed objects. It replaces its contents at once after a new list, so that readers
// never see a mix of policies that did not exist together.
type store[T any] struct {
	parse   func(*unstructured.Unstructured) T
	changed func()

	mu    sync.Mutex
	items map[string]stored[T] // nil until the first list
	// version is the resource version of the last list or event.
	version string
}

type stored[T any] struct {
	value   T
	version string
}

func (s *store[T]) listed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.items != nil
}

// all returns the objects in the order of their names.
func (s *store[T]) all() (values []T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(s.items)) {
		values = append(values, s.items[name].value)
	}
	return values
}

func (s *store[T]) currentVersion() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.version
}

// reflects reports whether the store has the state of the list, or a later one. before is the store's version just
// before the list. A higher version alone proves nothing, because it may be from before a restore of etcd.
func (s *store[T]) reflects(list *unstructured.UnstructuredList, before string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	order, err := resourceversion.CompareResourceVersion(s.version, list.GetResourceVersion())
	if err == nil && order >= 0 && s.version != before {
		return true
	}
	return len(s.items) == len(list.Items) && !slices.ContainsFunc(list.Items, func(o unstructured.Unstructured) bool {
		return s.items[o.GetName()].version != o.GetResourceVersion()
	})
}

func (s *store[T]) edit(version string, edit func()) error {
	defer s.changed()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.version = version
	edit()
	return nil
}

func (s *store[T]) Add(object any) error { return s.Update(object) }
func (s *store[T]) Resync() error        { return nil }

func (s *store[T]) Update(object any) error {
	o := object.(*unstructured.Unstructured)
	item := stored[T]{s.parse(o), o.GetResourceVersion()}
	return s.edit(item.version, func() { s.items[o.GetName()] = item })
}

func (s *store[T]) Delete(object any) error {
	o := object.(*unstructured.Unstructured)
	return s.edit(o.GetResourceVersion(), func() { delete(s.items, o.GetName()) })
}

func (s *store[T]) Replace(objects []any, version string) error {
	items := map[string]stored[T]{}
	for _, object := range objects {
		o := object.(*unstructured.Unstructured)
		items[o.GetName()] = stored[T]{s.parse(o), o.GetResourceVersion()}
	}
	return s.edit(version, func() { s.items = items })
}
