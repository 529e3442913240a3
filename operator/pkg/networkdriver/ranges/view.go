// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ranges

import (
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/balancers"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/nodeconfigs"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/problem"
)

type network = v2alpha1.CiliumNetworkDriverNetwork

// view is what the operator knows at one time. It is immutable once it is published.
type view struct {
	exact clusterranges.Exact
	// list has what all nodes have in common.
	list clusterranges.List
	// ofPods has the overlaps of the subnets that agents report.
	ofPods map[netip.Prefix]clusterranges.Overlap
	// ofNetworks has the first overlap of each network, in its spec or else among the subnets of its pods.
	ofNetworks map[string]clusterranges.Overlap
	// needsPodRange is true if the pod range is unknown, and some agent has no clusterCIDRs to make up for that.
	needsPodRange bool

	balancers      balancers.Addresses
	knowsBalancers bool
}

func newView(exact clusterranges.Exact, networks []network, configs []nodeconfigs.NodeConfig) *view {
	v := &view{
		exact:  exact,
		ofPods: map[netip.Prefix]clusterranges.Overlap{}, ofNetworks: map[string]clusterranges.Overlap{},
	}
	nodeSubnets := map[string]bool{}
	podSubnets := map[v2alpha1.PodSubnet]bool{}
	lacksValue := false
	for i := range configs {
		routing := configs[i].Status.Routing
		if routing == nil {
			continue
		}
		lacksValue = lacksValue || !routing.HasClusterCIDRs
		for _, subnet := range routing.NodeSubnets {
			nodeSubnets[subnet] = true
		}
		for _, subnet := range routing.PodSubnets {
			podSubnets[subnet] = true
		}
	}
	v.list = exact.List(networks, clusterranges.ParsePrefixes(slices.Collect(maps.Keys(nodeSubnets))))
	v.needsPodRange = lacksValue && v.list.Gap.LacksPods()
	for subnet := range podSubnets {
		v.addPodSubnet(subnet)
	}
	for i := range networks { // [Finder.Report] repeats this for a network that is newer than the view.
		if overlaps := exact.Overlaps(&networks[i].Spec); len(overlaps) > 0 {
			v.ofNetworks[networks[i].Name] = overlaps[0]
		}
	}
	return v
}

func (v *view) addPodSubnet(subnet v2alpha1.PodSubnet) {
	prefix, _ := netip.ParsePrefix(subnet.CIDR) // An invalid prefix overlaps nothing.
	overlap, found := v.exact.Overlap(prefix)
	if !found {
		return
	}
	v.ofPods[prefix] = overlap
	// The lowest subnet wins, so that the order of the nodes does not matter.
	other, hasOther := v.ofNetworks[subnet.Network]
	if !hasOther || netipx.ComparePrefix(prefix, other.Subnet) < 0 {
		v.ofNetworks[subnet.Network] = overlap
	}
}

func (v *view) hasListsOf(other *view) bool {
	return v.list.Format() == other.list.Format() && maps.Equal(v.ofPods, other.ofPods) &&
		v.knowsBalancers == other.knowsBalancers && v.balancers.Equal(other.balancers)
}

func (v *view) hasReportsOf(other *view) bool {
	return maps.Equal(v.ofNetworks, other.ofNetworks) && v.needsPodRange == other.needsPodRange &&
		v.list.Gap == other.list.Gap &&
		slices.Equal(v.exact.Services, other.exact.Services)
}

// listFor returns a node's list.
func (v *view) listFor(config *nodeconfigs.NodeConfig) clusterranges.List {
	list := v.list
	routing := ptr.Deref(config.Status.Routing, v2alpha1.RoutingStatus{})
	if v.knowsBalancers {
		list.Balancers = v.balancers.Within(clusterranges.ParsePrefixes(routing.NodeSubnets), clusterranges.MaxBalancers)
	} else if stored := clusterranges.Parse(config.Annotations); stored != nil {
		list.Balancers = stored.Balancers
	}
	for _, subnet := range routing.PodSubnets {
		prefix, _ := netip.ParsePrefix(subnet.CIDR)
		if overlap, found := v.ofPods[prefix]; found && !slices.Contains(list.Overlaps, overlap) {
			list.Overlaps = append(list.Overlaps, overlap)
		}
	}
	return list
}

// reasonPodRangeUnknown is a reason of the condition ClusterOverlap.
const reasonPodRangeUnknown = "PodRangeUnknown"

// WrittenOverlaps returns the overlaps of the subnets in a network's spec, once the ranges are known.
func (f *Finder) WrittenOverlaps(n *network) (_ []clusterranges.Overlap, isKnown bool) {
	if len(n.Spec.Subnets) == 0 {
		return nil, true
	}
	v := f.current.Load()
	if v == nil {
		return nil, false
	}
	return v.exact.Overlaps(&n.Spec), true
}

// Report sets a network's condition ClusterOverlap. It keeps the stored one until the ranges are known.
func (f *Finder) Report(n *network) {
	v := f.current.Load()
	if v == nil {
		return
	}
	c := metav1.Condition{Type: v2alpha1.ConditionClusterOverlap, ObservedGeneration: n.Generation}
	overlap, found := v.ofNetworks[n.Name]
	if written := v.exact.Overlaps(&n.Spec); len(written) > 0 {
		overlap = written[0]
		found = true
	}
	if found {
		c.Status = metav1.ConditionTrue
		c.Reason = v2alpha1.ReasonSubnetOverlaps
		c.Message = overlap.Message()
	} else if v.needsPodRange && v.followsLearnedRoutes(&n.Spec) {
		c.Status = metav1.ConditionUnknown
		c.Reason = reasonPodRangeUnknown
		c.Message = problem.Sprintf("%s, so a route from a DHCP server or a router can cut the network's pods off "+
			"from other pods", v.list.Gap.Cause()).Fix("list the pod ranges in the Helm value clusterCIDRs")
	} else {
		meta.RemoveStatusCondition(&n.Status.Conditions, c.Type)
		return
	}
	meta.SetStatusCondition(&n.Status.Conditions, c)
}

// followsLearnedRoutes reports whether the network's pods learn routes in an IP family that the cluster has.
func (v *view) followsLearnedRoutes(spec *v2alpha1.CiliumNetworkDriverNetworkSpec) bool {
	learns := func(services netip.Prefix) bool {
		if services.Addr().Is4() {
			return spec.DHCP != nil && spec.DHCP.UseRoutes
		}
		return spec.SLAAC != nil
	}
	return spec.SharesRoutesWithEth0() && slices.ContainsFunc(v.exact.Services, learns)
}
