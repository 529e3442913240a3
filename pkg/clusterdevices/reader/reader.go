// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package reader lists the objects that kubectl ndev displays. It passes them to a function page by page, so that a
// large cluster needs little memory. An object that the function retains keeps its page in memory.
package reader

import (
	"context"
	"errors"
	"fmt"
	"sync"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/pager"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/configs/managedby"
	"github.com/cilium/networkdriver/pkg/problem/advice"
	"github.com/cilium/networkdriver/pkg/version"
)

// pageSize is the number of objects per list request. A ResourceSlice with 64 devices is about 50 kB.
const pageSize = 100

// ViewerRole is the chart's ClusterRole for the users of kubectl ndev.
const ViewerRole = "cilium-network-driver-viewer"

// Reader reads from the API server. In its methods, an empty name, namespace, node or driver means all.
type Reader struct {
	Kube       kubernetes.Interface
	custom     rest.Interface
	parameters runtime.ParameterCodec
	metadata   metadata.Interface
	untyped    dynamic.Interface
}

// Connect returns a reader that identifies itself as userAgent. It does not modify config.
func Connect(config *rest.Config, userAgent string) (*Reader, error) {
	config = rest.CopyConfig(config)
	config.UserAgent = userAgent + "/" + version.Version
	// Disable client-side rate limiting: pages are requested sequentially, and the API server throttles if needed.
	config.QPS = -1
	custom, parameters, err := client.NewCustom(config)
	if err != nil {
		return nil, err
	}
	partial, err := metadata.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	untyped, err := dynamic.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	config.ContentType = runtime.ContentTypeProtobuf
	config.AcceptContentTypes = runtime.ContentTypeProtobuf + "," + runtime.ContentTypeJSON
	kube, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, err
	}
	return &Reader{Kube: kube, custom: custom, parameters: parameters, metadata: partial, untyped: untyped}, nil
}

// each visits the objects that have the fields which are not empty in where. It has at most two pages in memory.
func each[L runtime.Object, T any](ctx context.Context, what string, where fields.Set,
	list func(context.Context, metav1.ListOptions) (L, error), visit func(*T),
) error {
	for field, value := range where {
		if value == "" {
			delete(where, field)
		}
	}
	pages := pager.New(func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return list(ctx, o) })
	pages.PageSize = pageSize
	pages.PageBufferSize = 1
	options := metav1.ListOptions{FieldSelector: where.AsSelector().String()}
	err := pages.EachListItem(ctx, options, func(object runtime.Object) error {
		item, ok := any(object).(*T)
		if !ok {
			return fmt.Errorf("unexpected object type %T", object)
		}
		advice.Confine(item)
		visit(item)
		return nil
	})
	return Explain("list "+what, err)
}

func (r *Reader) customList(resource string, empty runtime.Object) pager.ListPageFunc {
	return func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
		list := empty.DeepCopyObject()
		return list, r.custom.Get().Resource(resource).VersionedParams(&options, r.parameters).Do(ctx).Into(list)
	}
}

func named(name string) fields.Set { return fields.Set{metav1.ObjectNameField: name} }

// NodeConfigs visits the config of a node. A generated config has the [managedby.Tool] of its ClusterConfig.
func (r *Reader) NodeConfigs(ctx context.Context, node string, visit func(*v2alpha1.CiliumNetworkDriverNodeConfig),
) error {
	list := r.customList(v2alpha1.NodeConfigResource, &v2alpha1.CiliumNetworkDriverNodeConfigList{})
	sources := sync.OnceValue(func() map[string]metav1.Object {
		all := map[string]metav1.Object{}
		// Only the wording of advice depends on them, and a tenant may be unable to read them.
		_ = r.ClusterConfigs(ctx, func(c *v2alpha1.CiliumNetworkDriverClusterConfig) { all[c.Name] = c })
		return all
	})
	return each(ctx, "NodeConfigs", named(node), list, func(c *v2alpha1.CiliumNetworkDriverNodeConfig) {
		if name := c.Annotations[v2alpha1.AnnotationClusterConfig]; name != "" && sources()[name] != nil {
			managedby.NoteSource(&c.ObjectMeta, sources()[name])
		}
		visit(c)
	})
}

