// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/problem"
)

// launcher is what the store keeps of a virtual machine's pod. It is zero for other pods.
type launcher struct {
	kubevirt.VM
	// awaitsStatus is true while the operator has yet to write the pod's network-status annotation.
	awaitsStatus bool
}

func launcherOf(pod *corev1.Pod) launcher {
	vm := kubevirt.Of(pod)
	gate := corev1.PodReadinessGate{ConditionType: multus.NetworkStatusGate}
	return launcher{vm, vm.Exists() && slices.Contains(pod.Spec.ReadinessGates, gate) &&
		pod.Annotations[multus.NetworkStatusAnnotation] == ""}
}

// checkStatus holds back the containers of a virtual machine with a VF. KubeVirt reads the VF's PCI address from the
// annotation, and would boot the guest without the VF.
func (l launcher) checkStatus(row *tables.DRAAllocation) error {
	if l.awaitsStatus && row.PreparedDevice.Link().IsZero() {
		return problem.Errorf("the virtual machine's pod has no annotation %s yet", multus.NetworkStatusAnnotation).
			Fix("if this lasts, check that the operator runs")
	}
	return nil
}

// VMs finds the virtual machines among the pods that a checker watches.
type VMs struct{ Checker *Checker }

// Of returns the virtual machine that a pod with claims runs. It is zero for an unknown pod.
func (v VMs) Of(pod kubetypes.UID) kubevirt.VM {
	kept, _ := v.Checker.pods.of(pod)
	return kept.launcher.VM
}

// Read is [VMs.Of] for the pod of a device that is about to be prepared. If the watch has not delivered the pod yet,
// Read asks the API server, and remembers a virtual machine's pod for the attach.
func (v VMs) Read(ctx context.Context, row *tables.DRAAllocation) (kubevirt.VM, error) {
	ch := v.Checker
	if kept, _ := ch.pods.of(row.PodUID); len(kept.uses) > 0 {
		return kept.launcher.VM, nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	pod, err := ch.ask(ctx, row)
	if err != nil {
		return kubevirt.VM{}, err
	}
	vm := kubevirt.Of(pod)
	if vm.Exists() {
		ch.pods.anticipate(pod)
	}
	return vm, nil
}

// anticipate adds a pod ahead of the watch, unless the watch has delivered the pod or its deletion meanwhile.
func (s *store) anticipate(pod *corev1.Pod) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ended := false
	if s.ended != nil {
		_, ended = s.ended.Get(pod.UID)
	}
	if s.specs != nil && !ended && len(s.specs[pod.UID].uses) == 0 {
		s.specs[pod.UID] = specOf(pod)
	}
}
