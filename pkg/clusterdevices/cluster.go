// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package clusterdevices reports the network devices of all nodes and the pods that use them, and diagnoses why a pod
// lacks its devices. It only reads from the API server and needs no access to nodes. kubectl ndev and the operator's
// device map display its results.
//
// It must not import the agent's packages, which build only on Linux.
package clusterdevices

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/pager"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/client"
	"github.com/cilium/networkdriver/pkg/version"
)

// pageSize is the number of objects per list request. A ResourceSlice with 64 devices is about 50 kB.
const pageSize = 100

// ViewerRole is the chart's ClusterRole that grants the permissions that this package needs.
const ViewerRole = "cilium-network-driver-viewer"

// Cluster reads from the API server.
type Cluster struct {
	kube       kubernetes.Interface
	custom     rest.Interface
	parameters runtime.ParameterCodec
}

// Connect returns a client that identifies itself as userAgent. It does not modify config.
func Connect(config *rest.Config, userAgent string) (*Cluster, error) {
	config = rest.CopyConfig(config)
	config.UserAgent = userAgent + "/" + version.Version
	// Disable client-side rate limiting: pages are requested sequentially, and the API server throttles if needed.
	config.QPS = -1
	custom, parameters, err := client.NewCustom(config)
	if err != nil {
		return nil, err
	}
	config.ContentType = runtime.ContentTypeProtobuf
	config.AcceptContentTypes = runtime.ContentTypeProtobuf + "," + runtime.ContentTypeJSON
	kube, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	return &Cluster{kube: kube, custom: custom, parameters: parameters}, nil
}

// each lists objects page by page and calls visit for each, with at most two pages in memory. visit must not retain the
// object.
func each[T any](ctx context.Context, what string, options metav1.ListOptions,
	list func(context.Context, metav1.ListOptions) (runtime.Object, error), visit func(*T),
) error {
	pages := pager.New(list)
	pages.PageSize, pages.PageBufferSize = pageSize, 1
	err := pages.EachListItem(ctx, options, func(object runtime.Object) error {
		item, ok := any(object).(*T)
		if !ok {
			return fmt.Errorf("unexpected object type %T", object)
		}
		visit(item)
		return nil
	})
	return explain("list "+what, err)
}

func (c *Cluster) customList(resource string, into func() runtime.Object) func(context.Context, metav1.ListOptions) (runtime.Object,
	error) {
	return func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		list := into()
		err := c.custom.Get().Resource(resource).VersionedParams(&options, c.parameters).Do(ctx).Into(list)
		return list, err
	}
}

// nodeConfigs visits the node's config, or all node configs if node is empty.
func (c *Cluster) nodeConfigs(ctx context.Context, node string, visit func(*v2alpha1.CiliumNetworkDriverNodeConfig)) error {
	var options metav1.ListOptions
	if node != "" {
		options.FieldSelector = fields.OneTermEqualSelector("metadata.name", node).String()
	}
	list := c.customList(v2alpha1.NodeConfigResource, func() runtime.Object { return &v2alpha1.CiliumNetworkDriverNodeConfigList{} })
	return each(ctx, "NodeConfigs", options, list, visit)
}

func (c *Cluster) networks(ctx context.Context, visit func(*v2alpha1.CiliumNetworkDriverNetwork)) error {
	list := c.customList(v2alpha1.NetworkResource, func() runtime.Object { return &v2alpha1.CiliumNetworkDriverNetworkList{} })
	return each(ctx, "Networks", metav1.ListOptions{}, list, visit)
}

// addresses visits the addresses of a node.
func (c *Cluster) addresses(ctx context.Context, node string, visit func(*v2alpha1.CiliumNetworkDriverAddress)) error {
	options := metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector("spec.node", node).String()}
	list := c.customList(v2alpha1.AddressResource, func() runtime.Object { return &v2alpha1.CiliumNetworkDriverAddressList{} })
	return each(ctx, "Addresses", options, list, visit)
}

// explain wraps an API error with the operation that failed and, if known, the fix.
func explain(attempt string, err error) error {
	switch {
	case err == nil:
		return nil
	case apierrors.IsForbidden(err), apierrors.IsUnauthorized(err):
		return fmt.Errorf("%s: %w; you need the ClusterRole %s", attempt, err, ViewerRole)
	case apierrors.IsResourceExpired(err):
		return fmt.Errorf("%s: the list expired before all pages were read; try again: %w", attempt, err)
	case isAbsent(err):
		return fmt.Errorf("%s: the cluster does not have this resource; check that the network driver is installed: %w",
			attempt, err)
	}
	return fmt.Errorf("%s: %w", attempt, err)
}

// isAbsent reports whether a list failed because the API server does not serve the resource.
func isAbsent(err error) bool { return apierrors.IsNotFound(err) || meta.IsNoMatchError(err) }