// ClusterConfigs visits the ClusterConfigs.
func (r *Reader) ClusterConfigs(ctx context.Context, visit func(*v2alpha1.CiliumNetworkDriverClusterConfig)) error {
	list := r.customList(v2alpha1.ClusterConfigResource, &v2alpha1.CiliumNetworkDriverClusterConfigList{})
	return each(ctx, "ClusterConfigs", nil, list, visit)
}

// Networks visits the networks.
func (r *Reader) Networks(ctx context.Context, visit func(*v2alpha1.CiliumNetworkDriverNetwork)) error {
	list := r.customList(v2alpha1.NetworkResource, &v2alpha1.CiliumNetworkDriverNetworkList{})
	return each(ctx, "Networks", nil, list, visit)
}

// Network returns nil if the network does not exist. It lists, because [ViewerRole] may not permit more.
func (r *Reader) Network(ctx context.Context, name string) (found *v2alpha1.CiliumNetworkDriverNetwork, _ error) {
	list := r.customList(v2alpha1.NetworkResource, &v2alpha1.CiliumNetworkDriverNetworkList{})
	err := each(ctx, "Networks", named(name), list, func(n *v2alpha1.CiliumNetworkDriverNetwork) { found = n })
	return found, err
}

// AddressesOf visits the addresses of a network.
func (r *Reader) AddressesOf(ctx context.Context, network string, visit func(*v2alpha1.CiliumNetworkDriverAddress),
) error {
	list := r.customList(v2alpha1.AddressResource, &v2alpha1.CiliumNetworkDriverAddressList{})
	return each(ctx, "Addresses", nil, func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
		o.LabelSelector = v2alpha1.LabelNetwork + "=" + network
		return list(ctx, o)
	}, visit)
}

// ServiceAddresses visits the addresses of Services.
func (r *Reader) ServiceAddresses(ctx context.Context, visit func(*v2alpha1.CiliumNetworkDriverAddress)) error {
	list := r.customList(v2alpha1.AddressResource, &v2alpha1.CiliumNetworkDriverAddressList{})
	return each(ctx, "Addresses", nil, func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
		o.LabelSelector = v2alpha1.LabelService
		return list(ctx, o)
	}, visit)
}

// Addresses visits the addresses of a node.
func (r *Reader) Addresses(ctx context.Context, node string, visit func(*v2alpha1.CiliumNetworkDriverAddress)) error {
	list := r.customList(v2alpha1.AddressResource, &v2alpha1.CiliumNetworkDriverAddressList{})
	return each(ctx, "Addresses", fields.Set{"spec.node": node}, list, visit)
}

// Slices visits a driver's ResourceSlices on a node.
func (r *Reader) Slices(ctx context.Context, driver, node string, visit func(*resourceapi.ResourceSlice)) error {
	where := fields.Set{resourceapi.ResourceSliceSelectorDriver: driver, resourceapi.ResourceSliceSelectorNodeName: node}
	return each(ctx, "ResourceSlices", where, r.Kube.ResourceV1().ResourceSlices().List, visit)
}

// Namespaces visits the namespaces.
func (r *Reader) Namespaces(ctx context.Context, visit func(*corev1.Namespace)) error {
	return each(ctx, "Namespaces", nil, r.Kube.CoreV1().Namespaces().List, visit)
}

// Claims visits the claims of a namespace.
func (r *Reader) Claims(ctx context.Context, namespace string, visit func(*resourceapi.ResourceClaim)) error {
	return each(ctx, "ResourceClaims", nil, r.Kube.ResourceV1().ResourceClaims(namespace).List, visit)
}

// Templates visits the claim templates of a namespace.
func (r *Reader) Templates(ctx context.Context, namespace string, visit func(*resourceapi.ResourceClaimTemplate),
) error {
	return each(ctx, "ResourceClaimTemplates", nil, r.Kube.ResourceV1().ResourceClaimTemplates(namespace).List, visit)
}

