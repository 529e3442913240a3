// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt/kubevirttest"
	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

var migrating = kubevirt.VM{Name: "db", UID: "1", Target: true}

type linkless struct{ types.Device }

func (linkless) Link() nic.Identity { return nic.Identity{} }

func TestGuestWithVFWaitsForStatus(t *testing.T) {
	g := newChecker(t, linkless{discoverytest.VF(0)})
	pod := podWith("holder", "shared")
	pod.Spec.ReadinessGates = []corev1.PodReadinessGate{{ConditionType: multus.NetworkStatusGate}}
	admit := func(pod *corev1.Pod) error {
		require.NoError(t, g.pods.Replace([]any{pod}, ""))
		_, err := g.CheckContainer(sandboxOf("ns", "holder"), "app", nil)
		return err
	}
	require.NoError(t, admit(pod))
	pod = kubevirttest.Launcher(pod, migrating)
	require.ErrorContains(t, admit(pod), "has no annotation "+multus.NetworkStatusAnnotation)
	pod.Annotations = map[string]string{multus.NetworkStatusAnnotation: "[]"}
	require.NoError(t, admit(pod))
}

func TestVirtualMachineAheadOfWatch(t *testing.T) {
	g := newChecker(t, discoverytest.VF(0))
	pod := kubevirttest.Launcher(podWith("holder", "shared"), migrating)
	g.PriorityClient = fake.NewClientset(pod).CoreV1()
	require.NoError(t, g.pods.Replace(nil, ""))
	read := func() {
		vm, err := VMs{g}.Read(t.Context(), &tables.DRAAllocation{PodUID: pod.UID})
		require.NoError(t, err)
		require.Equal(t, migrating, vm)
	}
	read()
	require.Equal(t, migrating, VMs{g}.Of(pod.UID))
	require.NoError(t, g.pods.Delete(pod))
	read()
	require.Zero(t, VMs{g}.Of(pod.UID), "a deleted pod is not remembered")
}
