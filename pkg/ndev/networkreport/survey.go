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
	"github.com/cilium/networkdriver/pkg/clusterdevices/holders"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/outdated"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
	"github.com/cilium/networkdriver/pkg/k8s/configs/managedby"
	"github.com/cilium/networkdriver/pkg/k8s/crdschema"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// A survey joins networks, NodeConfigs and claims into one entry for each network. For example, "kubectl ndev describe
// lan" runs a survey in the mode describeOne:
//
//  1. readNetworks keeps the network lan, and fill copies its VLAN 10 and its subnet 10.0.0.0/24 into the entry.
//  2. readConfigs and judgeNetworks find that node-1 and node-2 are configured for lan, and that the agent of node-2
//     is down. The entry counts one of two nodes as ready.
//  3. readPods finds a claim whose device the agent has prepared for lan, and adds the claim's pod with 10.0.0.5.
//
// A tenant may not list networks. The survey then skips step 2, and learns the name lan from the claim templates and
// the claims of the tenant's namespace.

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

// mode says which networks a survey reports, and in how much detail.
type mode int

const (
	// listAll summarizes every network of the cluster.
	listAll mode = iota
	// describeOne reports the network [survey.only] in detail.
	describeOne
	// previewAssumed reports the networks [survey.assumed] in detail, as if the cluster had them.
	previewAssumed
)

// survey reads each kind of object once, whatever the number of networks is.
type survey struct {
	Scope
	read *reader.Reader
	mode mode
	// only is the name of the network to report in the mode describeOne.
	only string
	// assumed has the networks to report in the mode previewAssumed, in place of those of the cluster.
	assumed map[string]*network
	// foresee, if not nil, replaces each NodeConfig in the mode previewAssumed.
	foresee func(*nodeConfig) *nodeConfig
	// onClaim, if not nil, gets each claim that the survey reads.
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
	// wish is the request for devices that the network makes of its nodes. It is nil unless spec.device is set.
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
	s := &survey{Scope: scope, read: read, mode: listAll}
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
	s := &survey{Scope: scope, read: read, mode: describeOne, only: name}
	if err := s.run(ctx); err != nil {
		return nil, err
	}
	e := s.networks[name]
	slices.SortFunc(e.Pods, func(a, b Pod) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Interface, b.Interface))
	})
	e.Usage = s.usage(ctx, e)
	if s.hidden == nil {
		var err error
		e.Services, err = holders.Read(ctx, read, func(service holders.Service) bool { return service.Network == name })
		s.wasRead("the addresses of Services", err)
	}
	e.Unread = s.unread
	if !s.outage.IsEmpty() {
		e.Trouble = s.outage
	}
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
func (s *survey) isDetailed() bool { return s.mode != listAll }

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
	switch crds, _ := crdschema.Read(ctx, s.read.Kube.Discovery().RESTClient()); {
	case crds.IsOutdated: // The agents may be as old as the CRD.
		s.outage = advice.Advice{
			Cause: "no agent of this plugin's release prepares a device, because " + crds.Cause,
			Fix:   "use the plugin of the driver's release; if this is that plugin, " + crdschema.Repair,
		}
	case crds.Cause != "":
		s.outage = advice.Advice{Cause: "no agent prepares a device, because " + crds.Cause, Fix: crdschema.Repair}
	}
	if removal := s.read.Removal(ctx); !removal.IsEmpty() {
		s.outage = removal
	}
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
	case s.mode == describeOne && len(s.networks) == 0:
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

// wants reports whether the result includes a network.
func (s *survey) wants(network string) bool {
	if network == "" {
		return false
	}
	switch s.mode {
	case describeOne:
		return network == s.only
	case previewAssumed:
		return s.assumed[network] != nil
	default:
		return true
	}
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

// fill copies into the entry what the network's own object shows.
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
	if c := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionNetworkSharedVLAN); c != nil {
		e.SharedVLAN = c.Message
	}
	e.blocked = meta.IsStatusConditionFalse(n.Status.Conditions, v2alpha1.ConditionReady)
	e.Trouble = worstTrouble(n)
	e.Warning = firstWarning(n, len(e.addresses()) > 0)
}

// worstTrouble returns the one trouble that a report shows for a network. It tries the most severe first.
func worstTrouble(n *network) advice.Advice {
	for _, kind := range []string{v2alpha1.ConditionReady, "PrefixesAssigned"} {
		c := meta.FindStatusCondition(n.Status.Conditions, kind)
		if c == nil || c.Status != metav1.ConditionFalse {
			continue
		}
		if managedby.Of(n) == managedby.NAD { // The message can repeat what a tenant has written.
			return advice.Quote(c.Message, "correct the network's NetworkAttachmentDefinition")
		}
		return advice.Split(c.Message, "correct the network"+supply.EditNetwork(n))
	}
	if trouble, _ := supply.ClassTrouble(n); !trouble.IsEmpty() {
		return trouble
	}
	for _, kind := range []string{v2alpha1.ConditionLoadBalancerConflict, v2alpha1.ConditionClusterOverlap} {
		c := meta.FindStatusCondition(n.Status.Conditions, kind)
		if c != nil && c.Status == metav1.ConditionTrue && c.Message != "" {
			return advice.Split(c.Message, "")
		}
	}
	return advice.Advice{}
}

// firstWarning returns the message of a condition about addresses that is not severe enough for [worstTrouble]. A
// network that gives its pods no addresses cannot conflict with a load balancer.
func firstWarning(n *network, hasAddresses bool) advice.Advice {
	conflict := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionLoadBalancerConflict)
	if hasAddresses && conflict != nil && conflict.Status == metav1.ConditionUnknown && conflict.Message != "" {
		return advice.Split(conflict.Message, "")
	}
	overlap := meta.FindStatusCondition(n.Status.Conditions, v2alpha1.ConditionClusterOverlap)
	if overlap != nil && overlap.Status != metav1.ConditionTrue {
		return advice.Split(overlap.Message, "")
	}
	return advice.Advice{}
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
		applies := len(c.Requests) == 0 || slices.Contains(c.Requests, request) || slices.Contains(c.Requests, parent)
		if !applies {
			continue
		}
		if named := supply.NetworkIn(c.Opaque, s.drivers); named != "" {
			name = named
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
