// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/k8s/networks/l2segment"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/convert"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

type template = resourceapi.ResourceClaimTemplate

// cluster holds the present objects. They may belong to a cache, so copy them before a change.
type cluster struct {
	// nads are those of the selected namespaces. Like networks, they are sorted by age.
	nads      []*nad
	networks  []*network
	templates map[client.ObjectKey]*template
	classes   []resourceapi.DeviceClass
	segments  v2alpha1.SharedSegment
	parents   convert.Parents
	// stored has the networks by name.
	stored map[client.ObjectKey]*network
	memos  *memos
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
	// version changes with the NAD, its namespace and its classes.
	version    nadVersion
	name       string
	uid        kubetypes.UID
	generation int64
	created    time.Time
	// digest is the digest that kubectl ndev convert writes for this version.
	digest string
	// forms are the ways to divide the NAD's settings between a network and a template. The operator's own networks
	// have the first. There are none if err is set.
	forms   []*convert.Definition
	subnets []netip.Prefix
	err     error
}

type nadVersion struct{ object, namespace, options string }

// read reads the objects from the cache, with the reconciler's own writes.
func (r *reconciler) read(ctx context.Context) (*cluster, error) {
	templates := &resourceapi.ResourceClaimTemplateList{}
	networks := &v2alpha1.CiliumNetworkDriverNetworkList{}
	classes := &resourceapi.DeviceClassList{}
	namespaces := &metav1.PartialObjectMetadataList{}
	nads := &unstructured.UnstructuredList{}
	namespaces.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("NamespaceList"))
	nads.SetGroupVersionKind(groupVersion.WithKind(kind + "List"))
	from := r.cache
	nodes := &nodeconfigs.List{}
	shared := client.UnsafeDisableDeepCopy
	if err := from.List(ctx, templates, shared, client.MatchingLabels{multus.AttachmentLabel: "true"}); err != nil {
		return nil, err
	}
	if err := from.List(ctx, networks, shared); err != nil {
		return nil, err
	}
	if err := from.List(ctx, classes, shared); err != nil {
		return nil, err
	}
	if err := from.List(ctx, namespaces, shared, client.MatchingLabelsSelector{Selector: r.Namespaces}); err != nil {
		return nil, err
	}
	if err := from.List(ctx, nads, shared); err != nil {
		return nil, err
	}
	if err := r.nodeConfigs.List(ctx, nodes, shared); err != nil {
		return nil, err
	}
	c := &cluster{
		templates: make(map[client.ObjectKey]*template, len(templates.Items)),
		stored:    make(map[client.ObjectKey]*network, len(networks.Items)),
		segments:  segmentsOf(nodes.Items), hasAddresses: r.addressLookup(ctx), memos: &r.memos,
		classes: classes.Items, parents: convert.ParentsOf(classes.Items),
	}
	for i := range templates.Items {
		c.templates[client.ObjectKeyFromObject(&templates.Items[i])] = &templates.Items[i]
	}
	for i := range networks.Items {
		c.stored[client.ObjectKeyFromObject(&networks.Items[i])] = &networks.Items[i]
	}
	if err := catchUp(ctx, r.api, r.recentTemplates, c.templates, isAttachment); err != nil {
		return nil, err
	}
	if err := catchUp(ctx, r.api, r.recentNetworks, c.stored, func(*network) bool { return true }); err != nil {
		return nil, err
	}
	c.networks = slices.SortedFunc(maps.Values(c.stored), func(a, b *network) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), strings.Compare(a.Name, b.Name))
	})
	c.nads = r.convertAll(nads.Items, tenantsOf(namespaces.Items, classes.Items), convert.Options{
		NamespaceIsolation: r.Isolation, KeepMasters: c.parents.MastersInUse(c.networks),
		RestrictedPools: restrictedPools(nodes.Items),
	})
	return c, nil
}

