// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package networkreport

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/outdated"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
	"github.com/cilium/networkdriver/pkg/k8s/configs/managedby"
	"github.com/cilium/networkdriver/pkg/k8s/crdschema"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// Scope selects the pods.
type Scope struct {
	// Namespace is the caller's namespace. A caller who may not read all namespaces gets the pods of this one.
	Namespace     string
	AllNamespaces bool
	// Driver is the driver's name. If it is empty, the NodeConfigs have the names.
	Driver string
}

// ownPods is what every caller must be able to read.
const ownPods = "the pods"

// survey reads each kind of object once, whatever the number of networks is.
type survey struct {
	Scope
	read *reader.Reader
	// only is the name of the one network to report, or empty.
	only string
	// assumed has the networks to report in place of those of the cluster, or is nil.
	assumed map[string]*network
	// foresee, if not nil, replaces each NodeConfig.
	foresee func(*nodeConfig) *nodeConfig
	// onClaim may be nil.
	onClaim  func(*resourceapi.ResourceClaim)
	networks map[string]*entry
	// hidden is set if the caller may not list networks. The survey then finds their names in claims and
	// templates.
	hidden  error
	drivers []string
	classes []*resourceapi.DeviceClass
	// configs is nil unless the survey has read all of them.
	configs map[string]*nodeConfig
	unread  []string
	cluster outdated.Cluster
	// outage is set while no agent prepares a device. The agents cannot report that in their NodeConfigs.
	outage advice.Advice
}

// entry collects the data of one network.
type entry struct {
	Description
	spec v2alpha1.CiliumNetworkDriverNetworkSpec
	// wish is nil unless the network names its device.
	wish *v2alpha1.Wish
	// object is nil if the caller may not read it.
	object *network
	// present is what the cluster has in place of an assumed network, or nil.
	present *network
	// refusesNetRaw is true if the network or one of its pools refuses pods with that capability.
	refusesNetRaw bool
	// driver is the name under which its nodes publish.
	driver string
	// blocked is true if no claim can join.
	blocked bool
	// classes are those that name the network.
	classes []*resourceapi.DeviceClass
	// selection is nil for a network that names its device.
	selection *selection
}

// ReadList returns all networks.
func ReadList(ctx context.Context, read *reader.Reader, scope Scope) (*List, error) {
	s := &survey{Scope: scope, read: read}
	if err := s.run(ctx); err != nil {
		return nil, err
	}
	list := &List{TypeMeta: typeMeta("NetworkList"), Items: []*Network{}, Unread: s.unread, Trouble: s.outage}
	for _, d := range s.descriptions() {
		list.Items = append(list.Items, &d.Network)
	}
	return list, nil
}

// Describe returns one network.
func Describe(ctx context.Context, read *reader.Reader, name string, scope Scope) (*Description, error) {
	s := &survey{Scope: scope, read: read, only: name}
	if err := s.run(ctx); err != nil {
		return nil, err
	}
	e := s.networks[name]
	slices.SortFunc(e.Pods, func(a, b Pod) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Interface, b.Interface))
	})
	e.Usage = s.usage(ctx, e)
	e.Unread = s.unread
	e.Trouble = cmp.Or(s.outage, e.Trouble)
	return &e.Description, nil
}

func typeMeta(kind string) metav1.TypeMeta {
	return metav1.TypeMeta{APIVersion: inventory.APIVersion, Kind: kind}
}

// descriptions returns the networks by name.
func (s *survey) descriptions() (all []*Description) {
	for _, name := range slices.Sorted(maps.Keys(s.networks)) {
		all = append(all, &s.networks[name].Description)
	}
	return all
}

// isDetailed reports whether the result has each node, and each pod's differences.
func (s *survey) isDetailed() bool { return s.only != "" || s.assumed != nil }

// run reads everything. It fails for a tenant whose namespace shows no network, because there may be some.
func (s *survey) run(ctx context.Context) error {
	if err := s.readNetworks(ctx); err != nil {
		return err
	}
	if s.hidden == nil && len(s.networks) > 0 {
		s.readConfigs(ctx)
		s.judgeNetworks(ctx)
	}
	s.readPods(ctx)
	if len(s.networks) == 0 {
		return s.hidden
	}
	return nil
}

