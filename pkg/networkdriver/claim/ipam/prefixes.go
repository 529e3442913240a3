// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// This file narrows a perNode subnet to the part that belongs to this node. The node's prefix set lists such parts in
// its spec, and the operator confirms them in its status. For example, a network has the perNode subnet 10.50.0.0/16:
//
//   - If the set lists 10.50.3.0/24 and the operator has assigned it, the device gets an address from that prefix.
//   - With the source Parent, and 10.50.7.1/24 on the device's parent, the agent itself adds 10.50.7.0/24 to the set.
//     The claim fails until the operator has assigned the prefix. The device then gets an address from it, but never
//     10.50.7.1.

// errNoPrefix means that the operator has not assigned a prefix that a device needs.
const errNoPrefix unavailableError = "this node has no prefix"

// PrefixSets reads and writes CiliumNetworkDriverPrefixSet objects on the API server.
type PrefixSets interface {
	GetPrefixSet(ctx context.Context, name string) (*v2alpha1.CiliumNetworkDriverPrefixSet, error)
	// SavePrefixSet updates the set if its resource version still matches, or creates it if it has none.
	SavePrefixSet(ctx context.Context, set *v2alpha1.CiliumNetworkDriverPrefixSet) error
}

// Prefixes finds the node's own prefixes in perNode subnets. All prefixes of one network cost one read by name.
type Prefixes struct {
	Sets PrefixSets
	// Node is the node's name.
	Node string
	// AddressesOf reads the addresses of a host interface.
	AddressesOf func(ifName string) ([]netip.Prefix, error)
}

// ownPrefixes is the node's prefix set of one network during one call of [Resolver.Resolve].
type ownPrefixes struct {
	*Prefixes
	set *v2alpha1.CiliumNetworkDriverPrefixSet
	// changed is true if the set requests a parent's prefix that the API server does not have yet.
	changed bool
}

func (p *Prefixes) read(ctx context.Context, network string) (*ownPrefixes, error) {
	if p == nil {
		return nil, errors.New("the network has perNode subnets, but Resolver.Prefixes is not set")
	}
	empty := v2alpha1.NewPrefixSet(network, p.Node)
	set, err := p.Sets.GetPrefixSet(ctx, empty.Name)
	if apierrors.IsNotFound(err) {
		set = empty
	} else if err != nil {
		return nil, fmt.Errorf("read %s %s: %w", v2alpha1.PrefixSetKind, empty.Name, client.Unanswered(err))
	}
	return &ownPrefixes{Prefixes: p, set: set}, nil
}

// save asks the operator for the parents' new prefixes. If another write came first, the claim's next attempt asks.
func (o *ownPrefixes) save(ctx context.Context) error {
	if o == nil || !o.changed {
		return nil
	}
	err := o.Sets.SavePrefixSet(ctx, o.set)
	if err != nil && !apierrors.IsConflict(err) && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("write %s %s: %w", v2alpha1.PrefixSetKind, o.set.Name, client.Unanswered(err))
	}
	return nil
}

// resolve replaces each perNode subnet with the node's prefixes in it. It fails if that leaves an IP family without a
// subnet.
func (o *ownPrefixes) resolve(subnets []v2alpha1.NetworkSubnet, parent string) ([]v2alpha1.NetworkSubnet, error) {
	var resolved []v2alpha1.NetworkSubnet
	problems := map[types.Family]error{}
	for _, subnet := range subnets {
		own, err := o.partsOf(subnet, parent)
		resolved = append(resolved, own...)
		family := types.FamilyOf(subnet.Prefix().Addr())
		if problems[family] == nil || errors.Is(problems[family], errNoParentAddress) {
			problems[family] = err
		}
	}
	for _, subnet := range resolved {
		delete(problems, types.FamilyOf(subnet.Prefix().Addr()))
	}
	return resolved, errors.Join(problems[types.IPv4], problems[types.IPv6])
}

// partsOf returns the parts of a subnet that a device can use, or an error if there are none.
func (o *ownPrefixes) partsOf(subnet v2alpha1.NetworkSubnet, parent string) (parts []v2alpha1.NetworkSubnet, _ error) {
	if subnet.PerNode == nil {
		return []v2alpha1.NetworkSubnet{subnet}, nil
	}
	within := subnet.Prefix()
	if subnet.Source() == v2alpha1.PrefixParent && parent != "" {
		address, err := o.parentAddress(parent, within)
		if err != nil {
			return nil, err
		}
		subnet.Exclude = append(slices.Clone(subnet.Exclude), address.Addr().String())
		wanted := v2alpha1.NodePrefix{CIDR: address.Masked().String(), Parent: parent}
		if _, _, err := subnet.ForPrefix(wanted); err != nil {
			return nil, problem.Errorf("prefix %s of %s %w", wanted.CIDR, parent, err).Fix(smallParentFix)
		}
		o.request(wanted, within)
		within = address.Masked()
	}
	for _, p := range o.set.Spec.Prefixes {
		if !ipspec.Covers(within, p.Prefix()) || !slices.Contains(o.set.Status.Assigned, p.CIDR) {
			continue
		}
		part, _, err := subnet.ForPrefix(p)
		if err != nil {
			return nil, problem.Errorf("prefix %s %w", p.CIDR, err).
				Fix("correct %s %s", v2alpha1.PrefixSetKind, o.set.Name)
		}
		parts = append(parts, part)
	}
	if len(parts) == 0 {
		return nil, o.unassignedError(subnet)
	}
	return parts, nil
}

