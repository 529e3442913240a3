// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// VLANQuery describes a device that is to get VLANs without joining all of their networks.
type VLANQuery struct {
	// Request names the claim's request in an error.
	Request string
	// Pool is the configured name of the pool that the device was allocated from.
	Pool string
	// Gets reports whether the device gets the VLAN. 0 stands for untagged frames.
	Gets func(vlan int) bool
	// ChoosesMAC and Addresses are what the claim sets itself.
	ChoosesMAC bool
	Addresses  []types.Address
	// Joined names the claim's own network, if the VLAN is that network's and the claim brings its addresses. The
	// namespace is then admitted already, and only the addresses are checked.
	Joined string
}

// CheckVLANs refuses a VLAN that has networks on the device's L2 segment, unless one of them admits the namespace. The
// claim must then keep to that network's rules. Only the error's [problem.Confidential] names any other network.
func (r *Resolver) CheckVLANs(ctx context.Context, namespace string, queries []VLANQuery) error {
	all, err := r.reader.ListNetworks(ctx)
	if err != nil && !apierrors.IsNotFound(err) { // Without the CRD, there is no network.
		return fmt.Errorf("read the CiliumNetworkDriverNetworks to check the claim's VLAN: %w", client.Unanswered(err))
	}
	namespaces := map[string]labels.Set{}
	for _, q := range queries {
		byVLAN := r.networksByVLAN(all, q)
		for _, vlan := range slices.Sorted(maps.Keys(byVLAN)) {
			if q.Joined != "" {
				if err := checkUnmanaged(q, namespace, isAdministrators(all, q.Joined), byVLAN[vlan]); err != nil {
					return err
				}
				continue
			}
			admitting, err := r.admitting(ctx, byVLAN[vlan], namespace, namespaces)
			if err != nil {
				return fmt.Errorf("request %q: %w", q.Request, err)
			} else if len(admitting) == 0 {
				return problem.WithConfidential(errForeignVLAN(q, vlan, namespace), "it is the network "+byVLAN[vlan][0].Name)
			}
			if err := checkBeside(q, byVLAN[vlan], admitting); err != nil {
				return problem.InvalidClaim.Wrap(fmt.Errorf("request %q: parameters: %w", q.Request, err))
			}
		}
	}
	return nil
}

// networksByVLAN returns the networks whose frames the device would get.
func (r *Resolver) networksByVLAN(all []v2alpha1.CiliumNetworkDriverNetwork, q VLANQuery,
) map[int][]*v2alpha1.CiliumNetworkDriverNetwork {
	found := map[int][]*v2alpha1.CiliumNetworkDriverNetwork{}
	for i := range all {
		if ownsNoVLAN(&all[i]) {
			continue
		}
		for _, s := range all[i].Spec.Segments() {
			if vlan := int(s.Vlan); q.Gets(vlan) && s.Reaches(s.Vlan, []string{q.Pool}, r.sharedSegment) != "" {
				found[vlan] = append(found[vlan], &all[i])
			}
		}
	}
	return found
}

// ownsNoVLAN reports whether the network stands only for a live NAD without addresses to protect. A tenant's NAD would
// otherwise lock out the NADs that have no network, and no administrator could admit them. A policy counts only if it
// is strict, because the operator gives all of these networks one.
func ownsNoVLAN(n *v2alpha1.CiliumNetworkDriverNetwork) bool {
	return multus.IsLiveNetworkName(n.Name) && !n.Spec.HasAddresses() &&
		(n.Spec.Policy == nil || n.Spec.Policy.Mode != v2alpha1.PolicyStrict)
}

// isAdministrators reports whether the named network exists, and has no settings from a tenant's live NAD.
func isAdministrators(all []v2alpha1.CiliumNetworkDriverNetwork, name string) bool {
	return slices.ContainsFunc(all, func(n v2alpha1.CiliumNetworkDriverNetwork) bool {
		return n.Name == name && n.Labels[v2alpha1.LiveNADLabel] != "true"
	})
}

// checkUnmanaged refuses an address that another network reserves.
func checkUnmanaged(q VLANQuery, namespace string, mayRoute bool, networks []*v2alpha1.CiliumNetworkDriverNetwork) error {
	for _, n := range networks {
		reserved := multus.ReservedBy(n)
		for _, a := range q.Addresses {
			var err error
			switch s := (multus.Static{Addr: a.Addr, Namespace: namespace, Network: q.Joined, MayRoute: mayRoute}); {
			case reserved.Allocates(s):
				err = problem.Errorf("another network on the device's L2 segment allocates %s", a.Addr).
					Fix("choose an address outside that network's ranges, or have it excluded there")
			case reserved.IsForeignGateway(s):
				err = problem.Errorf("%s is a gateway of another network on the device's L2 segment", a.Addr).
					Fix("choose another address, or ask an administrator to convert the NetworkAttachmentDefinition, and "+
						"to remove any label %s from the converted network", v2alpha1.LiveNADLabel)
			default:
				continue
			}
			err = fmt.Errorf("request %q: parameters: addresses: %w", q.Request, err)
			return problem.WithConfidential(problem.InvalidClaim.Wrap(err), "it is the network "+n.Name)
		}
	}
	return nil
}

// admitting returns the networks that admit the namespace.
func (r *Resolver) admitting(ctx context.Context, networks []*v2alpha1.CiliumNetworkDriverNetwork, namespace string,
	namespaces map[string]labels.Set) (found []*v2alpha1.CiliumNetworkDriverNetwork, unread error) {
	for _, network := range networks {
		switch err := r.checkNamespace(ctx, network, namespace, namespaces); {
		case err == nil:
			found = append(found, network)
		case errors.Is(err, errUnreadNamespace):
			return nil, err
		}
	}
	return found, nil
}

// checkBeside keeps a claim from evading the rules of a VLAN's networks by naming none of them.
func checkBeside(q VLANQuery, all, admitting []*v2alpha1.CiliumNetworkDriverNetwork) error {
	name := admitting[0].Name
	if q.ChoosesMAC && !slices.ContainsFunc(admitting, func(n *v2alpha1.CiliumNetworkDriverNetwork) bool { return n.Spec.AllowChosenMAC }) {
		return problem.Errorf("mac: the device is on the L2 segment of network %s, which does not let pods choose a MAC address", name).
			Fix("ask an administrator to set its allowChosenMAC with \"kubectl ndev set %s --allow-mac\"", name)
	}
	for _, n := range all {
		for _, a := range q.Addresses {
			if slices.ContainsFunc(n.Spec.Subnets, func(s v2alpha1.NetworkSubnet) bool { return s.Prefix().Contains(a.Addr) }) {
				return problem.Errorf("addresses: %s is in the subnet of a network on the device's L2 segment", a.Addr).
					Fix("request the address from a network, such as %s, instead of choosing the VLAN", name)
			}
		}
	}
	return nil
}

func errForeignVLAN(q VLANQuery, vlan int, namespace string) error {
	what := fmt.Sprintf("VLAN %d", vlan)
	if vlan == 0 {
		what = "the untagged L2 segment"
	}
	return problem.InvalidClaim.Wrap(problem.Errorf("request %q: %s of pool %s belongs to a network that claims of "+
		"namespace %s may not join", q.Request, what, q.Pool, namespace).
		Fix("choose another VLAN, or ask an administrator to admit the namespace to that network"))
}
