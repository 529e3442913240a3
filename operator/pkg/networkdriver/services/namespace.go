// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"context"
	"errors"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	coreinformers "k8s.io/client-go/informers/core/v1"
	resourceinformers "k8s.io/client-go/informers/resource/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/cilium/networkdriver/operator/pkg/networkdriver/services/addresses"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
)

// byPodUID indexes pods by their UID, and claims by the UIDs of the pods that their devices are prepared for.
const byPodUID = "podUID"

// namespaceWatch watches the pods and claims of one namespace, and queues the Services that a change affects.
type namespaceWatch struct {
	pods, claims cache.SharedIndexInformer
	// foreign holds the EndpointSlices of other managers. Kubernetes keeps its own when a selector is removed.
	foreign cache.SharedIndexInformer
	enqueue func(service string)

	mu        sync.RWMutex // guards selectors
	selectors map[string]labels.Selector
}

// claim is what the cache keeps of a ResourceClaim.
type claim struct {
	metav1.ObjectMeta
	devices []claimdevices.Device
}

func newNamespaceWatch(client kubernetes.Interface, namespace string, enqueue func(string)) (*namespaceWatch, error) {
	w := &namespaceWatch{
		pods: coreinformers.NewPodInformer(client, namespace, 0, cache.Indexers{
			byPodUID: func(obj any) ([]string, error) { return []string{string(obj.(*corev1.Pod).UID)}, nil },
		}),
		claims: resourceinformers.NewResourceClaimInformer(client, namespace, 0, cache.Indexers{
			byPodUID: func(obj any) ([]string, error) { return obj.(*claim).pods(), nil },
		}),
		foreign:   newSliceInformer(client, namespace, discoveryv1.LabelManagedBy+"!="+managedBy),
		enqueue:   enqueue,
		selectors: map[string]labels.Selector{},
	}
	return w, errors.Join(observe(w.pods, stripPod, w.podChanged), observe(w.claims, stripClaim, w.claimChanged),
		observe(w.foreign, stripSlice, w.foreignChanged))
}

// run watches until ctx is canceled. It queues all Services once the caches are filled.
func (w *namespaceWatch) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(panics.Guard(func() { w.pods.RunWithContext(ctx) }))
	running.Go(panics.Guard(func() { w.claims.RunWithContext(ctx) }))
	running.Go(panics.Guard(func() { w.foreign.RunWithContext(ctx) }))
	if !cache.WaitForCacheSync(ctx.Done(), w.synced) {
		return
	}
	w.mu.RLock()
	defer w.mu.RUnlock()
	for service := range w.selectors {
		w.enqueue(service)
	}
}

func (w *namespaceWatch) synced() bool { return w.pods.HasSynced() && w.claims.HasSynced() }

func (w *namespaceWatch) setService(name string, selector labels.Selector) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.selectors[name] = selector
}

// removeService returns the number of remaining Services.
func (w *namespaceWatch) removeService(name string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.selectors, name)
	return len(w.selectors)
}

func (w *namespaceWatch) podChanged(pod *corev1.Pod) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for service, selector := range w.selectors {
		if selector.Matches(labels.Set(pod.Labels)) {
			w.enqueue(service)
		}
	}
}

func (w *namespaceWatch) claimChanged(c *claim) {
	for _, uid := range c.pods() {
		for _, pod := range indexed[*corev1.Pod](w.pods, byPodUID, uid) {
			w.podChanged(pod)
		}
	}
}

func (w *namespaceWatch) foreignChanged(slice *discoveryv1.EndpointSlice) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	if service := serviceOf(slice).Name; w.selectors[service] != nil && len(slice.Endpoints) > 0 {
		w.enqueue(service)
	}
}

// foreignSliceOf returns the name of an EndpointSlice with which another manager adds endpoints to the Service, or "".
func (w *namespaceWatch) foreignSliceOf(service cache.ObjectName) (name string) {
	for _, slice := range indexed[*discoveryv1.EndpointSlice](w.foreign, byService, service.String()) {
		if len(slice.Endpoints) > 0 {
			name = max(name, slice.Name) // a stable choice, so that repeated events are merged
		}
	}
	return name
}

