// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package consumers

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

func adding(c corev1.Capability) *corev1.SecurityContext {
	return &corev1.SecurityContext{Capabilities: &corev1.Capabilities{Add: []corev1.Capability{"CHOWN", c}}}
}

func TestAdministrator(t *testing.T) {
	with := func(s *corev1.SecurityContext) []corev1.Container {
		return []corev1.Container{{Name: "plain"}, {Name: "this", SecurityContext: s}}
	}
	privileged := &corev1.SecurityContext{Privileged: new(true)}
	for name, c := range map[string]struct {
		spec corev1.PodSpec
		may  bool
	}{
		"another capability":             {corev1.PodSpec{Containers: with(adding("NET_RAW"))}, false},
		"NET_ADMIN":                      {corev1.PodSpec{Containers: with(adding("NET_ADMIN"))}, true},
		"another spelling":               {corev1.PodSpec{Containers: with(adding("cap_Net_Admin"))}, true},
		"all":                            {corev1.PodSpec{Containers: with(adding("all"))}, true},
		"init container":                 {corev1.PodSpec{InitContainers: with(adding("NET_ADMIN"))}, true},
		"privileged on the node":         {corev1.PodSpec{Containers: with(privileged)}, false},
		"privileged in a user namespace": {corev1.PodSpec{Containers: with(privileged), HostUsers: new(false)}, true},
	} {
		require.Equal(t, c.may, administrator(&corev1.Pod{Spec: c.spec}) == "this", name)
	}
}

func TestAdministers(t *testing.T) {
	for name, c := range map[string]struct {
		context *corev1.SecurityContext
		want    bool
	}{
		"another capability": {adding("NET_RAW"), false},
		"NET_ADMIN":          {adding("NET_ADMIN"), true},
		"privileged":         {&corev1.SecurityContext{Privileged: new(true)}, true},
	} {
		pod := podWith("running", "shared")
		pod.Spec.InitContainers = []corev1.Container{{Name: "this", SecurityContext: c.context}}
		var ch Checker
		require.NoError(t, ch.pods.Replace([]any{pod}, ""))
		require.Equal(t, c.want, ch.Administers(pod.UID), name)
	}
}

func TestAdministered(t *testing.T) {
	plain := podWith("holder", "shared")
	plain.Namespace = "ns"
	plain.Name = "holder"
	debugged := plain.DeepCopy()
	debugged.Spec.EphemeralContainers = ephemeral(adding("NET_ADMIN"))
	ending, successor := plain.DeepCopy(), plain.DeepCopy()
	ending.DeletionTimestamp = new(metav1.Now())
	successor.UID = "another"
	notReady := func(pod *corev1.Pod, phase corev1.PodPhase, reason string) func(*store) error {
		pod = pod.DeepCopy()
		pod.Status.Phase = phase
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.ContainersReady, Reason: reason}}
		return func(s *store) error { return s.Update(pod) }
	}
	const had, unknown = "container debug of its pod had NET_ADMIN", "its pod's capabilities are unknown: "

	for name, c := range map[string]struct {
		heard func(*store) error
		// stored is the pod in the API server, or nil if the server is unreachable.
		stored *corev1.Pod
		why    string
	}{
		"completed":                   {func(s *store) error { return s.Update(plain) }, plain, ""},
		"the watch is behind":         {func(s *store) error { return s.Update(plain) }, debugged, had},
		"the watch may be behind":     {func(s *store) error { return s.Update(plain) }, nil, unknown + "get the pod: away"},
		"succeeded":                   {notReady(plain, corev1.PodSucceeded, ""), nil, ""},
		"about to succeed":            {notReady(plain, corev1.PodRunning, "PodCompleted"), nil, ""},
		"about to fail, and it had":   {notReady(debugged, corev1.PodRunning, "PodFailed"), nil, had},
		"restarting":                  {notReady(plain, corev1.PodRunning, "ContainersNotReady"), debugged, had},
		"being deleted":               {func(s *store) error { return s.Update(ending) }, nil, ""},
		"being deleted at the start":  {func(s *store) error { return s.Replace([]any{ending}, "") }, nil, ""},
		"deleted at once":             {func(s *store) error { return s.Delete(plain) }, nil, ""},
		"deleted at once, and it had": {func(s *store) error { return s.Delete(debugged) }, nil, had},
		"deleted unheard":             {func(s *store) error { return s.Update(successor) }, successor, unknown + "pod ns/holder is gone"},
	} {
		client := fake.NewClientset()
		client.PrependReactor("list", "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
			if c.stored == nil {
				return true, nil, errors.New("away")
			}
			return true, &corev1.PodList{Items: []corev1.Pod{*c.stored}}, nil
		})
		g := &Checker{PriorityClient: client.CoreV1()}
		g.Assume(nil)
		require.NoError(t, c.heard(&g.pods))
		require.Equal(t, c.why, g.Administered(t.Context(), &tables.DRAAllocation{ClaimNamespace: "ns", PodName: "holder", PodUID: "holder"}), name)
	}
}

func TestWasUnprivileged(t *testing.T) {
	for name, c := range map[string]struct {
		debugger       *corev1.SecurityContext
		isUnprivileged bool
	}{
		"NET_RAW":    {adding("NET_RAW"), true},
		"NET_ADMIN":  {adding("NET_ADMIN"), false},
		"privileged": {&corev1.SecurityContext{Privileged: new(true)}, false},
	} {
		pod := podWith("holder", "shared")
		pod.Spec.EphemeralContainers = ephemeral(c.debugger)
		g := &Checker{}
		g.Assume(nil)
		require.NoError(t, g.pods.Update(pod))
		require.False(t, g.WasUnprivileged(pod.UID), "a running pod can still get a container")
		require.NoError(t, g.pods.Delete(pod))
		require.Equal(t, c.isUnprivileged, g.WasUnprivileged(pod.UID), name)
	}
}