func (s *survey) readNetworks(ctx context.Context) error {
	s.networks = map[string]*entry{}
	s.drivers = []string{cmp.Or(s.Driver, v2alpha1.DefaultDriverName)}
	s.cluster = outdated.ReadCluster(ctx, s.read, func(what string, err error) { s.wasRead(what, err) })
	s.readLabelsOnce(ctx)
	s.cluster.Class = func(name string) (*resourceapi.DeviceClass, bool) { // The survey lists the classes anyway.
		class, _ := scheduling.Classes(s.classes).Get(name)
		return class, s.classes != nil
	}
	// The check is only a hint, so a caller who may not list CRDs gets no warning.
	if crds, _ := crdschema.Read(ctx, s.read.Kube.Discovery().RESTClient()); crds.Cause != "" {
		s.outage = advice.Advice{Cause: "no agent prepares a device, because " + crds.Cause, Fix: crdschema.Repair}
	}
	s.outage = cmp.Or(s.read.Removal(ctx), s.outage)
	for name, n := range s.assumed {
		s.add(name).fill(n)
	}
	var others []string
	s.hidden = s.read.Networks(ctx, func(n *network) {
		switch {
		case s.assumed[n.Name] != nil:
			s.networks[n.Name].present = n
		case s.wants(n.Name):
			s.add(n.Name).fill(n)
		default:
			others = append(others, n.Name)
		}
	})
	switch {
	case apierrors.IsForbidden(s.hidden):
		s.addNetworksOfTemplates(ctx)
	case s.hidden != nil:
		return s.hidden
	case s.only != "" && len(s.networks) == 0:
		return fmt.Errorf("there is no network %q; the networks are: %s%s", s.only,
			cmp.Or(advice.Similar(s.only, others), "none"), s.podsOfDeleted(ctx))
	}
	return nil
}

// readLabelsOnce replaces a request for each pod's node and namespace with one list of each kind, if one is needed.
func (s *survey) readLabelsOnce(ctx context.Context) {
	nodes := sync.OnceValue(func() map[string]labels.Set {
		all := map[string]labels.Set{}
		s.wasRead("the labels of the nodes", s.read.NodeLabels(ctx, "", func(name string, set labels.Set) { all[name] = set }))
		return all
	})
	namespaces := sync.OnceValue(func() map[string]labels.Set {
		all := map[string]labels.Set{}
		if s.AllNamespaces { // A caller who may not list them can still get each.
			_ = s.read.Namespaces(ctx, func(n *corev1.Namespace) { all[n.Name] = n.Labels })
		}
		return all
	})
	getNamespace := s.cluster.OfNamespace
	s.cluster.OfNode = func(name string) labels.Set { return nodes()[name] }
	s.cluster.OfNamespace = func(name string) labels.Set {
		if set := namespaces()[name]; set != nil {
			return set
		}
		return getNamespace(name)
	}
}

func (s *survey) wants(network string) bool {
	if s.assumed != nil {
		return s.assumed[network] != nil
	}
	return network != "" && (s.only == "" || s.only == network)
}

func (s *survey) add(name string) *entry {
	s.networks[name] = &entry{Description: Description{
		TypeMeta: typeMeta("NetworkDescription"), Network: Network{Name: name, hidden: s.hidden != nil}, Pods: []Pod{}, Nodes: []Node{},
	}}
	return s.networks[name]
}

// wasRead notes what the result lacks. A tenant is not meant to read the cluster's objects, so that needs no note.
func (s *survey) wasRead(what string, err error) bool {
	isTenant := apierrors.IsForbidden(s.hidden) && apierrors.IsForbidden(err)
	if err != nil && (!isTenant || what == ownPods) {
		s.unread = append(s.unread, what+": "+err.Error())
	}
	return err == nil
}

// insert adds the values that are not zero to a sorted set.
func insert[T cmp.Ordered](set *[]T, values ...T) {
	for _, value := range values {
		if i, found := slices.BinarySearch(*set, value); !found && value != *new(T) {
			*set = slices.Insert(*set, i, value)
		}
	}
}

