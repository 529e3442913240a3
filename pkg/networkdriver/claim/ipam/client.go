// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"fmt"
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/flowcontrol"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
)

// getQPS and getBurst limit the reads of addresses by name. A search in a network that is 90% full takes ten reads, so
// these reads must not use up the rate limit of the other claims' requests.
const getQPS, getBurst = 200, 400

// Client reads networks, and reads and writes addresses.
type Client struct {
	core   coreclient.CoreV1Interface
	custom rest.Interface
	params runtime.ParameterCodec
	gets   flowcontrol.RateLimiter
	// names reads only the metadata of addresses.
	names metadata.ResourceInterface
}

var (
	_ Reader  = (*Client)(nil)
	_ Objects = (*Client)(nil)
)

// NewClient returns a client for the API server in config. Except for Get, it shares the rate limiter of core.
func NewClient(config *rest.Config, core coreclient.CoreV1Interface) (*Client, error) {
	config = rest.CopyConfig(config)
	config.RateLimiter = core.RESTClient().GetRateLimiter()
	custom, params, err := client.NewCustom(config)
	if err != nil {
		return nil, fmt.Errorf("create the client for networks and addresses: %w", err)
	}
	partial, err := metadata.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("create the client for the names of addresses: %w", err)
	}
	return &Client{
		core: core, custom: custom, params: params, gets: client.NewFairLimiter(getQPS, getBurst),
		names: partial.Resource(v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.AddressResource)),
	}, nil
}

// ListNetworks implements [Reader].
func (c *Client) ListNetworks(ctx context.Context) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	list := &v2alpha1.CiliumNetworkDriverNetworkList{}
	err := c.custom.Get().Resource(v2alpha1.NetworkResource).Do(ctx).Into(list)
	return list.Items, err
}

// ListNetwork returns the network with the name, or an empty list. The API server looks the name up without a scan, and
// the agent needs no other permission than for [Client.ListNetworks].
func (c *Client) ListNetwork(ctx context.Context, name string) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	list := &v2alpha1.CiliumNetworkDriverNetworkList{}
	options := metav1.SingleObject(metav1.ObjectMeta{Name: name})
	err := c.custom.Get().Resource(v2alpha1.NetworkResource).VersionedParams(&options, c.params).Do(ctx).Into(list)
	return list.Items, err
}

// GetPrefixSet implements [PrefixSets].
func (c *Client) GetPrefixSet(ctx context.Context, name string) (*v2alpha1.CiliumNetworkDriverPrefixSet, error) {
	set := &v2alpha1.CiliumNetworkDriverPrefixSet{}
	return set, c.custom.Get().Resource(v2alpha1.PrefixSetResource).Name(name).Do(ctx).Into(set)
}

// SavePrefixSet implements [PrefixSets].
func (c *Client) SavePrefixSet(ctx context.Context, set *v2alpha1.CiliumNetworkDriverPrefixSet) error {
	request := c.custom.Post()
	if set.ResourceVersion != "" {
		request = c.custom.Put().Name(set.Name)
	}
	return request.Resource(v2alpha1.PrefixSetResource).Body(set).Do(ctx).Error()
}

