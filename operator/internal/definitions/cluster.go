// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package definitions

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/l2segment"
	"github.com/cilium/networkdriver/internal/multus"
	"github.com/cilium/networkdriver/internal/multus/convert"
	"github.com/cilium/networkdriver/internal/multus/manifest"
	"github.com/cilium/networkdriver/operator/internal/nodeconfigs"
)

type template = resourceapi.ResourceClaimTemplate

// cluster holds the present objects. They may belong to a cache, so copy them before a change.
type cluster struct {
	// nads are those of the selected namespaces. Like networks, they are sorted by age.
	nads      []*nad
	networks  []*network
	templates map[client.ObjectKey]*template
	segments  v2alpha1.SharedSegment
	// hasAddresses reports whether a pod holds or has reserved an address of the network.
	hasAddresses func(*network) bool
}

// nad is a NAD with the result of converting it alone.
type nad struct {
	key             client.ObjectKey
	object          *unstructured.Unstructured
	namespaceLabels labels.Set
	// classes are those that are published for its namespace.
	classes []resourceapi.DeviceClass
	// version changes with the NAD and its classes.
	version string
	// digest is the digest that kubectl ndev convert writes for this version.
	digest string
	// forms are the ways to divide the NAD's settings between a network and a template. The operator's own networks
	// have the first. There are none if err is set.
	forms []*convert.Definition
	err   error
}

// read reads the objects from a cache or from the API server. Their order ensures that a NAD is at least as new as
// the output that an administrator has converted from it.
func (r *reconciler) read(ctx context.Context, from client.Reader) (*cluster, error) {
	templates, networks := &resourceapi.ResourceClaimTemplateList{}, &v2alpha1.CiliumNetworkDriverNetworkList{}
	classes, namespaces, nads := &resourceapi.DeviceClassList{}, &metav1.PartialObjectMetadataList{},
		&unstructured.UnstructuredList{}
	namespaces.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("NamespaceList"))
	nads.SetGroupVersionKind(groupVersion.WithKind(kind + "List"))
	nodes, shared := &nodeconfigs.List{}, client.UnsafeDisableDeepCopy
	if err := cmp.Or(
		from.List(ctx, templates, shared, client.MatchingLabels{multus.AttachmentLabel: "true"}),
		from.List(ctx, networks, shared), from.List(ctx, classes, shared),
		from.List(ctx, namespaces, shared, client.MatchingLabelsSelector{Selector: r.Namespaces}),
		r.listNADs(ctx, from, nads), r.nodeConfigs.List(ctx, nodes, shared),
	); err != nil {
		return nil, err
	}
	c := &cluster{
		nads: r.convertAll(nads.Items, namespaces.Items, classes.Items), templates: map[client.ObjectKey]*template{},
		segments: segmentsOf(nodes.Items), hasAddresses: r.addressLookup(ctx),
	}
	for i := range templates.Items {
		c.templates[client.ObjectKeyFromObject(&templates.Items[i])] = &templates.Items[i]
	}
	for i := range networks.Items {
		c.networks = append(c.networks, &networks.Items[i])
	}
	slices.SortFunc(c.networks, func(a, b *network) int { return compareAge(a, b) })
	return c, nil
}

// listNADs falls back to the cache after the CRD has been deleted. The cache has then seen the deletion of each NAD.
func (r *reconciler) listNADs(ctx context.Context, from client.Reader, nads *unstructured.UnstructuredList) error {
	if err := from.List(ctx, nads, client.UnsafeDisableDeepCopy); !apierrors.IsNotFound(err) {
		return err
	}
	return r.cache.List(ctx, nads, client.UnsafeDisableDeepCopy)
}

func compareAge(a, b metav1.Object) int {
	return cmp.Or(a.GetCreationTimestamp().Compare(b.GetCreationTimestamp().Time),
		cmp.Compare(a.GetNamespace(), b.GetNamespace()), cmp.Compare(a.GetName(), b.GetName()))
}

func segmentsOf(nodes []nodeconfigs.NodeConfig) v2alpha1.SharedSegment {
	table := l2segment.NewTable()
	for i := range nodes {
		pfs := map[string][]string{}
		for _, pool := range nodes[i].Status.Pools {
			pfs[pool.Name] = pool.PFs
		}
		table.Set(nodes[i].Name, pfs)
	}
	return table.Between
}

// addressLookup returns a function for [cluster.hasAddresses]. A network's status lags behind its addresses, so the
// function asks the API server before it says no. After a failure it says yes, which deletes nothing.
func (r *reconciler) addressLookup(ctx context.Context) func(*network) bool {
	answers := map[string]bool{}
	return func(n *network) bool {
		if _, known := answers[n.Name]; !known && !countsAddresses(n) {
			addresses := &v2alpha1.CiliumNetworkDriverAddressList{}
			err := r.api.List(ctx, addresses, client.MatchingLabels{v2alpha1.LabelNetwork: n.Name}, client.Limit(1))
			answers[n.Name] = err != nil || len(addresses.Items) > 0
		}
		return answers[n.Name] || countsAddresses(n)
	}
}

