// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package kubevirt recognizes the pods of KubeVirt's virtual machines by their metadata, without importing KubeVirt.
// Whoever creates a pod writes that metadata, so it is only as trustworthy as the pod's namespace.
package kubevirt

import (
	"crypto/sha256"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// Group and InstanceKind identify the owner of a VM's pod.
	Group, InstanceKind = "kubevirt.io", "VirtualMachineInstance"
	// MigrationLabel marks a pod that was created as the target of a migration. It stays after the migration.
	MigrationLabel = "kubevirt.io/migrationJobUID"
	// SwitchedAnnotation appears on that pod shortly after the guest has begun to run there.
	SwitchedAnnotation = "kubevirt.io/migration-target-ready-timestamp"
)

// VM is the virtual machine that a pod runs. The zero value means that the pod runs none.
type VM struct {
	// Name stays the same when the VM is stopped and started. UID stays the same only during a migration.
	Name string
	UID  types.UID
	// Target is true while the pod waits for a guest that still runs in another pod.
	Target bool
	Guest
}

// Exists reports whether the pod runs a VM.
func (vm VM) Exists() bool { return vm.UID != "" }

// Of returns the pod's VM. It reads the pod's owners, labels and annotations.
func Of(pod metav1.Object) VM {
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil || owner.Kind != InstanceKind || !strings.HasPrefix(owner.APIVersion, Group+"/") {
		return VM{}
	}
	target := pod.GetLabels()[MigrationLabel] != "" && pod.GetAnnotations()[SwitchedAnnotation] == ""
	return VM{Name: owner.Name, UID: owner.UID, Target: target, Guest: GuestOf(pod)}
}

// InterfaceName returns the name of the pod's link for the network that a VM lists under this name.
func InterfaceName(network string) string {
	return fmt.Sprintf("pod%x", sha256.Sum256([]byte(network)))[:len("pod")+11]
}

// Position identifies an interface of a VM that has no link in the pod.
func Position(claimInPod, request string, ordinal int32) string {
	return fmt.Sprintf("%s/%s/%d", claimInPod, request, ordinal)
}

// FormerNames returns the names that a link may have had before the bridge binding renamed it, or nil if the binding
// does not use such a name. The binding leaves a dummy interface with the former name, MAC address and IP addresses.
func FormerNames(link string) []string {
	if base, renamed := strings.CutSuffix(link, "-nic"); renamed {
		return []string{"pod" + base, base}
	}
	return nil
}

// NotBridgeable is the warning for a VM on a macvlan or ipvlan subinterface.
func NotBridgeable(kind string) string {
	return problem.Sprintf("KubeVirt's bridge binding cannot work on %s, which passes no frames for a guest behind it",
		kind).Fix("use a port on a Linux bridge, or a VF")
}
