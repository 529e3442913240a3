// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policies

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
)

// cluster is the input of one pass.
type cluster struct {
	// policies and labels are keyed by namespace.
	policies map[string][]*netpolicy.Policy
	labels   map[string]labels.Set
	objects  map[*netpolicy.Policy]*unstructured.Unstructured
	networks map[string]*v2alpha1.CiliumNetworkDriverNetwork
	// members are keyed by namespace.
	members map[string][]member
	stored  map[string]*v2alpha1.CiliumNetworkDriverPeerSet
	// services has the addresses of Services. The cache holds no others.
	services []v2alpha1.CiliumNetworkDriverAddress
}

// admits reports whether the network selects the namespace, or still has one of its pods.
func (in *cluster) admits(network, namespace string) bool {
	return netpolicy.Selects(in.networks[network], in.labels[namespace]) || in.hasMember(network, namespace)
}

func (in *cluster) hasMember(network, namespace string) bool {
	return slices.ContainsFunc(in.members[namespace], func(m member) bool { return m.Network == network })
}

// member is a pod's device. The cache may lack conditions, so the fields that come from them say nothing.
type member struct {
	claimdevices.Device
	name string
	pod  netpolicy.Pod
	// attachment is set only if the namespace has a policy.
	attachment string
}

// reader reads the cache. It parses each version of an object once.
type reader struct {
	cache    client.Reader
	relevant *relevance
	policies parsed[*netpolicy.Policy]
	devices  parsed[[]claimdevices.Device]
}

type version struct{ namespace, name, resourceVersion string }

type parsed[T any] map[version]T

// carry returns the former pass's result for the object, or a new one, and keeps it for the next pass.
func (p parsed[T]) carry(former parsed[T], object client.Object, parse func() T) T {
	key := version{object.GetNamespace(), object.GetName(), object.GetResourceVersion()}
	value, found := former[key]
	if !found {
		value = parse()
	}
	p[key] = value
	return value
}

func (r *reader) read(ctx context.Context) (*cluster, error) {
	var (
		policies   unstructured.UnstructuredList
		networks   v2alpha1.CiliumNetworkDriverNetworkList
		peerSets   v2alpha1.CiliumNetworkDriverPeerSetList
		namespaces corev1.NamespaceList
		services   v2alpha1.CiliumNetworkDriverAddressList
	)
	policies.SetGroupVersionKind(netpolicy.Kind.GroupVersion().WithKind(netpolicy.Kind.Kind + "List"))
	for _, list := range []client.ObjectList{&policies, &networks, &peerSets, &namespaces, &services} {
		if err := r.cache.List(ctx, list, client.UnsafeDisableDeepCopy); err != nil {
			return nil, err
		}
	}
	c := &cluster{
		policies: map[string][]*netpolicy.Policy{}, objects: map[*netpolicy.Policy]*unstructured.Unstructured{},
		labels: map[string]labels.Set{}, networks: map[string]*v2alpha1.CiliumNetworkDriverNetwork{},
		members: map[string][]member{}, stored: map[string]*v2alpha1.CiliumNetworkDriverPeerSet{}, services: services.Items,
	}
	former := *r
	r.policies = parsed[*netpolicy.Policy]{}
	r.devices = parsed[[]claimdevices.Device]{}
	for _, object := range policies.Items {
		p := r.policies.carry(former.policies, &object, func() *netpolicy.Policy { return netpolicy.Parse(&object) })
		c.policies[p.Namespace] = append(c.policies[p.Namespace], p)
		c.objects[p] = &object
	}
	for i := range networks.Items {
		c.networks[networks.Items[i].Name] = &networks.Items[i]
	}
	for _, set := range peerSets.Items {
		if set.Name != blueprint.SelectorsName { // Package classes keeps that one.
			c.stored[set.Name] = &set
		}
	}
	for _, namespace := range namespaces.Items {
		c.labels[namespace.Name] = namespace.Labels
	}
	return c, r.addMembers(ctx, c, former.devices)
}

// addMembers adds the devices that matter to a policy.
func (r *reader) addMembers(ctx context.Context, c *cluster, former parsed[[]claimdevices.Device]) error {
	filter := c.deviceFilter()
	r.relevant.devices.Store(filter)
	var claims resourceapi.ResourceClaimList
	if !filter.isEmpty() {
		if err := r.cache.List(ctx, &claims, client.UnsafeDisableDeepCopy); err != nil {
			return err
		}
	}
	devices := make([][]claimdevices.Device, len(claims.Items))
	namespaces := sets.New[string]()
	for i := range claims.Items {
		claim := &claims.Items[i]
		for _, d := range r.devices.carry(former, claim, func() []claimdevices.Device { return claimdevices.Of(claim) }) {
			if filter.passes(claim.Namespace, d) {
				devices[i] = append(devices[i], d)
				namespaces = namespaces.Insert(claim.Namespace)
			}
		}
	}
	r.relevant.pods.Store(&namespaces)
	for i := range claims.Items {
		for _, d := range devices[i] {
			if err := r.addMember(ctx, c, &claims.Items[i], d); err != nil {
				return err
			}
		}
	}
	return nil
}

// addMember adds a device as soon as it is prepared, so that its peers usually know it before its first packet.
func (r *reader) addMember(ctx context.Context, c *cluster, claim *resourceapi.ResourceClaim, d claimdevices.Device) error {
	consumers := claim.Status.ReservedFor
	i := slices.IndexFunc(consumers, func(c resourceapi.ResourceClaimConsumerReference) bool { return c.UID == d.Pod })
	// Without its namespace's labels, a pod would match selectors such as NotIn.
	if _, known := c.labels[claim.Namespace]; !known || i < 0 {
		return nil
	}
	var pod corev1.Pod
	key := client.ObjectKey{Namespace: claim.Namespace, Name: consumers[i].Name}
	if err := r.cache.Get(ctx, key, &pod, client.UnsafeDisableDeepCopy); err != nil || pod.UID != d.Pod || !isMember(&pod) {
		return client.IgnoreNotFound(err)
	}
	m := member{Device: d, name: pod.Name, pod: netpolicy.PodOf(&pod)}
	if len(c.policies[pod.Namespace]) > 0 {
		m.attachment = netpolicy.AttachmentOf(m.pod, pod.Namespace, d.Request, d.Bond)
	}
	c.members[pod.Namespace] = append(c.members[pod.Namespace], m)
	return nil
}
