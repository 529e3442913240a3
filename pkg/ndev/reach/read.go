// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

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
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/pager"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/problem/advice"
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
	// claimsHidden is true if outside may belong to a pod that the caller cannot see.
	claimsHidden bool

	pod     netpolicy.Pod
	devices []claimdevices.Device
	// The remaining fields describe the pod's namespace.
	namespace, name              string
	labels                       labels.Set
	policies                     []*netpolicy.Policy
	labelsHidden, policiesHidden bool
	// lacksCRD is true if the cluster cannot have policies.
	lacksCRD bool
}

// read returns the pod that the text names. For an address, it returns each pod that has it, or else an outside host.
// other is the text of the other end.
func (c Cluster) read(ctx context.Context, text, other string) ([]*end, error) {
	if addr, err := netip.ParseAddr(text); err == nil {
		namespace, _ := c.split(other)
		return c.resolve(ctx, addr.Unmap(), namespace)
	}
	namespace, name := c.split(text)
	e, uid, err := c.readPod(ctx, namespace, name)
	if err == nil {
		err = c.eachDevice(ctx, namespace, func(_ *resourceapi.ResourceClaim, d claimdevices.Device) {
			if d.Pod == uid {
				e.devices = append(e.devices, d)
			}
		})
	}
	if err != nil {
		return nil, fmt.Errorf("read pod %s/%s: %w", namespace, name, err)
	}
	return []*end{e}, nil
}

func (c Cluster) split(text string) (namespace, name string) {
	if namespace, name, both := strings.Cut(text, "/"); both {
		return namespace, name
	}
	return c.Namespace, text
}

// resolve searches the claims of all namespaces for an address, or those of one if the caller may not list all.
func (c Cluster) resolve(ctx context.Context, addr netip.Addr, namespace string) (ends []*end, err error) {
	type holder struct {
		namespace, name string
		device          claimdevices.Device
	}
	var holders []holder
	collect := func(claim *resourceapi.ResourceClaim, d claimdevices.Device) {
		for _, consumer := range claim.Status.ReservedFor {
			if consumer.UID == d.Pod && slices.Contains(d.Addresses, addr) {
				d.Addresses = []netip.Addr{addr}
				holders = append(holders, holder{claim.Namespace, consumer.Name, d})
			}
		}
	}
	err = c.eachDevice(ctx, metav1.NamespaceAll, collect)
	hidden := apierrors.IsForbidden(err)
	if hidden {
		err = c.eachDevice(ctx, namespace, collect)
	}
	if err != nil && !apierrors.IsForbidden(err) {
		return nil, fmt.Errorf("find the pod of address %s: %w", addr, err)
	}
	for _, h := range holders {
		switch e, uid, err := c.readPod(ctx, h.namespace, h.name); {
		case apierrors.IsForbidden(err):
			hidden = true
		case apierrors.IsNotFound(err) || (err == nil && uid != h.device.Pod):
		case err != nil:
			return nil, fmt.Errorf("read pod %s/%s, which has address %s: %w", h.namespace, h.name, addr, err)
		default:
			ends = append(ends, e)
			e.devices = []claimdevices.Device{h.device}
		}
	}
	if len(ends) == 0 {
		return []*end{{outside: addr, claimsHidden: hidden}}, nil
	}
	return ends, nil
}

// readPod reads a pod and its namespace, but not its devices.
func (c Cluster) readPod(ctx context.Context, namespace, name string) (*end, kubetypes.UID, error) {
	pods := c.API.Resource(corev1.SchemeGroupVersion.WithResource("pods")).Namespace(namespace)
	object, err := pods.Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, "", err
	}
	var pod corev1.Pod
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &pod); err != nil {
		return nil, "", err
	}
	e := &end{namespace: namespace, name: name, pod: netpolicy.PodOf(&pod)}
	return e, pod.UID, c.readNamespace(ctx, e)
}

func (c Cluster) eachDevice(ctx context.Context, namespace string,
	visit func(*resourceapi.ResourceClaim, claimdevices.Device)) error {
	claims := resourceapi.SchemeGroupVersion.WithResource("resourceclaims")
	return c.each(ctx, claims, namespace, func(object *unstructured.Unstructured) error {
		var claim resourceapi.ResourceClaim
		err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &claim)
		advice.Confine(&claim)
		for _, d := range claimdevices.Of(&claim) {
			visit(&claim, d)
		}
		return err
	})
}

// names is what the entries of policies mean.
type names struct {
	attachments netpolicy.Attachments
	networks    map[string]*v2alpha1.CiliumNetworkDriverNetwork
	// hidden is true if attachments has only what the claims of the two ends show.
	hidden bool
}

// readNames combines the networks' present attachments with those that the ends' devices have kept.
func (c Cluster) readNames(ctx context.Context, ends []*end) (names, error) {
	n := names{attachments: netpolicy.Attachments{}, networks: map[string]*v2alpha1.CiliumNetworkDriverNetwork{}}
	networks := v2alpha1.SchemeGroupVersion.WithResource(v2alpha1.NetworkResource)
	err := c.each(ctx, networks, "", func(object *unstructured.Unstructured) error {
		network := &v2alpha1.CiliumNetworkDriverNetwork{}
		err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, network)
		n.networks[network.Name] = network
		if network.Spec.Policy != nil {
			n.attachments.Add(network.Name, network.Spec.Policy.Attachments...)
		}
		return err
	})
	n.hidden = apierrors.IsForbidden(err)
	if err != nil && !n.hidden && !apierrors.IsNotFound(err) {
		return n, fmt.Errorf("list the networks: %w", err)
	}
	for _, e := range ends {
		for _, d := range e.devices {
			if d.Policy == nil {
				continue
			}
			n.attachments.Add(d.Network, d.Policy.Attachments...)
			// A claim's status hides the NADs of other namespaces. If the pod's own NAD did not belong to the network,
			// the claim would report ReasonNotEnforced, so without that reason the NAD belongs to it.
			if own := netpolicy.AttachmentOf(e.pod, e.namespace, d.Request, d.Bond); n.hidden && own != "" &&
				d.PolicyProblem.Reason != netpolicy.ReasonNotEnforced {
				n.attachments.Add(d.Network, own)
			}
		}
	}
	return n, nil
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
	e.policiesHidden = apierrors.IsForbidden(err)
	e.lacksCRD = apierrors.IsNotFound(err)
	if e.policiesHidden || e.lacksCRD {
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