// NamespaceLabels implements [Reader].
func (c *Client) NamespaceLabels(ctx context.Context, namespace string) (labels.Set, error) {
	found, err := c.core.Namespaces().Get(ctx, namespace, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	return found.Labels, nil
}

// Create implements [Objects]. It sets the UID and the resource version of address.
func (c *Client) Create(ctx context.Context, address *v2alpha1.CiliumNetworkDriverAddress) error {
	created := &v2alpha1.CiliumNetworkDriverAddress{}
	err := c.custom.Post().Resource(v2alpha1.AddressResource).Body(address).Do(ctx).Into(created)
	if err == nil {
		address.UID = created.UID
		address.ResourceVersion = created.ResourceVersion
	}
	return err
}

// Get implements [Objects].
func (c *Client) Get(ctx context.Context, name string) (*v2alpha1.CiliumNetworkDriverAddress, error) {
	address := &v2alpha1.CiliumNetworkDriverAddress{}
	return address, c.custom.Get().Throttle(c.gets).Resource(v2alpha1.AddressResource).Name(name).Do(ctx).Into(address)
}

// GetCached implements [Objects].
func (c *Client) GetCached(ctx context.Context, name string) (*v2alpha1.CiliumNetworkDriverAddress, error) {
	address := &v2alpha1.CiliumNetworkDriverAddress{}
	return address, c.custom.Get().Throttle(c.gets).Resource(v2alpha1.AddressResource).Name(name).
		VersionedParams(&metav1.GetOptions{ResourceVersion: "0"}, c.params).Do(ctx).Into(address)
}

// InBlock implements [Objects]. With resource version "0" the API server answers from its cache immediately. Otherwise
// it asks etcd for the current version and waits for its cache to catch up. If that takes seconds, the API server reads
// all addresses from etcd.
func (c *Client) InBlock(ctx context.Context, network, block string, fresh bool) ([]v2alpha1.CiliumNetworkDriverAddress, error) {
	selector := labels.Set{v2alpha1.LabelBlock: block}
	if network != "" {
		selector[v2alpha1.LabelNetwork] = network
	}
	options := metav1.ListOptions{LabelSelector: selector.String()}
	if !fresh {
		options.ResourceVersion = "0"
	}
	return c.list(ctx, options)
}

// NamesInBlock implements [Objects].
func (c *Client) NamesInBlock(ctx context.Context, network, block string) (sets.Set[string], error) {
	selector := labels.Set{v2alpha1.LabelNetwork: network, v2alpha1.LabelBlock: block}
	list, err := c.names.List(ctx, metav1.ListOptions{LabelSelector: selector.String(), ResourceVersion: "0"})
	if err != nil {
		return nil, err
	}
	names := sets.New[string]()
	for i := range list.Items {
		names.Insert(list.Items[i].Name)
	}
	return names, nil
}

// Reserved implements [Objects].
func (c *Client) Reserved(ctx context.Context, network, reservation string) ([]v2alpha1.CiliumNetworkDriverAddress, error) {
	selector := labels.Set{v2alpha1.LabelNetwork: network, v2alpha1.LabelReservation: reservation}.String()
	return c.list(ctx, metav1.ListOptions{LabelSelector: selector})
}

// OfGuest implements [Objects].
func (c *Client) OfGuest(ctx context.Context, network, instance string) ([]v2alpha1.CiliumNetworkDriverAddress, error) {
	selector := labels.Set{v2alpha1.LabelNetwork: network, kubevirt.InstanceLabel: instance}.String()
	return c.list(ctx, metav1.ListOptions{LabelSelector: selector})
}

// OfNode implements [Objects]. When a migration ends, its target moves from spec.secondUser to spec.node. The lists are
// read in that order, so that an address that changes between them is not missed.
func (c *Client) OfNode(ctx context.Context, node string) ([]v2alpha1.CiliumNetworkDriverAddress, error) {
	byName := map[string]v2alpha1.CiliumNetworkDriverAddress{}
	for _, field := range []string{"spec.secondUser.node", "spec.node"} {
		list, err := c.list(ctx, metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector(field, node).String()})
		if err != nil && !apierrors.IsNotFound(err) { // Without the CRD there are no addresses.
			return nil, err
		}
		for _, address := range list {
			byName[address.Name] = address
		}
	}
	return slices.Collect(maps.Values(byName)), nil
}

func (c *Client) list(ctx context.Context, options metav1.ListOptions) ([]v2alpha1.CiliumNetworkDriverAddress, error) {
	list := &v2alpha1.CiliumNetworkDriverAddressList{}
	err := c.custom.Get().Resource(v2alpha1.AddressResource).VersionedParams(&options, c.params).Do(ctx).Into(list)
	return list.Items, err
}

// Update implements [Objects].
func (c *Client) Update(ctx context.Context, address *v2alpha1.CiliumNetworkDriverAddress) error {
	return c.custom.Put().Resource(v2alpha1.AddressResource).Name(address.Name).Body(address).Do(ctx).Error()
}

// Delete implements [Objects].
func (c *Client) Delete(ctx context.Context, address *v2alpha1.CiliumNetworkDriverAddress) error {
	options := &metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &address.UID, ResourceVersion: &address.ResourceVersion}}
	err := c.custom.Delete().Resource(v2alpha1.AddressResource).Name(address.Name).Body(options).Do(ctx).Error()
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