// restrictedPools returns the pools that need a network on some node.
func restrictedPools(nodes []nodeconfigs.NodeConfig) []string {
	names := sets.New[string]()
	for i := range nodes {
		names.Insert(nodes[i].RestrictedPools...)
	}
	return sets.List(names)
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

// tenant is a selected namespace.
type tenant struct {
	labels labels.Set
	// classes are those that are published for the namespace.
	classes []resourceapi.DeviceClass
	version string
}

func tenantsOf(namespaces []metav1.PartialObjectMetadata, classes []resourceapi.DeviceClass) map[string]*tenant {
	slices.SortFunc(classes, func(a, b resourceapi.DeviceClass) int { return cmp.Compare(a.Name, b.Name) })
	tenants := map[string]*tenant{}
	for _, namespace := range namespaces {
		tenants[namespace.Name] = &tenant{labels: namespace.Labels, version: namespace.ResourceVersion}
	}
	for _, class := range classes {
		allowed := multus.SplitList(class.Annotations[multus.ClassNamespacesAnnotation])
		for name, t := range tenants {
			if slices.Contains(allowed, name) || slices.Contains(allowed, "*") {
				t.classes = append(t.classes, class)
				t.version = t.version + " " + class.ResourceVersion
			}
		}
	}
	return tenants
}

// convertAll returns the NADs of the tenants. It converts only those that have changed since the last call, and leaves
// those of a paused namespace, or beyond a namespace's takeDue, to a later call.
func (r *reconciler) convertAll(
	objects []unstructured.Unstructured, tenants map[string]*tenant, options convert.Options,
) (nads []*nad) {
	converted := make(map[client.ObjectKey]*nad, len(objects))
	settings := fmt.Sprint(options.KeepMasters, options.RestrictedPools)
	for i := range objects {
		o := &objects[i]
		key := client.ObjectKeyFromObject(o)
		t := tenants[key.Namespace]
		n := r.converted[key]
		if t == nil {
			continue
		}
		if v := (nadVersion{o.GetResourceVersion(), t.version, settings}); n == nil || n.version != v {
			n = &nad{
				key: key, object: new(*o), namespaceLabels: t.labels, classes: t.classes, version: v,
				name: key.String(), uid: o.GetUID(), generation: o.GetGeneration(), created: o.GetCreationTimestamp().Time,
				err: errWaiting,
			}
		}
		nads = append(nads, n)
		converted[key] = n
	}
	r.converted = converted
	slices.SortFunc(nads, func(a, b *nad) int {
		return cmp.Or(a.created.Compare(b.created), strings.Compare(a.name, b.name))
	})
	spent := conversions{}
	for _, n := range nads {
		if errors.Is(n.err, errWaiting) && time.Now().After(r.pausedUntil[n.key.Namespace]) && spent.allow(n) {
			n.convert(options)
		}
	}
	return nads
}

func (n *nad) convert(options convert.Options) {
	object := manifest.Object{Content: n.object.Object}
	d, err := convert.NewDefinition(object, n.classes, options)
	n.digest = convert.Digest(object)
	n.err = err
	if err != nil {
		return
	}
	if d.Network != nil {
		n.subnets = subnetsOf(d.Network)
	}
	n.forms = []*convert.Definition{d}
	if d.Sharing != nil {
		n.forms = append(n.forms, d.Sharing)
	}
	if d.Sliced != nil {
		n.forms = append(n.forms, d.Sliced)
	}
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

// liveTemplate returns a template whose digest covers the whole result of the conversion.
func liveTemplate(d *convert.Definition, network string) *template {
	t := d.Template(network)
	metav1.SetMetaDataLabel(&t.ObjectMeta, v2alpha1.LiveNADLabel, "true")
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

func isAttachment(t *template) bool { return t.Labels[multus.AttachmentLabel] == "true" }

func isLive(object client.Object) bool { return object.GetLabels()[v2alpha1.LiveNADLabel] == "true" }
