// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package reach

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/pager"

	"github.com/cilium/networkdriver/internal/claimdevices"
	"github.com/cilium/networkdriver/internal/netpolicy"
)

// Cluster is the caller's view of a cluster.
type Cluster struct {
	API dynamic.Interface
	// Namespace is that of pods whose name has none.
	Namespace string
}

// end is a pod, or a host outside the cluster.
type end struct {
	outside netip.Addr

	pod     netpolicy.Pod
	devices []claimdevices.Device
	// The remaining fields describe the pod's namespace.
	namespace                    string
	labels                       labels.Set
	policies                     []*netpolicy.Policy
	labelsHidden, policiesHidden bool
}

func (c Cluster) read(ctx context.Context, text string) (*end, error) {
	if addr, err := netip.ParseAddr(text); err == nil {
		return &end{outside: addr.Unmap()}, nil
	}
	namespace, name, both := strings.Cut(text, "/")
	if !both {
		namespace, name = c.Namespace, text
	}
	e := &end{namespace: namespace}
	err := c.readPod(ctx, e, name)
	if err == nil {
		err = c.readNamespace(ctx, e)
	}
	if err != nil {
		return nil, fmt.Errorf("read pod %s/%s: %w", namespace, name, err)
	}
	return e, nil
}

func (c Cluster) readPod(ctx context.Context, e *end, name string) error {
	pods := c.API.Resource(corev1.SchemeGroupVersion.WithResource("pods")).Namespace(e.namespace)
	object, err := pods.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	var pod corev1.Pod
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &pod); err != nil {
		return err
	}
	e.pod = netpolicy.PodOf(&pod)
	claims := resourceapi.SchemeGroupVersion.WithResource("resourceclaims")
	return c.each(ctx, claims, e.namespace, func(object *unstructured.Unstructured) error {
		var claim resourceapi.ResourceClaim
		err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &claim)
		e.devices = append(e.devices, slices.DeleteFunc(claimdevices.Of(&claim), func(d claimdevices.Device) bool {
			return d.Pod != pod.UID || d.Network == ""
		})...)
		return err
	})
}

func (c Cluster) readNamespace(ctx context.Context, e *end) error {
	namespaces := c.API.Resource(corev1.SchemeGroupVersion.WithResource("namespaces"))
	switch object, err := namespaces.Get(ctx, e.namespace, metav1.GetOptions{}); {
	case apierrors.IsForbidden(err):
		e.labelsHidden = true
	case err != nil:
		return err
	default:
		e.labels = object.GetLabels()
	}
	err := c.each(ctx, netpolicy.Resource, e.namespace, func(object *unstructured.Unstructured) error {
		e.policies = append(e.policies, netpolicy.Parse(object))
		return nil
	})
	if e.policiesHidden = apierrors.IsForbidden(err); e.policiesHidden || apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

func (c Cluster) each(ctx context.Context, resource schema.GroupVersionResource, namespace string,
	visit func(*unstructured.Unstructured) error) error {
	return pager.New(func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return c.API.Resource(resource).Namespace(namespace).List(ctx, options)
	}).EachListItem(ctx, metav1.ListOptions{}, func(object runtime.Object) error {
		return visit(object.(*unstructured.Unstructured))
	})
}