// Classes returns the DeviceClasses, sorted by name.
func (r *Reader) Classes(ctx context.Context) (classes []*resourceapi.DeviceClass, err error) {
	err = each(ctx, "DeviceClasses", nil, r.Kube.ResourceV1().DeviceClasses().List,
		func(class *resourceapi.DeviceClass) { classes = append(classes, class) })
	return classes, err
}

// TaintRules returns the DeviceTaintRules, or none if Kubernetes does not serve them.
func (r *Reader) TaintRules(ctx context.Context) (rules []resourceapi.DeviceTaintRule, err error) {
	err = each(ctx, "DeviceTaintRules", nil, r.Kube.ResourceV1().DeviceTaintRules().List,
		func(rule *resourceapi.DeviceTaintRule) { rules = append(rules, *rule) })
	// Before Kubernetes 1.37, the rules have the same fields under an older version.
	for _, version := range []string{"v1beta2", "v1alpha3"} {
		if isAbsent(err) {
			rules, err = r.taintRulesIn(ctx, version)
		}
	}
	if isAbsent(err) {
		return nil, nil
	}
	return rules, err
}

func (r *Reader) taintRulesIn(ctx context.Context, version string) (rules []resourceapi.DeviceTaintRule, _ error) {
	resource := schema.GroupVersionResource{Group: resourceapi.GroupName, Version: version, Resource: "devicetaintrules"}
	var errs []error
	err := each(ctx, "DeviceTaintRules", nil, r.untyped.Resource(resource).List, func(object *unstructured.Unstructured) {
		var rule resourceapi.DeviceTaintRule
		errs = append(errs, runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &rule))
		advice.Confine(&rule)
		rules = append(rules, rule)
	})
	if err != nil {
		return nil, err
	}
	return rules, errors.Join(errs...)
}

// Nodes visits the Node with that name.
func (r *Reader) Nodes(ctx context.Context, name string, visit func(*corev1.Node)) error {
	return each(ctx, "Nodes", named(name), r.Kube.CoreV1().Nodes().List, visit)
}

// NodeLabels visits the labels of the Node with that name, without its large status.
func (r *Reader) NodeLabels(ctx context.Context, name string, visit func(name string, _ labels.Set)) error {
	return r.labels(ctx, "Nodes", corev1.SchemeGroupVersion.WithResource("nodes"), name, visit)
}

// CiliumNodeLabels visits the labels by which the operator selects nodes.
func (r *Reader) CiliumNodeLabels(ctx context.Context, visit func(name string, _ labels.Set)) error {
	return r.labels(ctx, "CiliumNodes", v2alpha1.CiliumNodeGroupVersion.WithResource("ciliumnodes"), "", visit)
}

func (r *Reader) labels(ctx context.Context, what string, resource schema.GroupVersionResource, name string,
	visit func(string, labels.Set),
) error {
	return each(ctx, what, named(name), r.metadata.Resource(resource).List,
		func(o *metav1.PartialObjectMetadata) { visit(o.Name, labels.Merge(o.Labels, nil)) })
}

// LoadBalancers visits the Services of that type. [ViewerRole] does not permit that.
func (r *Reader) LoadBalancers(ctx context.Context, visit func(*corev1.Service)) error {
	where := fields.Set{"spec.type": string(corev1.ServiceTypeLoadBalancer)}
	return each(ctx, "Services", where, r.Kube.CoreV1().Services("").List, visit)
}

// Pods visits the pods of a namespace.
func (r *Reader) Pods(ctx context.Context, namespace string, visit func(*corev1.Pod)) error {
	return each(ctx, "Pods", nil, r.Kube.CoreV1().Pods(namespace).List, visit)
}

// Events visits the events of an object. It selects them by UID, because an earlier object may have had the same name.
func (r *Reader) Events(ctx context.Context, namespace string, uid kubetypes.UID, visit func(*corev1.Event)) error {
	where := fields.Set{"involvedObject.uid": string(uid)}
	return each(ctx, "Events", where, r.Kube.CoreV1().Events(namespace).List, visit)
}

// Explain wraps an API error with the operation that failed and, if known, the fix.
func Explain(attempt string, err error) error {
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
