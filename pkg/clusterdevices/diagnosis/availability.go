// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package diagnosis

import (
	"context"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/clusterdevices/supply"
	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
)

// maxTrials limits the nodes on which a diagnosis runs the scheduler's allocator, because each needs an API request.
const maxTrials = 16

// Availability counts the devices for a request. It shows whether a class matches nothing or its devices are in use.
type Availability struct {
	// All counts the driver's devices on all nodes.
	All int `json:"all"`
	// Matching counts the devices that match the class and the request.
	Matching int `json:"matching"`
	// InUse, Tainted and Free divide the matching devices into allocated ones, tainted ones and the rest.
	InUse   int `json:"inUse"`
	Tainted int `json:"tainted"`
	Free    int `json:"free"`
	// FreeOn is the number of nodes that have a free matching device.
	FreeOn int `json:"freeOn"`
	// Error is the first selector error. The scheduler gets the same error.
	Error string `json:"error,omitempty"`
	// NoClass is true if the class does not exist.
	NoClass bool `json:"noClass,omitempty"`
}

// schedulerView is what a diagnosis knows about a pod that still needs a node or devices.
type schedulerView struct {
	// limits are the extended resources that neither a claim nor a device plugin provides.
	limits         []limit
	demands        []*demand
	nodes          []*corev1.Node
	classes        scheduling.Classes
	clusterConfigs []*v2alpha1.CiliumNetworkDriverClusterConfig
	// publishing is the set of nodes that have a ResourceSlice of this driver.
	publishing map[string]bool
	// fits has the allocator's result for each node that it has tried.
	fits map[string]bool
	// refused is true for the holders of devices that no agent will admit.
	refused map[supply.Holder]bool
	// These are false if the caller may not read the nodes, the classes, or the devices and claims.
	nodesRead, classesRead, counted bool
}

// demand is a request or a subrequest that has no devices yet.
type demand struct {
	*Request
	supply.Counter
	claim *ClaimState
}

// isMetOn reports whether the node has enough free devices for this demand alone.
func (d *demand) isMetOn(node string) bool {
	s := d.Nodes[node]
	if d.Count == 0 {
		return s.Free > 0 && s.Free == s.Matching()
	}
	return int64(s.Free+d.Nodes[""].Free) >= d.Count
}

// isAlternativeTo reports whether the two are the same, or subrequests of one request.
func (d *demand) isAlternativeTo(other *demand) bool {
	if d == other {
		return true
	}
	request, _, _ := strings.Cut(d.Name, "/")
	return d.claim == other.claim && d.claim.PodClaim != limitsClaim && strings.HasPrefix(other.Name, request+"/")
}

// unmetOn returns the first demand that the node cannot meet with any of its alternatives, or nil.
func (t *diagnoser) unmetOn(node string) *demand {
	for _, d := range t.demands {
		if !slices.ContainsFunc(t.demands, func(o *demand) bool { return d.isAlternativeTo(o) && o.isMetOn(node) }) {
			return d
		}
	}
	return nil
}

func (t *diagnoser) unallocated() (claims []*resourceapi.ResourceClaim) {
	for _, state := range t.Claims {
		if claim := t.claims[state.PodClaim]; claim != nil && claim.Status.Allocation == nil {
			claims = append(claims, claim)
		}
	}
	return claims
}

// readSupply reads what the scheduler knows, for a pod that still needs a node or devices.
func (t *diagnoser) readSupply(ctx context.Context) {
	t.schedulerView = schedulerView{limits: limitsOf(t.pod), publishing: map[string]bool{}, fits: map[string]bool{}}
	if len(t.limits)+len(t.unallocated()) == 0 && (t.pod.Spec.NodeName != "" || len(t.claims) == 0) {
		if len(t.noTemplate) > 0 && len(t.networks) > 0 {
			t.readClasses(ctx) // They decide whether the network should provide the template.
		}
		return
	}
	t.nodesRead = t.wasRead("the nodes", t.read.Nodes(ctx, t.pod.Spec.NodeName, func(n *corev1.Node) {
		t.nodes = append(t.nodes, &corev1.Node{
			ObjectMeta: metav1.ObjectMeta{Name: n.Name, Labels: n.Labels},
			Spec:       n.Spec, Status: corev1.NodeStatus{Allocatable: n.Status.Allocatable},
		})
	}))
	t.limits = slices.DeleteFunc(t.limits, t.isOfDevicePlugin)
	if !t.readClasses(ctx) {
		return
	}
	t.addLimitsClaim()
	t.addDemands()
	if len(t.demands) > 0 {
		t.count(ctx)
	}
}

