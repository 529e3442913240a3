// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ipam

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/problem"
)

// A guest takes its IP address along when it migrates. An address that belongs to its pod cannot follow, so the agent
// leaves it to the guest instead of releasing it. See [kubevirt.LeftLabel].

// maxFormerPods limits the ended pods whose addresses one virtual machine keeps in a network. The guest may have taken
// the address of any of them, and no quota counts those addresses.
const maxFormerPods = 8

// checkFormerPods refuses another pod of a virtual machine that already keeps as many addresses as it may.
func (a *allocation) checkFormerPods(ctx context.Context) error {
	vm := a.vmOf(a.row.PodUID)
	if !vm.Exists() || a.network.VirtualMachine != nil {
		return nil
	}
	objects, err := a.objects.OfGuest(ctx, a.row.Config.Network, vm.Label(a.row.ClaimNamespace))
	if err != nil {
		return fmt.Errorf("list the addresses of the virtual machine: %w", err)
	}
	former := sets.New[string]()
	for i := range objects {
		if kubevirt.IsLeftToGuest(objects[i].Labels) {
			former.Insert(objects[i].Spec.Pod.UID)
		}
	}
	if former.Len() < maxFormerPods {
		return nil
	}
	return problem.Refusal(problem.Errorf("virtual machine %s already keeps the addresses of %d former pods",
		vm.Name, former.Len()).
		Fix("use a network with addressOwner: VirtualMachine, and restart the virtual machine"))
}

// leaveToGuest marks the address of an ended pod if the pod's guest may run on in another pod, and reports whether it
// has. It makes no request for the address of any other pod.
func (al *Allocator) leaveToGuest(ctx context.Context, present *v2alpha1.CiliumNetworkDriverAddress) (bool, error) {
	spec := &present.Spec
	vm := al.vmOf(kubetypes.UID(spec.Pod.UID))
	instance := present.Labels[kubevirt.InstanceLabel]
	if vm.Exists() { // An earlier release sets no label.
		instance = vm.Label(spec.Namespace)
	}
	// A target that ends has never had the guest.
	if instance == "" || vm.Target || spec.VirtualMachine.UID != "" {
		return false, nil
	}
	objects, err := al.objects.OfGuest(ctx, spec.Network, instance)
	if err != nil {
		return false, fmt.Errorf("check whether the pod's virtual machine has migrated: %w", err)
	}
	isOfOtherPod := func(o v2alpha1.CiliumNetworkDriverAddress) bool {
		return o.Spec.Pod.UID != spec.Pod.UID && o.Spec.State == v2alpha1.AddressInUse && !kubevirt.IsLeftToGuest(o.Labels)
	}
	if !slices.ContainsFunc(objects, isOfOtherPod) {
		return false, nil
	}
	left := present.DeepCopy()
	metav1.SetMetaDataLabel(&left.ObjectMeta, kubevirt.InstanceLabel, instance)
	metav1.SetMetaDataLabel(&left.ObjectMeta, kubevirt.LeftLabel, "true")
	return true, al.objects.Update(ctx, left)
}

// labelGuest adds the label of its virtual machine to an address from an earlier release, or from a time when the pod
// was unknown. Otherwise the VM would seem to have stopped, and its former addresses would be released.
func (al *Allocator) labelGuest(ctx context.Context, present, want *v2alpha1.CiliumNetworkDriverAddress) error {
	instance := want.Labels[kubevirt.InstanceLabel]
	if instance == "" || present.Labels[kubevirt.InstanceLabel] != "" || present.Spec.VirtualMachine.UID != "" {
		return nil
	}
	labeled := present.DeepCopy()
	metav1.SetMetaDataLabel(&labeled.ObjectMeta, kubevirt.InstanceLabel, instance)
	if err := al.objects.Update(ctx, labeled); err != nil {
		return fmt.Errorf("label address %s with its virtual machine: %w", present.Spec.Address, err)
	}
	return nil
}
