// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// ownerLabel returns the label by which the device's next pod finds the device's addresses, or "" if no pod will.
func ownerLabel(row *tables.DRAAllocation) string {
	switch n := row.Config.Joined; {
	case n.VirtualMachine != nil:
		return n.VirtualMachine.Label(row.ClaimNamespace)
	case n.Reservation != nil:
		return n.Reservation.Label(row.ClaimNamespace, row.PodName)
	}
	return ""
}

// listReserved returns the addresses that are reserved for the device, or that its virtual machine has.
func (a *allocation) listReserved(ctx context.Context) ([]v2alpha1.CiliumNetworkDriverAddress, error) {
	owner := ownerLabel(a.row)
	if owner == "" {
		return nil, nil
	}
	reserved, err := a.objects.Reserved(ctx, a.row.Config.Network, owner)
	if err != nil {
		return nil, fmt.Errorf("list the addresses that are reserved for the pod: %w", err)
	}
	// A subnet can have several reserved addresses if two nodes allocated at the same time. The one that the pod used
	// last comes first.
	slices.SortStableFunc(reserved, func(x, y v2alpha1.CiliumNetworkDriverAddress) int {
		return y.Spec.ReleasedAt.Compare(x.Spec.ReleasedAt.Time)
	})
	return reserved, nil
}

// allocateReserved allocates the device's reserved address of one IP family. It returns false if no reserved address is
// usable on this node.
func (a *allocation) allocateReserved(ctx context.Context, reserved []v2alpha1.CiliumNetworkDriverAddress, ipv4 bool) (bool, error) {
	held := -1
	for i := range reserved {
		addr, err := netip.ParseAddr(reserved[i].Spec.Address)
		if err != nil || addr.Is4() != ipv4 || reserved[i].DeletionTimestamp != nil {
			continue
		}
		s := slices.IndexFunc(a.network.Offer.Subnets, func(s types.Subnet) bool { return s.Addresses.Contains(addr) })
		want := a.object(a.row, addr)
		switch {
		case s < 0:
		case sameHolder(&reserved[i], want):
			return a.reallocate(ctx, a.network.Offer.Subnets[s], addr, &reserved[i])
		case !reserved[i].Spec.ReservedAs(&want.Spec):
		case reserved[i].Spec.State == v2alpha1.AddressReleased:
			return true, a.takeOver(ctx, a.network.Offer.Subnets[s], addr, &reserved[i])
		default:
			held = i
		}
	}
	if held >= 0 {
		return false, heldError(&reserved[held])
	}
	return false, nil
}

// takeOver saves a released address in the journal and then marks it as in use. The update is conditional on the
// resource version, so if two nodes try it, one succeeds and the other has to wait.
func (a *allocation) takeOver(ctx context.Context, subnet types.Subnet, addr netip.Addr, released *v2alpha1.CiliumNetworkDriverAddress) error {
	if a.network.Offer.NeedsOverlapCheck {
		if err := a.checkOverlap(ctx, addr); err != nil {
			return err
		}
	}
	row := a.with(a.plus(subnet, addr))
	if err := a.save(row); err != nil {
		return err
	}
	taken := released.DeepCopy()
	want := a.object(row, addr)
	taken.Spec = want.Spec
	taken.Labels = labels.Merge(taken.Labels, want.Labels)
	err := a.objects.Update(ctx, taken)
	if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return heldError(released)
	}
	if err != nil {
		return fmt.Errorf("take over reserved address %s: %w", addr, err)
	}
	a.addrs, a.subnets = a.plus(subnet, addr)
	return nil
}
