// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package convert

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/pager"

	"github.com/cilium/networkdriver/internal/manifest"
	"github.com/cilium/networkdriver/internal/multus"
)

// Cluster lists the input of a conversion in all namespaces. It sends no other requests.
type Cluster struct {
	objects  dynamic.Interface
	metadata metadata.Interface
}

// Connect returns a client. It does not modify config.
func Connect(config *rest.Config) (*Cluster, error) {
	config = rest.CopyConfig(config)
	config.QPS = -1 // Pages are requested one after another.
	objects, objectsErr := dynamic.NewForConfig(config)
	metadata, metadataErr := metadata.NewForConfig(config)
	return &Cluster{objects, metadata}, errors.Join(objectsErr, metadataErr)
}

// Objects returns the objects to convert, and one pod for each distinct networks annotation of a namespace.
func (c *Cluster) Objects(ctx context.Context) ([]manifest.Object, error) {
	var all []manifest.Object
	for _, query := range []struct{ group, version, resource, fields string }{
		{operatorGroup, "v1", "sriovnetworknodepolicies", ""},
		{operatorGroup, "v1", "sriovnetworks", ""},
		{multusGroup, "v1", "network-attachment-definitions", ""},
		{nvIPAMGroup, "v1alpha1", "ippools", ""},
		{"", "v1", "configmaps", "metadata.name=sriovdp-config"},
	} {
		resource := schema.GroupVersionResource{Group: query.group, Version: query.version, Resource: query.resource}
		objects, err := c.list(ctx, resource, query.fields)
		if err != nil {
			return nil, err
		}
		all = append(all, objects...)
	}
	if len(all) == 0 {
		return nil, errors.New("the cluster has no objects of Multus, the SR-IOV Network Operator or its device plugin")
	}
	pods, err := c.pods(ctx)
	return append(all, pods...), err
}

// IPPools returns the objects in which whereabouts records its addresses.
func (c *Cluster) IPPools(ctx context.Context) ([]manifest.Object, error) {
	pools := schema.GroupVersionResource{Group: whereaboutsGroup, Version: "v1alpha1", Resource: "ippools"}
	return c.list(ctx, pools, "")
}

// list returns no error if the cluster lacks the resource.
func (c *Cluster) list(ctx context.Context, r schema.GroupVersionResource, fields string) ([]manifest.Object, error) {
	var objects []manifest.Object
	err := pager.New(func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return c.objects.Resource(r).List(ctx, options)
	}).EachListItem(ctx, metav1.ListOptions{FieldSelector: fields}, func(object runtime.Object) error {
		objects = append(objects, manifest.Object{Content: object.(*unstructured.Unstructured).Object})
		return nil
	})
	if err != nil && !apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("list %s: %w", r.GroupResource(), err)
	}
	return objects, nil
}

func (c *Cluster) pods(ctx context.Context) ([]manifest.Object, error) {
	var pods []manifest.Object
	seen := map[[2]string]bool{}
	err := pager.New(func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		return c.metadata.Resource(schema.GroupVersionResource{Version: "v1", Resource: "pods"}).List(ctx, options)
	}).EachListItem(ctx, metav1.ListOptions{}, func(object runtime.Object) error {
		pod := object.(*metav1.PartialObjectMetadata)
		networks := pod.Annotations[multus.NetworksAnnotation]
		if key := [2]string{pod.Namespace, networks}; networks != "" && !seen[key] {
			seen[key] = true
			pods = append(pods, manifest.Object{Content: map[string]any{"kind": "Pod", "metadata": map[string]any{
				"namespace": pod.Namespace, "name": pod.Name,
				"annotations": map[string]any{multus.NetworksAnnotation: networks},
			}}})
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list pods: %w", err)
	}
	return pods, nil
}
