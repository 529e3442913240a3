// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package provision

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"go4.org/netipx"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/client-go/util/retry"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
)

// Review is what the API server and the checks of create and set say about a network from a file.
type Review struct {
	Name string
	// Before is nil for a new network, and After for one that the API server refuses.
	Before, After *network
	// Nodes are those that the network's device selects afterwards.
	Nodes []string
	// Refusals are the causes for which the API server, create or set would refuse the network.
	Refusals, Warnings []string
	// Unreserved names the addresses in use that leave staticRanges, and that any pod can then get.
	Unreserved []string
}

// Changes reports whether the cluster would have another spec afterwards.
func (r Review) Changes() bool {
	return r.After != nil && (r.Before == nil || !equality.Semantic.DeepEqual(r.Before.Spec, r.After.Spec))
}

// Review makes a dry run of each network, and checks it against the others as they would be afterwards.
func (c *Cluster) Review(ctx context.Context, files []*unstructured.Unstructured) ([]Review, error) {
	reviews := make([]Review, len(files))
	var changed []*Review
	for i, file := range files {
		// The operator writes the status whenever a pod takes an address, and a dry run conflicts with that too.
		err := retry.RetryOnConflict(retry.DefaultBackoff, func() (err error) {
			reviews[i], err = c.dryRun(ctx, file)
			return err
		})
		if err != nil {
			return nil, err
		}
		if reviews[i].Changes() {
			changed = append(changed, &reviews[i])
		}
	}
	if len(changed) == 0 {
		return reviews, nil
	}
	return reviews, c.checkTogether(ctx, changed)
}

func (c *Cluster) dryRun(ctx context.Context, file *unstructured.Unstructured) (Review, error) {
	r := Review{Name: file.GetName()}
	if err := checkName(r.Name); err != nil {
		return r, err
	}
	current, err := c.get(ctx, networkKind, "", r.Name)
	if err == nil && current != nil {
		r.Before, err = decodeForUpdate(current)
	}
	if err != nil {
		return r, err
	}
	applied, err := c.applyDry(ctx, current, file)
	if isRefusal(err) {
		// Prefer to name the misspelled fields. If this program knows every field, only the API server can give the
		// cause, which may be an older CRD.
		r.Refusals = mistypedFields("", file.Object, reflect.TypeFor[network]())
		if r.Refusals == nil {
			r.Refusals = []string{"the API server refuses the network: " + err.Error()}
		}
		return r, nil
	}
	if err != nil {
		return r, fmt.Errorf("make a dry run of the network %s: %w", r.Name, err)
	}
	r.After, err = decodeForUpdate(applied)
	return r, err
}

// isRefusal reports whether the API server has objected to the network, and not to the caller. A server-side apply
// answers an unknown field or a wrong type with an internal error.
func isRefusal(err error) bool {
	return apierrors.IsInvalid(err) || apierrors.IsBadRequest(err) ||
		(err != nil && strings.Contains(err.Error(), "failed to create typed patch object"))
}

