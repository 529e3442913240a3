// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package convert translates the objects of Multus, the SR-IOV Network Operator and the SR-IOV device plugin into those
// of the network driver.
//
// A resource of the device plugin, a parent NIC or a named device becomes pools and a DeviceClass. A
// NetworkAttachmentDefinition becomes a ResourceClaimTemplate that follows the conventions of package multus, and
// usually a network. The result does not depend on the order of the input.
//
// It must not import the agent's packages, which build only on Linux.
package convert

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/networks/blueprint"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/manifest"
)

// Options supply what the input does not say.
type Options struct {
	// DriverName is the name of the DRA driver.
	DriverName string
	// Namespace is given to objects that have none. It may be empty.
	Namespace string
	// ResourcePrefix is the SR-IOV Network Operator's prefix for resource names.
	ResourcePrefix string
	// DefaultMaster is the parent for macvlan and ipvlan networks that name none. It may be empty.
	DefaultMaster string
	// KeepMasters are the VLAN interfaces, such as eth1.10, that become parents themselves.
	KeepMasters []string
	// NamespaceIsolation restricts networks to their own namespace, like the Multus option of that name.
	NamespaceIsolation bool
	// RestrictClaims keeps claims to the networks and their ranges, even if a definition or a workload then stops working.
	RestrictClaims bool
	// RestrictedPools are the cluster's pools with claims: NetworkOnly. Only [NewDefinition] reads them.
	RestrictedPools []string
	// NewChecker gets the converted objects. If it is nil or returns nil, workloads get only the converter's own checks.
	NewChecker func([]runtime.Object) PodChecker
}

// Result is the outcome of a conversion.
type Result struct {
	// Objects are in an order in which they can be applied.
	Objects []*unstructured.Unstructured
	// Report names each object and field that was not converted or whose meaning changed, and ends with general
	// advice. It quotes the input unescaped.
	Report []string
	// Failed counts the objects that could not be converted.
	Failed int
	// Incomplete counts the objects that are converted, but have lost routes or a plugin with unknown effects.
	Incomplete int
	// Summary says which workloads will start, and Stopped counts those that will not.
	Summary []string
	Stopped int
}

type converter struct {
	Options
	// isLive is true for one NAD of a cluster, whose pools exist already.
	isLive bool
	// mergesSlices makes one subnet of the node slices of whereabouts.
	mergesSlices bool
	sources      []*source
	// resources are keyed by the name of the extended resource, or by a description of the device.
	resources     map[string]*resource
	resourceNames names
	pools         []*pool
	// supplies has an entry for each ClusterConfig. lacksCombinations is true if some nodes may have none.
	supplies          []supply
	lacksCombinations bool
	// ownPools are the pools of parents and named devices.
	ownPools    []*pool
	attachments map[types.NamespacedName]*attachment
	// allocated has the addresses that whereabouts has given out, sorted.
	allocated         []netip.Addr
	allocatedBySubnet map[netip.Prefix][]netipx.IPRange
	// podAddresses are those of the running pods of Multus. inUse has them and those of all other hosts, sorted.
	podAddresses, inUse []netip.Addr
	// globalNamespaces are exempt from the namespace isolation.
	globalNamespaces []string
	// workloads, quotas and nodes are those of the input.
	workloads []*workload
	quotas    []manifest.Object
	nodes     []labels.Set
	// links is what the input shows about the interfaces of nodes.
	links nodeLinks
	// definedBy maps each extended resource of the input to an object that defines it, converted or not.
	definedBy  map[string]*source
	sharedRDMA []sharedRDMA
	// bindingHasDefinition has the binding plugins that the input registers with KubeVirt.
	bindingHasDefinition map[string]bool
	// nvPools are the pools of nv-ipam.
	nvPools         map[nvPoolName]*nvPool
	networkPolicies []networkPolicy
	// hasUnreadGenerator is true if an object that is not converted may generate definitions.
	hasUnreadGenerator bool
	// hasOwnConfigs is true if the input shows that the driver has configs already.
	hasOwnConfigs bool
	// general holds the lines of the report that concern no single object.
	general map[string]bool
}

// kind is a kind of input object.
type kind struct {
	schema.GroupKind
	read func(*converter, *fields, types.NamespacedName)
}

const (
	operatorGroup    = "sriovnetwork.openshift.io"
	multusGroup      = "k8s.cni.cncf.io"
	nvidiaGroup      = "mellanox.com"
	nvIPAMGroup      = "nv-ipam.nvidia.com"
	whereaboutsGroup = "whereabouts.cni.cncf.io"
)

