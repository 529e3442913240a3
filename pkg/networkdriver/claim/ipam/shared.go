// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"fmt"
	"net/netip"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// During a migration, two pods of a virtual machine use one Address object. Each agent adds and removes only its own
// device, and the one that finds its device alone releases the address. Every write is conditional on the resource
// version, so the API server orders a release and a join that happen at the same time.

// confirmedAnnotation changes when a device allocates an address that it already has. A release that was decided before
// then no longer matches the resource version.
const confirmedAnnotation = "networkdriver.cilium.io/confirmed"

// sameInstance reports whether the object present is in use by the interface of the running virtual machine that the
// object other names.
func sameInstance(present, other *v2alpha1.CiliumNetworkDriverAddress) bool {
	a := present.Spec.VirtualMachine
	b := other.Spec.VirtualMachine
	return a.UID != "" && a.UID == b.UID && a.Name == b.Name && a.Interface == b.Interface &&
		present.Spec.Namespace == other.Spec.Namespace && present.Spec.State != v2alpha1.AddressReleased
}

// allocateShared allocates the address of one IP family that the pod's virtual machine uses, if the pod is the target
// of a migration. The guest keeps that address, so no other address will do.
func (a *allocation) allocateShared(ctx context.Context, objects []v2alpha1.CiliumNetworkDriverAddress, ipv4 bool,
) (bool, error) {
	if vm := a.network.VirtualMachine; vm == nil || !vm.Target {
		return false, nil
	}
	var found *v2alpha1.CiliumNetworkDriverAddress
	var addr netip.Addr
	for i := range objects {
		next, err := netip.ParseAddr(objects[i].Spec.Address)
		if err != nil || next.Is4() != ipv4 || !sameInstance(&objects[i], a.object(a.row, next)) {
			continue
		}
		if found != nil { // The source's agent releases the address of a failed attempt.
			return false, problem.Errorf("%w: the virtual machine has both %s and %s", ErrUnavailable, addr, next).
				Fix("check the agent's log on node %s", found.Spec.Node)
		}
		found = &objects[i]
		addr = next
	}
	if found == nil {
		return false, nil
	}
	for _, subnet := range a.network.Offer.Subnets {
		if subnet.Prefix.Contains(addr) && (!subnet.Certain || subnet.Addresses.Contains(addr)) {
			return true, a.share(ctx, subnet, addr, found)
		}
	}
	return false, problem.Errorf(
		"the virtual machine has address %s, but no subnet of this node has it, or the claim requests another one",
		addr).
		Fix("migrate to a node that the subnet selects, or restart the virtual machine")
}

// share makes the device a user of an address of its virtual machine, or confirms that it is one.
func (a *allocation) share(ctx context.Context, subnet types.Subnet, addr netip.Addr,
	present *v2alpha1.CiliumNetworkDriverAddress) error {
	want := a.object(a.row, addr)
	next := present.DeepCopy()
	switch {
	case sameHolder(present, want):
		metav1.SetMetaDataAnnotation(&next.ObjectMeta, confirmedAnnotation, present.ResourceVersion)
	case present.Spec.IsShared() || !a.network.VirtualMachine.Target:
		return heldError(present)
	default:
		next.Spec.SecondUser = want.Spec.FirstUser()
	}
	if next.Spec.IsShared() {
		network := *a.network
		vm := *a.network.VirtualMachine
		network.VirtualMachine = &vm
		vm.Inherited = true
		a.network = &network
	}
	if err := a.save(a.with(a.plus(subnet, addr))); err != nil {
		return err
	}
	err := a.objects.Update(ctx, next)
	if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return fmt.Errorf("%w: the users of address %s changed just now; retry", ErrUnavailable, addr)
	}
	if err != nil {
		return fmt.Errorf("share address %s with the virtual machine's other pod: %w", addr, err)
	}
	a.addrs, a.subnets = a.plus(subnet, addr)
	return nil
}

// leave removes one of the two users of a shared address. It returns an error if the object has changed since it was
// read.
func (al *Allocator) leave(ctx context.Context, present *v2alpha1.CiliumNetworkDriverAddress, user v2alpha1.AddressUser,
) error {
	rest := present.DeepCopy()
	rest.Spec = rest.Spec.Without(user)
	return al.objects.Update(ctx, rest)
}
