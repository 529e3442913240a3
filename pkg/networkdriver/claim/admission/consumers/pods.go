// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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

	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/pods/podaddress"
)

// use is a pod's reference to a claim.
type use struct {
	claim string
	// listed maps each container's name to the requests that it lists. An empty request means all.
	listed map[string][]string
}

// lists reports whether the container lists the request, or request/subrequest.
func (u use) lists(container, request string) bool {
	return slices.ContainsFunc(u.listed[container], func(r string) bool { return r == "" || r == resourceclaim.BaseRequestRef(request) })
}

// wants reports whether the pod needs the request's devices. A pod may share a claim only to use its other requests,
// such as a GPU.
func (u use) wants(request string) bool {
	for container := range u.listed {
		if u.lists(container, request) {
			return true
		}
	}
	return len(u.listed) == 0
}

// spec is the part of a pod that the store keeps. For a pod without claims, it has only the choices.
type spec struct {
	uses       []use
	containers []container
	policy     netpolicy.Pod
	hostname   string
	launcher   launcher
	choices    map[string]podaddress.Choice
	// restarts is the result of [restartsAll].
	restarts bool
	// claimOfLimits names the claim that the scheduler has made for the pod's limits, or is empty.
	claimOfLimits string

	namespace string
	phase     corev1.PodPhase
}

func specOf(pod *corev1.Pod) spec {
	uses := usesOf(pod)
	if len(uses) == 0 {
		return spec{choices: podaddress.Parse(pod)}
	}
	s := spec{
		uses: uses, containers: containersOf(pod), policy: netpolicy.PodOf(pod), hostname: hostnameOf(pod),
		restarts: restartsAll(pod), launcher: launcherOf(pod), choices: podaddress.Parse(pod),
		namespace: pod.Namespace, phase: pod.Status.Phase,
	}
	if extended := pod.Status.ExtendedResourceClaimStatus; extended != nil {
		s.claimOfLimits = extended.ResourceClaimName
	}
	return s
}

// IsClaimOfLimits reports whether the scheduler has made the claim for the pod's limits.
func (ch *Checker) IsClaimOfLimits(pod kubetypes.UID, claim string) bool {
	kept, _ := ch.pods.of(pod)
	return kept.claimOfLimits == claim
}

// usesOf returns the pod's claims, including the one for its extended resources. All claims have names by the time that
// a pod is scheduled.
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

// Follow watches the node's pods until the context ends. It keeps each pod's claims and its containers' capabilities.
func (ch *Checker) Follow(ctx context.Context, health cell.Health, log *slog.Logger) error {
	pods := ch.Client.Pods(corev1.NamespaceAll)
	return client.Reflector{
		Logger: log, What: "the node's pods", Resource: corev1.Resource("pods"),
		Selector: fields.OneTermEqualSelector("spec.nodeName", ch.Node), Store: &ch.pods,
		ListWatcher: client.ListWatcher{
			List:  func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return pods.List(ctx, o) },
			Watch: pods.Watch,
		},
	}.Run(ctx, health)
}

// Assume sets the node's pods until [Checker.Follow], which may be backing off, has listed them.
func (ch *Checker) Assume(pods []*corev1.Pod) {
	s := &ch.pods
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
	changed func(namespace string) // may be nil
	review  func(*corev1.Pod)      // may be nil
	// annotated gets a pod from the watch whose address annotations name another network than before. It may be nil.
	annotated func(*corev1.Pod)

	mu    sync.Mutex             // guards the fields below
	specs map[kubetypes.UID]spec // nil until the pods were listed
	// ended holds the [administrator] of each terminating or deleted pod with claims, by UID. The map is created on
	// first use.
	ended *lru.Cache
}

// of returns the pod's spec, if the pod is known.
func (s *store) of(pod kubetypes.UID) (kept spec, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	kept, known = s.specs[pod]
	return kept, known
}

// listed reports whether the pods have been listed since the agent started. No claim is prepared before that.
func (s *store) listed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.specs != nil
}

func (s *store) Add(object any) error { return s.Update(object) }
func (s *store) Resync() error        { return nil }

func (s *store) Update(object any) error {
	defer s.notify(object)
	pod := object.(*corev1.Pod)
	kept := specOf(pod)
	former := s.put(pod, kept)
	if s.annotated != nil && kept.namesNewNetwork(former) {
		s.annotated(pod)
	}
	return nil
}

// put stores a pod's spec, and returns the one that it replaces.
func (s *store) put(pod *corev1.Pod, kept spec) (former spec) {
	s.mu.Lock()
	defer s.mu.Unlock()
	former = s.specs[pod.UID]
	s.specs[pod.UID] = kept
	if isTerminating(pod) {
		s.end(pod)
	}
	return former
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
	defer s.notify(objects...)
	specs := map[kubetypes.UID]spec{}
	for _, object := range objects {
		pod := object.(*corev1.Pod)
		specs[pod.UID] = specOf(pod)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.specs = specs
	for _, object := range objects {
		if pod := object.(*corev1.Pod); isTerminating(pod) {
			s.end(pod)
		}
	}
	return nil
}
