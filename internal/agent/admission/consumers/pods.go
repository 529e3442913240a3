// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package consumers

import (
	"context"
	"log/slog"
	"slices"
	"sync"

	"github.com/cilium/hive/cell"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/utils/lru"

	"github.com/cilium/networkdriver/pkg/client"
)

// use is a claim that a pod has.
type use struct {
	claim string
	// listed are the requests that containers list, by the containers' names. An empty request stands for all.
	listed map[string][]string
}

// lists says whether the container lists the request, or request/subrequest.
func (u use) lists(container, request string) bool {
	return slices.ContainsFunc(u.listed[container], func(r string) bool { return r == "" || r == resourceclaim.BaseRequestRef(request) })
}

// wants says whether the pod is to have the request's devices. One that lists other requests alone may share those, a GPU's say.
func (u use) wants(request string) bool {
	for container := range u.listed {
		if u.lists(container, request) {
			return true
		}
	}
	return len(u.listed) == 0
}

// spec is what is kept of a pod: nothing of one without claims.
type spec struct {
	uses       []use
	containers []container
}

func specOf(pod *corev1.Pod) spec {
	uses := usesOf(pod)
	if len(uses) == 0 {
		return spec{}
	}
	return spec{uses, containersOf(pod)}
}

// usesOf returns the pod's claims, that of its extended resources too. All have their names before a pod is bound to a node.
func usesOf(pod *corev1.Pod) (uses []use) {
	for _, entry := range pod.Spec.ResourceClaims {
		name, _, err := resourceclaim.Name(pod, &entry)
		if err != nil || name == nil {
			continue
		}
		u := use{*name, map[string][]string{}}
		for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
			for _, listed := range c.Resources.Claims {
				if listed.Name == entry.Name {
					u.listed[c.Name] = append(u.listed[c.Name], listed.Request)
				}
			}
		}
		uses = append(uses, u)
	}
	if extended := pod.Status.ExtendedResourceClaimStatus; extended != nil {
		u := use{extended.ResourceClaimName, map[string][]string{}}
		for _, m := range extended.RequestMappings {
			u.listed[m.ContainerName] = append(u.listed[m.ContainerName], m.RequestName)
		}
		uses = append(uses, u)
	}
	return uses
}

// Follow keeps track of the node's pods until the context ends. Of each it keeps which claims it has and what its containers may do with devices.
func (g *Guard) Follow(ctx context.Context, health cell.Health, log *slog.Logger) error {
	pods := g.Client.Pods(corev1.NamespaceAll)
	return client.Reflector{
		Logger: log, What: "the node's pods", Resource: corev1.Resource("pods"),
		Selector: fields.OneTermEqualSelector("spec.nodeName", g.Node), Store: &g.pods,
		ListWatcher: client.ListWatcher{
			List:  func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return pods.List(ctx, o) },
			Watch: pods.Watch,
		},
	}.Run(ctx, health)
}

// Assume takes the pods for the node's until [Guard.Follow] has listed them, which may be backing off.
func (g *Guard) Assume(pods []*corev1.Pod) {
	s := &g.pods
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.specs != nil {
		return
	}
	s.specs = map[kubetypes.UID]spec{}
	for _, pod := range pods {
		s.specs[pod.UID] = specOf(pod)
	}
}

// store is a reflector's store of pods.
type store struct {
	mu    sync.Mutex             // guards the fields below
	specs map[kubetypes.UID]spec // nil until the pods were listed
	// ended has the [administrator] of pods with claims that are being deleted or were, by their UIDs; nil before the first.
	ended *lru.Cache
}

// of returns the pod's spec, if the pod is known.
func (s *store) of(pod kubetypes.UID) (kept spec, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	kept, known = s.specs[pod]
	return kept, known
}

// listed says whether the API server has answered since the agent's start, before which no claim is prepared.
func (s *store) listed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.specs != nil
}

func (s *store) Add(object any) error { return s.Update(object) }
func (s *store) Resync() error        { return nil }

func (s *store) Update(object any) error {
	pod := object.(*corev1.Pod)
	kept := specOf(pod)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.specs[pod.UID] = kept
	if pod.DeletionTimestamp != nil {
		s.end(pod)
	}
	return nil
}

func (s *store) Delete(object any) error {
	pod := object.(*corev1.Pod)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.specs, pod.UID)
	s.end(pod)
	return nil
}

func (s *store) Replace(objects []any, _ string) error {
	specs := map[kubetypes.UID]spec{}
	for _, object := range objects {
		pod := object.(*corev1.Pod)
		specs[pod.UID] = specOf(pod)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.specs = specs
	for _, object := range objects {
		if pod := object.(*corev1.Pod); pod.DeletionTimestamp != nil {
			s.end(pod)
		}
	}
	return nil
}