func (c *Cluster) checkTogether(ctx context.Context, changed []*Review) error {
	s := c.newState(ctx)
	networksBefore, err := s.networks()
	if err != nil {
		return err
	}
	configs, err := s.configs()
	if err != nil {
		return err
	}
	plans, err := c.placeDevices(ctx, changed)
	if err != nil {
		return err
	}
	networksAfter := slices.Clone(networksBefore)
	for _, r := range changed {
		networksAfter = slices.DeleteFunc(networksAfter, func(n network) bool { return n.Name == r.Name })
		networksAfter = append(networksAfter, *r.After)
	}
	segmentsBefore := segmentsOf(configs).Between
	segmentsAfter := segmentsOf(configs, plans...).Between
	for _, r := range changed {
		if err := r.After.Validate(); err != nil {
			r.Refusals = append(r.Refusals, "the network is invalid: "+err.Error())
		}
		// A change that leaves an existing conflict as it is does not cause it.
		if conflict := conflictOf(r.After, networksAfter, segmentsAfter); conflict != "" {
			hadConflict := r.Before != nil && conflictOf(r.Before, networksBefore, segmentsBefore) != ""
			if !hadConflict || addsAddresses(r.Before, r.After) {
				r.Refusals = append(r.Refusals, conflict)
			}
		}
		if shared := sharedVLANOf(r.After, networksAfter, segmentsAfter); shared != "" {
			wasShared := r.Before != nil && sharedVLANOf(r.Before, networksBefore, segmentsBefore) != ""
			if !wasShared {
				r.Refusals = append(r.Refusals, shared)
			}
		}
		if err := s.checkOverlap(r.Before, r.After); err != nil {
			r.Refusals = append(r.Refusals, err.Error())
		}
		if cause := s.coveredLAN(r.Before, r.After); cause != "" {
			r.Refusals = append(r.Refusals, cause+"; give the subnet ranges that no other host and no DHCP server uses")
		} else if r.Before == nil || growsRanges(r.Before, r.After) {
			r.Warnings = c.checkAddresses(ctx, s, r.After.DeepCopy()) // The check may change its argument.
		}
		if err := c.reviewHeldAddresses(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

func (c *Cluster) reviewHeldAddresses(ctx context.Context, r *Review) error {
	if r.Before == nil || equality.Semantic.DeepEqual(r.Before.Spec.Subnets, r.After.Spec.Subnets) {
		return nil
	}
	warnings, refusal, err := c.checkHeldAddresses(ctx, r.Before, r.After)
	r.Warnings = append(r.Warnings, warnings...)
	if refusal != "" {
		r.Refusals = append(r.Refusals, "the gateway is in use: "+refusal)
	}
	if err != nil {
		return err
	}
	return c.reviewStaticRanges(ctx, r)
}

func (c *Cluster) reviewStaticRanges(ctx context.Context, r *Review) error {
	staticOf := func(n *network) *netipx.IPSet {
		var ranges []string
		for _, subnet := range n.Spec.Subnets {
			for _, static := range subnet.StaticRanges {
				ranges = append(ranges, static.From+"-"+static.To)
			}
		}
		return ipspec.ValidSet(ranges)
	}
	noLongerStatic := ipspec.Without(staticOf(r.Before), staticOf(r.After))
	managed := r.After.Spec.ManagedAddresses()
	if !noLongerStatic.Overlaps(managed) {
		return nil
	}
	return c.read.AddressesOf(ctx, r.Name, func(held *v2alpha1.CiliumNetworkDriverAddress) {
		a := held.Spec
		addr, _ := netip.ParseAddr(a.Address)
		if a.State != v2alpha1.AddressReleased && noLongerStatic.Contains(addr) && managed.Contains(addr) {
			r.Unreserved = append(r.Unreserved, fmt.Sprintf("%s (%s)", addr, a.DescribeOwner()))
		}
	})
}

// placeDevices finds the nodes of the networks that name their device.
func (c *Cluster) placeDevices(ctx context.Context, changed []*Review) (plans []*plan, _ error) {
	if !slices.ContainsFunc(changed, func(r *Review) bool { return r.After.Spec.Device != nil }) {
		return nil, nil
	}
	nodes, err := c.readNodeLabels(ctx)
	for _, r := range changed {
		if wish := r.After.Spec.Wish(); wish != nil {
			r.Nodes = selectedBy(r.After, nodes)
			plans = append(plans, &plan{network: r.After, wish: wish, port: wishes.PortOf(wish), nodes: r.Nodes})
		}
	}
	return plans, err
}

// readNodeLabels returns the labels by which the operator selects nodes.
func (c *Cluster) readNodeLabels(ctx context.Context) (map[string]labels.Set, error) {
	nodes := map[string]labels.Set{}
	return nodes, c.read.CiliumNodeLabels(ctx, func(name string, set labels.Set) { nodes[name] = set })
}

// selectedBy returns the sorted names of the nodes that a network's device selects.
func selectedBy(n *network, nodes map[string]labels.Set) []string {
	selector := nodesOf(n)
	names := slices.Sorted(maps.Keys(nodes))
	return slices.DeleteFunc(names, func(name string) bool { return !selector.Matches(nodes[name]) })
}