// convertAll returns the NADs of the namespaces. It converts only those that have changed since the last call.
func (r *reconciler) convertAll(
	objects []unstructured.Unstructured, namespaces []metav1.PartialObjectMetadata, classes []resourceapi.DeviceClass,
) (nads []*nad) {
	slices.SortFunc(classes, func(a, b resourceapi.DeviceClass) int { return cmp.Compare(a.Name, b.Name) })
	labelsOf := map[string]labels.Set{}
	for i := range namespaces {
		labelsOf[namespaces[i].Name] = namespaces[i].Labels
	}
	converted := map[client.ObjectKey]*nad{}
	for i := range objects {
		n := &nad{key: client.ObjectKeyFromObject(&objects[i]), object: &objects[i], version: objects[i].GetResourceVersion()}
		var isSelected bool
		if n.namespaceLabels, isSelected = labelsOf[n.key.Namespace]; !isSelected {
			continue
		}
		for _, class := range classes {
			allowed := multus.SplitList(class.Annotations[multus.ClassNamespacesAnnotation])
			if slices.Contains(allowed, n.key.Namespace) || slices.Contains(allowed, "*") {
				n.classes, n.version = append(n.classes, class), fmt.Sprint(n.version, " ", class.ResourceVersion)
			}
		}
		if before := r.converted[n.key]; before != nil && before.version == n.version {
			n.digest, n.forms, n.err = before.digest, before.forms, before.err
		} else {
			n.convert(r.Isolation)
		}
		if err := n.omitNewerFields(r.crds); err != nil {
			n.forms, n.err = nil, err
		}
		nads, converted[n.key] = append(nads, n), n
	}
	r.converted = converted
	slices.SortFunc(nads, func(a, b *nad) int { return compareAge(a.object, b.object) })
	return nads
}

func (n *nad) convert(isolation bool) {
	object := manifest.Object{Content: n.object.Object}
	d, err := convert.NewDefinition(object, n.classes, convert.Options{NamespaceIsolation: isolation})
	if n.digest, n.err = convert.Digest(object), err; err != nil {
		return
	}
	if n.forms = []*convert.Definition{d}; d.Sharing != nil {
		n.forms = append(n.forms, d.Sharing)
	}
}

// omitNewerFields reduces the NAD's networks to what an outdated CRD stores. After the CRD is upgraded, a new reconciler
// converts the NAD again.
func (n *nad) omitNewerFields(crds CRDs) error {
	for _, d := range n.forms {
		if d.Network == nil {
			continue
		}
		wanted := &network{Spec: *d.Network}
		omitted, err := crds.Omit(v2alpha1.NetworkKind, wanted)
		if err != nil {
			return fmt.Errorf("compare its network with the CRD: %w", err)
		}
		for _, path := range omitted {
			d.Network = &wanted.Spec
			d.Notes = append(slices.Clip(d.Notes), "its network lacks "+path+" until the driver's CRDs are upgraded")
		}
	}
	return nil
}

// mayUseClasses reports whether the classes of a template are published for the NAD.
func (n *nad) mayUseClasses(t *template) bool {
	for _, request := range t.Spec.Spec.Devices.Requests {
		if request.Exactly == nil || !slices.ContainsFunc(n.classes, func(c resourceapi.DeviceClass) bool {
			return c.Name == request.Exactly.DeviceClassName
		}) {
			return false
		}
	}
	return len(n.classes) > 0
}

// networkOf returns the network that a template names, or "". A tenant can write any name there.
func networkOf(t *template) string {
	var parameters struct{ Network string }
	if t != nil {
		for _, config := range t.Spec.Spec.Devices.Config {
			if config.Opaque != nil {
				_ = json.Unmarshal(config.Opaque.Parameters.Raw, &parameters) // Invalid parameters name no network.
			}
		}
	}
	return parameters.Network
}

// liveTemplate returns a template whose digest covers the whole result of the conversion.
func liveTemplate(d *convert.Definition, network string) *template {
	t := d.Template(network)
	metav1.SetMetaDataLabel(&t.ObjectMeta, multus.LiveLabel, "true")
	encoded, _ := json.Marshal([]any{t, d.Network}) // Marshaling cannot fail for API types.
	metav1.SetMetaDataAnnotation(&t.ObjectMeta, multus.DigestAnnotation, digest(string(encoded)))
	return t
}

func digestOf(t *template) string {
	if t == nil {
		return ""
	}
	return t.Annotations[multus.DigestAnnotation]
}

func isLive(object client.Object) bool { return object.GetLabels()[multus.LiveLabel] == "true" }