func (e *entry) fill(n *v2alpha1.CiliumNetworkDriverNetwork) {
	e.spec = n.Spec
	e.DHCP = n.Spec.DHCP != nil
	e.Free = n.Status.Free
	e.Namespaces = namespacesOf(n.Spec.NamespaceSelector)
	e.SLAAC = n.Spec.SLAAC != nil
	e.Bandwidth = n.Spec.Bandwidth.String()
	e.ReachableFromNode = n.Spec.ReachableFromNode
	for _, segment := range n.Spec.Segments() {
		insert(&e.VLANs, segment.Vlan)
	}
	for _, subnet := range n.Spec.Subnets {
		e.Subnets = append(e.Subnets, subnet.CIDR)
		e.Ranges = appendRanges(e.Ranges, subnet.Ranges)
		e.StaticRanges = appendRanges(e.StaticRanges, subnet.StaticRanges)
	}
	e.object = n
	e.refusesNetRaw = n.Spec.Policy != nil && n.Spec.Policy.Mode == v2alpha1.PolicyStrict
	e.wish = n.Spec.Wish()
	e.MTU = n.Spec.MTU
	if retain := n.Spec.KeepFor(); retain > 0 {
		e.Retain = retain.String()
	}
	e.Trouble, _ = supply.ClassTrouble(n)
	switch c := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionLoadBalancerConflict); {
	case c == nil:
	case c.Status == metav1.ConditionTrue:
		e.Trouble = cmp.Or(e.Trouble, advice.Split(c.Message, ""))
	case c.Status == metav1.ConditionUnknown && len(e.addresses()) > 0: // Other networks give their pods no address.
		e.Warning = advice.Split(c.Message, "")
	}
	switch c := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionClusterOverlap); {
	case c == nil:
	case c.Status == metav1.ConditionTrue:
		e.Trouble = cmp.Or(e.Trouble, advice.Split(c.Message, ""))
	default:
		e.Warning = cmp.Or(e.Warning, advice.Split(c.Message, ""))
	}
	if c := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionNetworkSharedVLAN); c != nil {
		e.SharedVLAN = c.Message
	}
	e.blocked = meta.IsStatusConditionFalse(n.Status.Conditions, v2alpha1.ConditionReady)
	for _, kind := range []string{"PrefixesAssigned", v2alpha1.ConditionReady} {
		if c := meta.FindStatusCondition(n.Status.Conditions, kind); c != nil && c.Status == metav1.ConditionFalse {
			e.Trouble = advice.Split(c.Message, "correct the network"+supply.EditNetwork(n))
			if managedby.Of(n) == managedby.NAD { // The message can repeat what a tenant has written.
				e.Trouble = advice.Quote(c.Message, "correct the network's NetworkAttachmentDefinition")
			}
		}
	}
}

func appendRanges(texts []string, ranges []v2alpha1.AddressRange) []string {
	for _, r := range ranges {
		texts = append(texts, r.From+"-"+r.To)
	}
	return texts
}

func namespacesOf(selector *v2alpha1.LabelSelector) string {
	switch names := supply.NamedNamespaces(selector); {
	case names != nil:
		return strings.Join(names, ", ")
	case selector == nil:
		return "none"
	case len(selector.MatchLabels)+len(selector.MatchExpressions) == 0:
		return "all"
	}
	return "those with " + metav1.FormatLabelSelector(selector.AsLabelSelector())
}

func (s *survey) readPods(ctx context.Context) {
	var err error
	if s.AllNamespaces {
		if err = s.read.Claims(ctx, "", s.addClaim); apierrors.IsForbidden(err) {
			s.AllNamespaces = s.wasRead("the pods outside the namespace "+s.Namespace, err)
		}
	}
	if !s.AllNamespaces {
		err = s.read.Claims(ctx, s.Namespace, s.addClaim)
	}
	if !s.wasRead(ownPods, err) {
		return
	}
	for _, e := range s.networks {
		pods := sets.New[[2]string]()
		for _, pod := range e.Pods {
			pods.Insert([2]string{pod.Namespace, pod.Name})
		}
		e.PodCount = new(len(pods))
	}
}

func (s *survey) addClaim(claim *resourceapi.ResourceClaim) {
	if s.onClaim != nil {
		s.onClaim(claim)
	}
	for key, use := range inventory.UsesOf(claim) {
		name := use.Network
		if name == "" {
			name = s.requestedNetwork(claim, use.Request)
		}
		if use.Pod == "" || !s.wants(name) || !slices.Contains(s.drivers, key.Driver) {
			continue
		}
		if s.networks[name] == nil && s.hidden != nil {
			s.add(name)
		}
		if e := s.networks[name]; e != nil {
			insert(&e.DNSServers, use.DNSServers...)
			differences := s.differences(claim, key, use.Pod, e)
			e.Pods = append(e.Pods, Pod{
				use.Namespace, use.Pod, key.Node(), use.Interface, use.Addresses, use.Learned, use.MAC,
				stateOf(key, use), differences.Texts(), differences,
			})
		}
	}
}

// requestedNetwork returns the network of a device that the agent has not prepared. The claim's parameters follow those
// of its classes, and override them.
func (s *survey) requestedNetwork(claim *resourceapi.ResourceClaim, request string) (name string) {
	parent, _, _ := strings.Cut(request, "/")
	for _, c := range claim.Status.Allocation.Devices.Config {
		if len(c.Requests) == 0 || slices.Contains(c.Requests, request) || slices.Contains(c.Requests, parent) {
			name = cmp.Or(supply.NetworkIn(c.Opaque, s.drivers), name)
		}
	}
	return name
}

// stateOf returns what the claim alone says about a device.
func stateOf(key inventory.Key, use *inventory.Use) string {
	d := inventory.Unpublished(key, use)
	for _, p := range d.Problems {
		if p.Kind == "condition" {
			return p.Value
		}
	}
	return d.State
}