// kinds are in the order in which they are read. An object can refer to objects of earlier kinds.
var kinds = []kind{
	{schema.GroupKind{Group: operatorGroup, Kind: "SriovNetworkNodePolicy"}, (*converter).readPolicy},
	{schema.GroupKind{Kind: "ConfigMap"}, (*converter).readConfigMap},
	{schema.GroupKind{Group: nvidiaGroup, Kind: "NicClusterPolicy"}, (*converter).readNICPolicy},
	{schema.GroupKind{Group: nvidiaGroup, Kind: "NicNodePolicy"}, (*converter).readNICPolicy},
	{schema.GroupKind{Group: whereaboutsGroup, Kind: "IPPool"}, (*converter).readIPPool},
	{schema.GroupKind{Group: nvIPAMGroup, Kind: nvIPPool}, (*converter).readNVPool},
	{schema.GroupKind{Group: nvIPAMGroup, Kind: nvCIDRPool}, (*converter).readCIDRPool},
	{schema.GroupKind{Group: multusGroup, Kind: "NetworkAttachmentDefinition"}, (*converter).readDefinition},
	{schema.GroupKind{Group: operatorGroup, Kind: "SriovNetwork"}, (*converter).readSriovNetwork},
	{schema.GroupKind{Group: operatorGroup, Kind: "SriovIBNetwork"}, (*converter).readSriovIBNetwork},
	{schema.GroupKind{Group: nvidiaGroup, Kind: "MacvlanNetwork"}, (*converter).readMacvlanNetwork},
	{schema.GroupKind{Group: nvidiaGroup, Kind: "HostDeviceNetwork"}, (*converter).readHostDeviceNetwork},
	{schema.GroupKind{Group: nvidiaGroup, Kind: "IPoIBNetwork"}, (*converter).readIPoIBNetwork},
	{schema.GroupKind{Group: "operator.openshift.io", Kind: "Network"}, (*converter).readAdditionalNetworks},
	// Policies refer to the attachments of all other kinds.
	{netpolicy.Kind.GroupKind(), (*converter).readNetworkPolicy},
}

// Convert converts what it can and reports the rest. It returns an error only if it can produce nothing.
func Convert(objects []manifest.Object, options Options) (Result, error) {
	c := newConverter(options)
	objects = c.readIsolation(objects)
	for _, k := range kinds {
		c.readKind(k, objects)
	}
	var others []manifest.Object
	for _, o := range objects {
		if !slices.ContainsFunc(kinds, func(k kind) bool { return k.matches(o) }) {
			others = append(others, o)
		}
	}
	c.readOthers(others)
	if len(c.sources)+len(c.workloads) == 0 {
		return Result{}, errors.New("the input has no objects of Multus, the SR-IOV Network Operator or its device " +
			"plugin; check their apiVersion and kind")
	}
	c.chooseVLANForms()
	attachments := c.completeAttachments()
	c.grant(attachments)
	c.checkDevices(attachments)
	c.provideGUIDs(attachments)
	c.shortenSearches(attachments)
	configs, err := c.clusterConfigs()
	if err != nil {
		return Result{}, err
	}
	c.completeGuests()
	c.noteQuotas(attachments)
	networks := c.networks(slices.Concat(attachments, c.unusedNVPools()))
	c.notePolicyNames(networks)
	return c.result(slices.Concat(configs, c.deviceClasses(), c.ownClasses(attachments), networks,
		c.templates(attachments)))
}

func newConverter(options Options) *converter {
	return &converter{
		Options: options, resources: map[string]*resource{}, resourceNames: names{},
		attachments: map[types.NamespacedName]*attachment{}, nvPools: map[nvPoolName]*nvPool{},
		general: map[string]bool{}, definedBy: map[string]*source{}, bindingHasDefinition: map[string]bool{},
		allocatedBySubnet: map[netip.Prefix][]netipx.IPRange{}, globalNamespaces: []string{metav1.NamespaceDefault},
	}
}

func (k kind) matches(o manifest.Object) bool {
	if schema.FromAPIVersionAndKind(o.Text("apiVersion"), o.Text("kind")).GroupKind() != k.GroupKind {
		return false
	}
	return k.Kind != "ConfigMap" || len(devicePluginKeys(o.Content["data"])) > 0
}

// readKind reads the objects of a kind in the order of their names. If two objects have the same name, the later one
// wins, as it does with kubectl apply.
func (c *converter) readKind(k kind, objects []manifest.Object) {
	named := map[types.NamespacedName]manifest.Object{}
	for _, o := range objects {
		if !k.matches(o) {
			continue
		}
		name := c.nameOf(o)
		if earlier, found := named[name]; found {
			c.newSource(describe(earlier)).notef("ignored: a later object has the same name")
		}
		named[name] = o
	}
	for _, name := range sortedNames(named) {
		root := c.newSource(describe(named[name])).open("", named[name].Content, false)
		root.ignore("apiVersion", "kind", "metadata", "status")
		noteMetadata(root)
		k.read(c, root, name)
	}
}