// readClasses reports whether it could list the device classes.
func (t *diagnoser) readClasses(ctx context.Context) bool {
	var err error
	t.classes, err = t.read.Classes(ctx)
	t.classesRead = t.wasRead("the device classes", err)
	return t.classesRead
}

func (t *diagnoser) addDemands() {
	for i := range t.Claims {
		state := &t.Claims[i]
		if claim := t.claims[state.PodClaim]; claim == nil || claim.Status.Allocation != nil {
			continue
		}
		for j := range state.Requests {
			r := &state.Requests[j]
			class, err := t.classes.Get(r.Class)
			if err != nil {
				r.Offered = &Availability{NoClass: true}
				continue
			}
			t.demands = append(t.demands, &demand{Request: r, claim: state, Counter: supply.Counter{
				Selector: supply.NewSelector(t.drivers, class, r.Selectors...), Tolerations: r.tolerations,
				Nodes: map[string]supply.Stock{},
			}})
		}
	}
}

// count counts the devices of all drivers, because a pod can wait for a GPU and a NIC together.
func (t *diagnoser) count(ctx context.Context) {
	taken := supply.NewTaken()
	all := 0
	if !t.wasRead("the devices of other claims", t.read.Claims(ctx, "", taken.Add)) {
		return
	}
	rules, err := t.read.TaintRules(ctx)
	t.wasRead("the rules that taint devices", err)
	err = t.read.Slices(ctx, "", "", func(slice *resourceapi.ResourceSlice) {
		scheduling.ApplyTaints(&slice.Spec, rules)
		if t.isOurs(slice.Spec.Driver) {
			all += len(slice.Spec.Devices)
			t.publishing[ptr.Deref(slice.Spec.NodeName, "")] = true
		}
		for _, d := range t.demands {
			d.Add(ctx, slice, taken)
		}
	})
	t.counted = t.wasRead("the published devices", err)
	if !t.counted {
		return
	}
	for _, d := range t.demands {
		d.Offered = availabilityOf(d.Nodes, all)
	}
	t.wasRead("the ClusterConfigs", t.read.ClusterConfigs(ctx, func(c *v2alpha1.CiliumNetworkDriverClusterConfig) {
		t.clusterConfigs = append(t.clusterConfigs, c)
	}))
	t.readRefused(ctx)
	t.tryNodes(ctx, taken, rules)
}

func availabilityOf(nodes map[string]supply.Stock, all int) *Availability {
	a := &Availability{All: all}
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		s := nodes[node]
		a.Matching = a.Matching + s.Matching()
		a.InUse = a.InUse + s.InUse
		a.Tainted = a.Tainted + s.Tainted
		a.Free = a.Free + s.Free
		a.FreeOn += min(s.Free, 1)
		if s.Err != nil && a.Error == "" {
			a.Error = s.Err.Error()
		}
	}
	return a
}

// tryNodes runs the allocator on the nodes whose counts suffice, until one fits. Counts alone miss constraints, and
// requests that compete for a device.
func (t *diagnoser) tryNodes(ctx context.Context, taken *supply.Taken, rules []resourceapi.DeviceTaintRule) {
	if slices.ContainsFunc(t.demands, func(d *demand) bool { return d.Nodes[""].Matching() > 0 }) {
		return // The slices of a node do not have such devices.
	}
	for _, node := range t.candidates() {
		if t.unmetOn(node.Name) != nil || len(t.fits) == maxTrials {
			continue
		}
		var published []*resourceapi.ResourceSlice
		err := t.read.Slices(ctx, "", node.Name, func(slice *resourceapi.ResourceSlice) {
			scheduling.ApplyTaints(&slice.Spec, rules)
			published = append(published, slice)
		})
		if !t.wasRead("the devices of node "+node.Name, err) {
			return
		}
		fits, err := taken.Fits(ctx, node, published, t.classes, t.unallocated())
		if err != nil {
			return // The scheduler gets the same error, and reports it in the pod.
		}
		t.fits[node.Name] = fits
		if fits {
			return
		}
	}
}