// fullError reports the subnets that have no address for the device. A network with perNode subnets can have free
// addresses on other nodes, so the error then names the remedy.
func (a *allocation) fullError(subnets []types.Subnet) error {
	var names []string
	hasBalancers := false
	for _, s := range subnets {
		names = append(names, s.Prefix.String())
		if balancers := a.network.Offer.LoadBalancers; balancers != nil && s.Addresses != nil {
			hasBalancers = hasBalancers || s.Addresses.Overlaps(balancers)
		}
	}
	err := fmt.Errorf("%w in %s", errFull, strings.Join(names, ", "))
	var fixes []string
	if hasBalancers {
		err = fmt.Errorf("%w, where LoadBalancer Services have addresses too", err)
		fixes = append(fixes, "ask an administrator to keep the load balancer's pool and the network's ranges apart")
	}
	if a.network.Offer.PerNode {
		err = fmt.Errorf(
			"%w: node %s has used up its prefix, which a change of perNode.prefixLength does not enlarge", err, a.node)
		fixes = append(fixes, fmt.Sprintf("run the pod on another node, or add a free prefix of the subnet to "+
			"spec.prefixes of %s %s (with the source Parent, give the parent a larger prefix)",
			v2alpha1.PrefixSetKind, v2alpha1.NewPrefixSet(a.row.Config.Network, a.node).Name))
	}
	if len(fixes) == 0 {
		return err
	}
	return problem.Errorf("%w", err).Fix("%s", strings.Join(fixes, ", or "))
}

const smallParentFix = "give the interface a larger prefix, or claim the physical NIC with keepAddresses"

var errNoParentAddress = errors.New("has no address")

// parentAddress returns the interface's first address whose prefix is a part of the subnet.
func (o *ownPrefixes) parentAddress(parent string, subnet netip.Prefix) (netip.Prefix, error) {
	addresses, err := o.AddressesOf(parent)
	if err != nil {
		return netip.Prefix{}, fmt.Errorf("read the addresses of %s: %w", parent, err)
	}
	i := slices.IndexFunc(addresses, func(a netip.Prefix) bool { return ipspec.Covers(subnet, a) })
	if i < 0 {
		return netip.Prefix{}, problem.Errorf("%s %w with a prefix in %s", parent, errNoParentAddress, subnet).
			Fix("configure one on the node")
	}
	address := addresses[i]
	if address.Bits() >= address.Addr().BitLen()-1 { // the other address of a /31 is the router's
		return address, problem.Errorf("%s has %s, which leaves no address for a pod", parent, address).Fix(smallParentFix)
	}
	return address, nil
}

// request adds a parent's prefix to the set, in place of that parent's former prefix in the subnet.
func (o *ownPrefixes) request(wanted v2alpha1.NodePrefix, subnet netip.Prefix) {
	spec := &o.set.Spec
	if slices.ContainsFunc(spec.Prefixes, func(p v2alpha1.NodePrefix) bool { return p.Prefix() == wanted.Prefix() }) {
		return
	}
	spec.Prefixes = append(slices.DeleteFunc(spec.Prefixes, func(p v2alpha1.NodePrefix) bool {
		return p.Parent == wanted.Parent && ipspec.Covers(subnet, p.Prefix())
	}), wanted)
	o.changed = true
}

// unassignedError says why the node has no prefix of a subnet.
func (o *ownPrefixes) unassignedError(subnet v2alpha1.NetworkSubnet) error {
	none := problem.Errorf("%w in %s", errNoPrefix, subnet.CIDR)
	switch ready := meta.FindStatusCondition(o.set.Status.Conditions, v2alpha1.ConditionReady); {
	case ready != nil && ready.Status == metav1.ConditionFalse:
		return problem.Errorf("%w in %s: %s", errNoPrefix, subnet.CIDR, ready.Message).
			Fix("see the network's condition %s", v2alpha1.ConditionPrefixesAssigned)
	case subnet.Source() == v2alpha1.PrefixListed && len(o.set.Spec.Prefixes) == 0:
		return none.Fix("list one in %s %s", v2alpha1.PrefixSetKind, o.set.Name)
	}
	return none.Fix("check that the operator runs, and the network's condition %s", v2alpha1.ConditionPrefixesAssigned)
}
