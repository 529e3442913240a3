// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package clusterview is the agent's half of package clusterranges. It keeps the list that the operator has sent, and
// reports the subnets from which the operator makes it.
package clusterview

import (
	"cmp"
	"context"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"go4.org/netipx"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/k8s/networks/clusterranges"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// subnetInterval is how often the node's subnets are read. They rarely change.
const subnetInterval = time.Minute

// View is what an agent knows of the cluster's ranges.
type View struct {
	// HasClusterCIDRs is true if an administrator has listed the ranges.
	HasClusterCIDRs bool

	list        concurrency.Watchable[*clusterranges.List]
	nodeSubnets concurrency.Watchable[[]string]
}

// Observe takes the list from a NodeConfig. The last one stays if the config is nil or has none, because the operator
// may be away.
func (v *View) Observe(config *v2alpha1.CiliumNetworkDriverNodeConfig) {
	if config == nil {
		return
	}
	if list := clusterranges.Parse(config.Annotations); list != nil && !reflect.DeepEqual(list, v.List()) {
		v.list.Set(list)
	}
}

// Assume takes the list of the agent's previous run, unless the operator's has arrived.
func (v *View) Assume(saved *clusterranges.List) {
	if v.List() == nil {
		v.list.Set(saved)
	}
}

// Watch returns the result of [View.List], and a channel that is closed when it changes.
func (v *View) Watch() (*clusterranges.List, <-chan struct{}) { return v.list.Get() }

// List returns nil until the operator has sent a list. The pointer changes only with the content.
func (v *View) List() *clusterranges.List {
	list, _ := v.list.Get()
	return list
}

// IsComplete reports whether a pod with a preferred route would keep the cluster on eth0.
func (v *View) IsComplete() bool {
	list := v.List()
	return v.HasClusterCIDRs || list != nil && list.Complete
}

// FollowNode reads the node's subnets until the context ends. own lists the addresses of its interfaces, and
// nodeAddresses those of its Node.
func (v *View) FollowNode(ctx context.Context, own func() ([]netip.Prefix, error),
	nodeAddresses func() ([]netip.Addr, <-chan struct{}),
) error {
	for {
		ofNode, changed := nodeAddresses()
		addresses, err := own()
		if err != nil {
			return err
		}
		before, _ := v.nodeSubnets.Get()
		if subnets := subnetsOf(addresses, ofNode); !slices.Equal(subnets, before) {
			v.nodeSubnets.Set(subnets)
		}
		select {
		case <-changed:
		case <-time.After(subnetInterval):
		case <-ctx.Done():
			return nil
		}
	}
}

// subnetsOf leaves out single addresses, such as those that kube-proxy adds for Services.
func subnetsOf(addresses []netip.Prefix, ofNode []netip.Addr) (subnets []string) {
	var first, others []netip.Prefix
	for _, a := range addresses {
		switch {
		case a.IsSingleIP() || !a.Addr().IsGlobalUnicast():
		case slices.ContainsFunc(ofNode, a.Contains):
			first = append(first, a.Masked())
		default:
			others = append(others, a.Masked())
		}
	}
	for _, group := range [][]netip.Prefix{first, others} {
		slices.SortFunc(group, netipx.ComparePrefix)
		for _, subnet := range slices.Compact(group) {
			subnets = append(subnets, subnet.String())
		}
	}
	return subnets[:min(len(subnets), v2alpha1.MaxNodeSubnets)]
}

// Status returns the node's report, and a channel that is closed when the node's own subnets change.
func (v *View) Status(rows []*tables.DRAAllocation) (*v2alpha1.RoutingStatus, <-chan struct{}) {
	nodeSubnets, changed := v.nodeSubnets.Get()
	var ofPods []v2alpha1.PodSubnet
	for _, row := range rows {
		for _, subnet := range subnetsInPod(row) {
			ofPods = append(ofPods, v2alpha1.PodSubnet{CIDR: subnet.String(), Network: row.Config.Network})
		}
	}
	// Tenants can choose the subnets of devices without a network, so those come last.
	slices.SortFunc(ofPods, func(a, b v2alpha1.PodSubnet) int {
		return cmp.Or(cmp.Compare(b.Network, a.Network), cmp.Compare(a.CIDR, b.CIDR))
	})
	ofPods = slices.Compact(ofPods)
	return &v2alpha1.RoutingStatus{
		HasClusterCIDRs: v.HasClusterCIDRs, NodeSubnets: nodeSubnets,
		PodSubnets: ofPods[:min(len(ofPods), v2alpha1.MaxPodSubnets)],
	}, changed
}

// subnetsInPod returns those that compete with eth0 in the device's pod.
func subnetsInPod(row *tables.DRAAllocation) (subnets []netip.Prefix) {
	if row.Config.Userspace || row.Config.LinkSettings().VRF.Name != "" {
		return nil
	}
	addresses := ptr.Deref(row.Config.InPod(), types.Network{}).Addresses
	if row.Attachment != nil {
		addresses = slices.Concat(addresses, row.Config.AdvertisedIn(row.Attachment))
	}
	for _, a := range addresses {
		if !a.IsSingleIP() {
			subnets = append(subnets, a.Masked())
		}
	}
	return subnets
}

// Overlap describes a range of the cluster that one of the device's subnets overlaps, or returns "".
func (v *View) Overlap(row *tables.DRAAllocation) string {
	for _, overlap := range ptr.Deref(v.List(), clusterranges.List{}).Overlaps {
		if slices.Contains(subnetsInPod(row), overlap.Subnet) {
			return overlap.Message()
		}
	}
	return ""
}