func (c *converter) nameOf(o manifest.Object) types.NamespacedName {
	return types.NamespacedName{
		Namespace: cmp.Or(o.Text("metadata", "namespace"), c.Namespace), Name: o.Text("metadata", "name"),
	}
}

func sortedNames[T any](objects map[types.NamespacedName]T) []types.NamespacedName {
	return slices.SortedFunc(maps.Keys(objects), func(a, b types.NamespacedName) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
}

func describe(o manifest.Object) string {
	name := strings.TrimPrefix(o.Text("metadata", "namespace")+"/"+o.Text("metadata", "name"), "/")
	return strings.TrimPrefix(fmt.Sprintf("%s: %s %s", o.File, o.Text("kind"), name), ": ")
}

func (c *converter) newSource(name string) *source {
	s := &source{name: name}
	c.sources = append(c.sources, s)
	return s
}

// noteMetadata reports labels and annotations. Copies would make Helm or Argo CD treat the new objects as their own.
func noteMetadata(root *fields) {
	metadata, _ := root.values["metadata"].(map[string]any)
	for _, section := range []string{"labels", "annotations"} {
		values, _ := metadata[section].(map[string]any)
		var keys []string
		for _, key := range slices.Sorted(maps.Keys(values)) {
			switch key {
			case multus.ResourceNameAnnotation, corev1.LastAppliedConfigAnnotation, multus.PolicyAnnotation,
				multus.AddressOwnerAnnotation: // These need no remark.
			default:
				keys = append(keys, key)
			}
		}
		if len(keys) > 0 {
			root.source.remarkf("metadata.%s: not carried: %s", section, strings.Join(keys, ", "))
		}
	}
}

func (c *converter) result(objects []runtime.Object) (Result, error) {
	var result Result
	var checker PodChecker
	if c.NewChecker != nil {
		checker = c.NewChecker(objects)
	}
	c.noteStopped(objects, checker)
	for _, object := range objects {
		content, err := blueprint.Manifest(object)
		if err != nil {
			return Result{}, err
		}
		result.Objects = append(result.Objects, content)
	}
	for _, s := range c.sources {
		s.notes = s.report()
		if s.failed() {
			result.Failed++
			continue
		}
		if s.isIncomplete {
			result.Incomplete++
		}
		for _, advice := range s.advice {
			c.general[advice] = true
		}
	}
	c.summarize(&result, checker)
	c.adviseModule()
	result.Report = append(reportOf(c.sources), result.Report...)
	if len(c.general) > 0 {
		result.Report = append(result.Report, "General advice:")
	}
	for _, advice := range slices.Sorted(maps.Keys(c.general)) {
		result.Report = append(result.Report, "  "+advice)
	}
	return result, nil
}

// reportOf returns the sources' lines. A note that several sources have appears once, and the next line names the others.
func reportOf(sources []*source) (lines []string) {
	var notes []string
	subjects := map[string][]string{}
	for _, s := range sources {
		for _, note := range s.notes {
			if subjects[note] == nil {
				notes = append(notes, note)
			}
			subjects[note] = append(subjects[note], s.name)
		}
	}
	for _, note := range notes {
		names := slices.Compact(subjects[note])
		lines = append(lines, names[0]+": "+note)
		if len(names) > 1 {
			lines = append(lines, "  the same for "+strings.Join(names[1:], "; "))
		}
	}
	return lines
}

// names hands out distinct DNS labels.
type names map[string]bool

// take derives an unused name from text. If that name is taken or too long, a hash of identity is appended to the name.
func (n names) take(text, identity string) string {
	const maxLen = 48
	name := strings.Trim(strings.Map(func(r rune) rune {
		if ('a' <= r && r <= 'z') || ('0' <= r && r <= '9') {
			return r
		}
		return '-'
	}, strings.ToLower(text)), "-")
	for name == "" || len(name) > maxLen || n[name] {
		identity = shortHash(identity)
		name = strings.TrimPrefix(name[:min(len(name), maxLen-len(identity)-1)]+"-"+identity, "-")
	}
	n[name] = true
	return name
}

func shortHash(text string) string {
	hash := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", hash[:4])
}

func haveCommonItem[T comparable](a, b []T) bool {
	for _, item := range a {
		if slices.Contains(b, item) {
			return true
		}
	}
	return false
}
