// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package addresses

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	toolscache "k8s.io/client-go/tools/cache"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
	"github.com/cilium/networkdriver/pkg/problem"
)

// oneOfEachFamily is how many addresses a Service can request.
const oneOfEachFamily = 2

// errCacheLags means that an object of the Service exists, and that the cache does not have it yet.
var errCacheLags = errors.New("the cache lacks an address of the Service")

// refusalError is a reason that the Service's owner or an administrator can remove.
type refusalError struct{ error }

// request is a set of addresses that a Service may have. The zero value has none.
type request struct {
	network   string
	addresses []netip.Addr
	gateway   string
}

func (r request) texts() (texts []string) {
	for _, addr := range r.addresses {
		texts = append(texts, addr.String())
	}
	return texts
}

// names returns those of the objects.
func (r request) names() (names []string) {
	for _, addr := range r.addresses {
		names = append(names, v2alpha1.AddressName(r.network, addr))
	}
	return names
}

// first names the object that has the status, or is empty.
func (r request) first() string {
	if len(r.addresses) == 0 {
		return ""
	}
	return r.names()[0]
}

func (r request) describe(selector labels.Selector) serviceaddress.Service {
	return serviceaddress.Service{Addresses: r.texts(), Gateway: r.gateway, Selector: selector.String()}
}

// inUse returns what a Service keeps despite a refusal. Like a static IP, it stays while the pods are on its network.
func inUse(objects []address, selector labels.Selector, pods []Pod) (kept request) {
	for _, o := range objects {
		isOnNetwork := func(p Pod) bool { return selector.Matches(labels.Set(p.Labels)) && p.isOn(o.Spec.Network) }
		if len(o.Status.Addresses) == 0 || !slices.ContainsFunc(pods, isOnNetwork) {
			continue
		}
		kept = request{network: o.Spec.Network, gateway: o.Status.Gateway}
		for _, text := range o.Status.Addresses {
			addr, _ := netip.ParseAddr(text) // The operator has written it.
			if hasObject(objects, o.Spec.Network, addr) {
				kept.addresses = append(kept.addresses, addr)
			}
		}
	}
	return kept
}

func hasObject(objects []address, network string, addr netip.Addr) bool {
	return slices.ContainsFunc(objects, func(o address) bool { return o.Name == v2alpha1.AddressName(network, addr) })
}

// allocate returns the Service's request once the cache has all of its objects.
func (c *Controller) allocate(ctx context.Context, name toolscache.ObjectName, service Service, objects []address,
) (request, error) {
	requested, err := serviceaddress.Parse(service.Requested)
	if err != nil {
		return request{}, refusalError{fmt.Errorf("its value %w", err)}
	}
	if len(requested) == 0 {
		return request{}, nil
	}
	network, err := c.admittingNetwork(ctx, service.Network, name.Namespace)
	if err != nil {
		return request{}, err
	}
	r := request{network: network.Name}
	var missing []netip.Addr
	for _, a := range requested {
		subnet, err := serviceaddress.SubnetFor(&network.Spec, a)
		if err != nil {
			return request{}, refusalError{fmt.Errorf("network %s: %w", network.Name, err)}
		}
		if r.addresses == nil {
			r.gateway = subnet.Gateway
		}
		r.addresses = append(r.addresses, a.Addr)
		if !hasObject(objects, network.Name, a.Addr) {
			missing = append(missing, a.Addr)
		}
	}
	if len(missing) > 0 {
		return request{}, c.create(ctx, name, network, missing, len(requested))
	}
	return r, nil
}

// admittingNetwork returns the network if the namespace may use it.
func (c *Controller) admittingNetwork(ctx context.Context, name, namespace string,
) (*v2alpha1.CiliumNetworkDriverNetwork, error) {
	network := &v2alpha1.CiliumNetworkDriverNetwork{}
	err := c.client.Get(ctx, client.ObjectKey{Name: name}, network)
	if apierrors.IsNotFound(err) {
		return nil, refusalError{problem.Errorf("network %s does not exist", name).Fix("correct its name, or create it")}
	}
	if err != nil {
		return nil, err
	}
	tenant := &metav1.PartialObjectMetadata{}
	tenant.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("Namespace"))
	if err := c.client.Get(ctx, client.ObjectKey{Name: namespace}, tenant); err != nil {
		return nil, fmt.Errorf("read namespace %s: %v", namespace, err) // No watch of this package reports it.
	}
	if !netpolicy.Selects(network, tenant.Labels) {
		return nil, refusalError{problem.Errorf("network %s does not admit namespace %s", name, namespace).
			Fix("ask an administrator to add the namespace to the network's namespaceSelector")}
	}
	if network.Validate() != nil {
		return nil, refusalError{problem.Errorf("network %s is not valid", name).
			Fix("ask an administrator to check its condition Ready")}
	}
	return network, nil
}

