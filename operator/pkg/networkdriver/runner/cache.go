// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package runner

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	clientscheme "k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/apiutil"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/claimcache"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
)

func newScheme(components []Component) (*runtime.Scheme, error) {
	builder := runtime.NewSchemeBuilder(clientscheme.AddToScheme, nodeconfigs.AddToScheme)
	for _, c := range components {
		if c.AddToScheme != nil {
			builder.Register(c.AddToScheme)
		}
	}
	builder.Register(addRemainingKinds)
	scheme := runtime.NewScheme()
	return scheme, builder.AddToScheme(scheme)
}

// addRemainingKinds adds the driver's kinds that have no Go type in the scheme yet.
func addRemainingKinds(scheme *runtime.Scheme) error {
	all := runtime.NewScheme()
	if err := v2alpha1.AddToScheme(all); err != nil {
		return err
	}
	metav1.AddToGroupVersion(scheme, v2alpha1.SchemeGroupVersion)
	for name, t := range all.KnownTypes(v2alpha1.SchemeGroupVersion) {
		if kind := v2alpha1.SchemeGroupVersion.WithKind(name); !scheme.Recognizes(kind) {
			scheme.AddKnownTypeWithName(kind, reflect.New(t).Interface().(runtime.Object))
		}
	}
	return nil
}

func cacheOptions(scheme *runtime.Scheme, components []Component) (cache.Options, error) {
	ofServices, err := labels.Parse(v2alpha1.LabelService)
	if err != nil {
		return cache.Options{}, err
	}
	options := cache.Options{
		DefaultTransform: cache.TransformStripManagedFields(),
		ByObject: map[client.Object]cache.ByObject{
			&nodeconfigs.NodeConfig{}: {Transform: nodeconfigs.Transform},
			// Package networks has an index of all addresses, which needs less memory.
			&v2alpha1.CiliumNetworkDriverAddress{}: {Label: ofServices},
		},
	}
	owners := map[schema.GroupVersionKind]string{}
	var claimParts claimcache.Parts
	for _, c := range components {
		claimParts |= c.Claims
		for object, settings := range c.Cache {
			kind, err := apiutil.GVKForObject(object, scheme)
			if err != nil {
				return options, err
			}
			if other, taken := owners[kind]; taken {
				return options, fmt.Errorf("components %s and %s both configure the cache of %s", other, c.Name, kind.Kind)
			}
			owners[kind] = c.Name
			options.ByObject[object] = settings
		}
	}
	if claimParts != 0 {
		options.ByObject[&resourceapi.ResourceClaim{}] = cache.ByObject{Transform: claimParts.Strip}
	}
	return options, nil
}

// Selecting returns a view of mgr that reads a selection of objects, such as the pods with a label. One cache cannot
// hold two selections of a kind, and watching all pods instead would be expensive.
func Selecting(mgr manager.Manager, options cache.Options) (manager.Manager, error) {
	options.Scheme = mgr.GetScheme()
	options.Mapper = mgr.GetRESTMapper()
	options.HTTPClient = mgr.GetHTTPClient()
	selected, err := cache.New(mgr.GetConfig(), options)
	if err != nil {
		return nil, err
	}
	c, err := client.New(mgr.GetConfig(), client.Options{
		Scheme: options.Scheme, Mapper: options.Mapper, HTTPClient: options.HTTPClient,
		Cache: &client.CacheOptions{Reader: selected},
	})
	if err != nil {
		return nil, err
	}
	// Only the leader fills the selection. Its controllers wait for that.
	return selection{mgr, selected, c}, mgr.Add(manager.RunnableFunc(panics.Guard(selected.Start)))
}

type selection struct {
	manager.Manager
	cache  cache.Cache
	client client.Client
}

func (s selection) GetCache() cache.Cache                { return s.cache }
func (s selection) GetFieldIndexer() client.FieldIndexer { return s.cache }
func (s selection) GetClient() client.Client             { return s.client }

// ErrNotServed is the error of [Served] for a resource that the API server does not have.
var ErrNotServed = errors.New("waiting for the CustomResourceDefinition")

// Served returns a function for [Component.Needs] that fails until the API server serves the custom resources.
func Served(restConfig *rest.Config, resources ...schema.GroupVersionResource) func(context.Context) error {
	return func(ctx context.Context) error {
		api, err := discovery.NewDiscoveryClientForConfig(restConfig)
		if err != nil {
			return err
		}
		for _, want := range resources {
			list := &metav1.APIResourceList{}
			err := api.RESTClient().Get().AbsPath("/apis", want.Group, want.Version).Do(ctx).Into(list)
			if err != nil && !apierrors.IsNotFound(err) {
				return fmt.Errorf("discover the resources of %s: %w", want.GroupVersion(), err)
			}
			if !slices.ContainsFunc(list.APIResources, func(r metav1.APIResource) bool { return r.Name == want.Resource }) {
				return fmt.Errorf("%w %s to be installed", ErrNotServed, want.GroupResource())
			}
		}
		return nil
	}
}
