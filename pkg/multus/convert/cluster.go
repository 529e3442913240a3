// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/pager"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

// Cluster lists the input of a conversion in all namespaces. It sends no other requests.
type Cluster struct {
	// WithPodAddresses makes [Cluster.Objects] show the addresses of all running pods.
	WithPodAddresses bool

	objects dynamic.Interface
}

// Connect returns a client. It does not modify config.
func Connect(config *rest.Config) (*Cluster, error) {
	config = rest.CopyConfig(config)
	config.QPS = -1 // Pages are requested one after another.
	objects, err := dynamic.NewForConfig(config)
	return &Cluster{objects: objects}, err
}

// Objects returns the objects to convert, the nodes and their links, the quotas, and one pod of each workload.
func (c *Cluster) Objects(ctx context.Context) ([]manifest.Object, error) {
	var all []manifest.Object
	for _, query := range []struct{ group, version, resource string }{
		{operatorGroup, "v1", "sriovnetworknodepolicies"},
		{operatorGroup, "v1", "sriovnetworks"},
		{multusGroup, netpolicy.Resource.Version, netpolicy.Resource.Resource},
		{multusGroup, "v1", "network-attachment-definitions"},
		{nvIPAMGroup, "v1alpha1", "ippools"},
		{operatorGroup, "v1", "sriovibnetworks"},
		{operatorGroup, "v1", "ovsnetworks"},
		{nvidiaGroup, "v1alpha1", "nicclusterpolicies"},
		{nvidiaGroup, "v1alpha1", "macvlannetworks"},
		{nvidiaGroup, "v1alpha1", "hostdevicenetworks"},
		{nvidiaGroup, "v1alpha1", "ipoibnetworks"},
		{"", "v1", "configmaps"},
		{nvidiaGroup, "v1alpha1", "nicnodepolicies"},
	} {
		resource := schema.GroupVersionResource{Group: query.group, Version: query.version, Resource: query.resource}
		objects, err := c.list(ctx, resource, isInput)
		if err != nil {
			return nil, err
		}
		all = append(all, objects...)
	}
	if len(all) == 0 {
		return nil, errors.New("the cluster has no objects of Multus, the SR-IOV Network Operator or its device plugin")
	}
	core := corev1.SchemeGroupVersion
	pods, podsErr := c.list(ctx, core.WithResource("pods"), c.podFilter())
	nodes, nodesErr := c.list(ctx, core.WithResource("nodes"), isInput)
	quotas, quotasErr := c.list(ctx, core.WithResource("resourcequotas"), isInput)
	for _, resource := range []schema.GroupVersionResource{
		v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.NodeConfigResource),
		{Group: "nmstate.io", Version: "v1beta1", Resource: "nodenetworkstates"},
		{Group: operatorGroup, Version: "v1", Resource: "sriovnetworkpoolconfigs"},
	} {
		states, err := c.list(ctx, resource, isInput)
		all = append(all, states...)
		if err != nil && !apierrors.IsForbidden(err) { // The report then names the risk.
			return nil, err
		}
	}
	return slices.Concat(all, pods, nodes, quotas), errors.Join(podsErr, nodesErr, quotasErr)
}

// isInput omits the ConfigMaps that configure neither a device plugin nor the isolation of Multus, and those that
// repeat a policy of NVIDIA's operator.
func isInput(o *unstructured.Unstructured) bool {
	isPolicy := func(owner metav1.OwnerReference) bool {
		return owner.Kind == "NicClusterPolicy" || owner.Kind == "NicNodePolicy"
	}
	_, isolates := isolationOf(manifest.Object{Content: o.Object})
	if o.GetKind() != "ConfigMap" || isolates {
		return true
	}
	return len(devicePluginKeys(o.Object["data"])) > 0 && !slices.ContainsFunc(o.GetOwnerReferences(), isPolicy)
}

// IPPools returns the objects in which whereabouts records its addresses.
func (c *Cluster) IPPools(ctx context.Context) ([]manifest.Object, error) {
	pools := schema.GroupVersionResource{Group: whereaboutsGroup, Version: "v1alpha1", Resource: "ippools"}
	return c.list(ctx, pools, isInput)
}

// list returns no error if the cluster lacks the resource.
func (c *Cluster) list(ctx context.Context, r schema.GroupVersionResource, keep func(*unstructured.Unstructured) bool,
) ([]manifest.Object, error) {
	var objects []manifest.Object
	pages := pager.New(func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return c.objects.Resource(r).List(ctx, options)
	})
	pages.PageSize = 200
	pages.PageBufferSize = 0 // Most pods and ConfigMaps are discarded.
	err := pages.EachListItem(ctx, metav1.ListOptions{}, func(object runtime.Object) error {
		if o := object.(*unstructured.Unstructured); keep(o) {
			if o.GetKind() == "Node" {
				unstructured.RemoveNestedField(o.Object, "status", "images")
			} else if !showsLinks(o.GetKind()) {
				delete(o.Object, "status")
			}
			o.SetManagedFields(nil)
			objects = append(objects, manifest.Object{Content: o.Object})
		}
		return nil
	})
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("list %s: %w", r.GroupResource(), err)
	}
	return objects, nil
}

// podFilter keeps one pod of each workload. Of the others, it keeps at most their addresses.
func (c *Cluster) podFilter() func(*unstructured.Unstructured) bool {
	seen := distinctPods{}
	return func(o *unstructured.Unstructured) bool {
		if !c.WithPodAddresses {
			unstructured.RemoveNestedField(o.Object, "metadata", "annotations", multus.NetworkStatusAnnotation)
		}
		phase := corev1.PodPhase(textsAt(o.Object, "status")["phase"])
		if phase == corev1.PodSucceeded || phase == corev1.PodFailed {
			return false
		}
		if seen.keep(o) {
			return true
		}
		hasAddresses := len(addressesOfPod(manifest.Object{Content: o.Object})) > 0
		delete(o.Object, "spec")
		status := o.GetAnnotations()[multus.NetworkStatusAnnotation]
		o.SetAnnotations(map[string]string{multus.NetworkStatusAnnotation: status})
		return hasAddresses
	}
}

// distinctPods remembers the pods that were kept.
type distinctPods map[string]bool

// keep accepts a pod that has a network or an extended resource or is Multus, unless an equal pod of its owner
// came first.
func (seen distinctPods) keep(o *unstructured.Unstructured) bool {
	pods := findPods(o.Object)
	_, isolates := isolationOf(manifest.Object{Content: o.Object})
	if len(pods) == 0 || (len(pods[0].pod.Annotations)+len(pods[0].limits) == 0 && !isolates) {
		return false
	}
	owner := o.GetUID()
	if controller := metav1.GetControllerOf(o); controller != nil {
		owner = controller.UID
	}
	w := pods[0]
	key := fmt.Sprint(owner, w.pod.Annotations, w.limits, w.hasNetAdmin, w.pod.Spec.SecurityContext.Sysctls)
	isNew := !seen[key]
	seen[key] = true
	return isNew
}