// create creates the missing objects of a Service that requests total addresses. It creates none unless all are free,
// and returns errCacheLags after a success.
func (c *Controller) create(ctx context.Context, name toolscache.ObjectName,
	network *v2alpha1.CiliumNetworkDriverNetwork, missing []netip.Addr, total int,
) error {
	if err := checkNewAddresses(network); err != nil {
		return refusalError{err}
	}
	// The cache and the reads by name come first, because a list makes the API server scan all addresses.
	if err := checkLimit(ctx, c.client, name, network.Name, total); err != nil {
		return err
	}
	for _, addr := range missing {
		if err := c.checkFree(ctx, name, v2alpha1.AddressName(network.Name, addr)); err != nil {
			return err
		}
	}
	c.creating.Lock()
	defer c.creating.Unlock()
	if err := checkLimit(ctx, c.live, name, network.Name, total); err != nil {
		return err
	}
	for _, addr := range missing {
		if err := c.client.Create(ctx, newObject(name, network, addr)); err != nil {
			return fmt.Errorf("allocate address %s of network %s: %w", addr, network.Name, err)
		}
	}
	return errCacheLags
}

// checkNewAddresses refuses a network that gives no pod an address. The cause can name another tenant's network.
func checkNewAddresses(network *v2alpha1.CiliumNetworkDriverNetwork) error {
	conditions := network.Status.Conditions
	ready := meta.FindStatusCondition(conditions, v2alpha1.ConditionReady)
	if meta.IsStatusConditionTrue(conditions, v2alpha1.ConditionNetworkConflicting) ||
		(ready != nil && ready.Reason == v2alpha1.ReasonSubnetOverlaps) {
		return problem.Errorf("the addresses of network %s overlap those of another network or of the cluster", network.Name).
			Fix("ask an administrator to check the network's conditions")
	}
	return nil
}

// checkLimit does not count one former set of the Service's own addresses, so that it can be replaced at the limit.
func checkLimit(ctx context.Context, reader client.Reader, name toolscache.ObjectName, network string, wanted int) error {
	list := &v2alpha1.CiliumNetworkDriverAddressList{}
	err := reader.List(ctx, list, client.MatchingLabels{v2alpha1.LabelNetwork: network},
		client.HasLabels{v2alpha1.LabelService}, client.UnsafeDisableDeepCopy)
	if err != nil {
		return fmt.Errorf("count the addresses of Services in network %s: %w", network, err)
	}
	own := 0
	for i := range list.Items {
		if o := &list.Items[i]; serviceOf(o) == name {
			own++
		} else if o.Spec.Namespace == name.Namespace {
			wanted++
		}
	}
	if own > oneOfEachFamily {
		return refusalError{problem.Errorf("the Service's former addresses are not free yet").
			Fix("wait, or ask an administrator to run kubectl ndev status")}
	}
	if wanted > claimconfig.MaxServiceAddresses {
		return refusalError{problem.Errorf("the Services of a namespace can have at most %d addresses in network %s",
			claimconfig.MaxServiceAddresses, network).Fix("remove the annotation from another Service")}
	}
	return nil
}

// checkFree names the address's owner only within the Service's own namespace.
func (c *Controller) checkFree(ctx context.Context, name toolscache.ObjectName, object string) error {
	present := &address{}
	if err := c.live.Get(ctx, client.ObjectKey{Name: object}, present); err != nil {
		return client.IgnoreNotFound(err)
	}
	if serviceOf(present) == name {
		return errCacheLags
	}
	owner := "another namespace"
	if present.Spec.Namespace == name.Namespace {
		owner = present.Spec.DescribeOwner()
	}
	return refusalError{problem.Errorf("address %s is taken by %s", present.Spec.Address, owner).
		Fix("choose another address, or wait until that one is released")}
}

func newObject(name toolscache.ObjectName, network *v2alpha1.CiliumNetworkDriverNetwork, addr netip.Addr) *address {
	return &address{
		ObjectMeta: metav1.ObjectMeta{
			Name: v2alpha1.AddressName(network.Name, addr),
			Labels: map[string]string{
				v2alpha1.LabelNetwork: network.Name, v2alpha1.LabelBlock: v2alpha1.AddressBlock(addr),
				v2alpha1.LabelService: name.Name,
			},
		},
		Spec: v2alpha1.CiliumNetworkDriverAddressSpec{
			Network: network.Name, Address: addr.String(), Vlan: network.Spec.Vlan, State: v2alpha1.AddressInUse,
			Namespace: name.Namespace, Service: name.Name,
		},
	}
}