// stripSlice is an informer transform that keeps a slice's labels, and whether the slice has endpoints.
func stripSlice(obj any) (any, error) {
	slice, ok := obj.(*discoveryv1.EndpointSlice)
	if !ok {
		return obj, nil
	}
	stripped := &discoveryv1.EndpointSlice{ObjectMeta: identity(slice)}
	stripped.Labels = slice.Labels
	stripped.Endpoints = make([]discoveryv1.Endpoint, min(len(slice.Endpoints), 1))
	return stripped, nil
}

// selected returns the pods that match the selector.
func (w *namespaceWatch) selected(selector labels.Selector) []*corev1.Pod {
	var pods []*corev1.Pod
	for _, obj := range w.pods.GetStore().List() {
		if pod := obj.(*corev1.Pod); selector.Matches(labels.Set(pod.Labels)) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// podsWithDevices returns all pods that have a device, whether or not a Service selects them.
func (w *namespaceWatch) podsWithDevices() (pods []addresses.Pod) {
	for _, pod := range w.selected(labels.Everything()) {
		if devices := w.allDevices(pod); len(devices) > 0 {
			pods = append(pods, addresses.Pod{Pod: pod, Devices: devices})
		}
	}
	return pods
}

// devices returns the pod's devices on a network.
func (w *namespaceWatch) devices(pod *corev1.Pod, network string) []claimdevices.Device {
	return slices.DeleteFunc(w.allDevices(pod), func(d claimdevices.Device) bool { return d.Network != network })
}

func (w *namespaceWatch) allDevices(pod *corev1.Pod) []claimdevices.Device {
	var devices []claimdevices.Device
	for _, c := range indexed[*claim](w.claims, byPodUID, string(pod.UID)) {
		for _, d := range c.devices {
			if d.Pod == pod.UID {
				devices = append(devices, d)
			}
		}
	}
	return devices
}

func (c *claim) pods() []string {
	var uids []string
	for _, d := range c.devices {
		uids = append(uids, string(d.Pod))
	}
	return slices.Compact(uids)
}

func stripClaim(obj any) (any, error) {
	if full, ok := obj.(*resourceapi.ResourceClaim); ok {
		return &claim{ObjectMeta: identity(full), devices: claimdevices.Of(full)}, nil
	}
	return obj, nil
}

// stripPod is an informer transform that keeps the fields from which endpoints are computed.
func stripPod(obj any) (any, error) {
	pod, ok := obj.(*corev1.Pod)
	if !ok {
		return obj, nil
	}
	stripped := &corev1.Pod{
		ObjectMeta: identity(pod),
		Spec: corev1.PodSpec{
			NodeName: pod.Spec.NodeName, Hostname: pod.Spec.Hostname, Subdomain: pod.Spec.Subdomain,
			Containers: portsOnly(pod.Spec.Containers), InitContainers: portsOnly(pod.Spec.InitContainers),
		},
		Status: corev1.PodStatus{Phase: pod.Status.Phase},
	}
	stripped.Labels = pod.Labels
	stripped.CreationTimestamp = pod.CreationTimestamp
	stripped.DeletionTimestamp = pod.DeletionTimestamp
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady {
			stripped.Status.Conditions = []corev1.PodCondition{{Type: c.Type, Status: c.Status}}
		}
	}
	return stripped, nil
}

// portsOnly keeps what is needed to resolve a named targetPort. The restart policy identifies sidecars.
func portsOnly(containers []corev1.Container) []corev1.Container {
	var kept []corev1.Container
	for _, c := range containers {
		if len(c.Ports) > 0 {
			kept = append(kept, corev1.Container{Ports: c.Ports, RestartPolicy: c.RestartPolicy})
		}
	}
	return kept
}
