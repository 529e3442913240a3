// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// privilege is a mount, capability or setting that the chart grants to the agent.
type privilege struct {
	name string
	drop func(*corev1.PodSpec)
	// log matches the agent's log when the privilege is missing. If the agent notices only when it prepares a claim,
	// pod matches an event of the claim's pod instead.
	log, pod string
	// journal is true if the journal and the gate files end up in the agent pod's own volume without the privilege. The
	// next agent then does not know what to release.
	journal bool
	// template names the pod's claim template. The default is the template with a VLAN.
	template string
}

// privileges lists everything that the chart grants to the agent, except NET_BROADCAST, NET_RAW, SYS_PTRACE and
// hostPID, which the chart's TestCapabilities covers. Without the last two, the agent cannot find a network namespace
// that only another user's process holds.
//
// The two nodes take the cases in turn, in this order. Each case with a pod may leave a VF for the final agent to
// release, so a node can run at most four such cases. The case without the journal must come before them, because that
// agent would release their VFs and leave their journal entries behind.
var privileges = []privilege{
	{name: "kube-api-access", drop: mount("kube-api-access"), log: `serviceaccount/token: no such file`},
	{name: "config", drop: mount("config"), log: `/etc/cilium-network-driver.*no such file`},
	{name: "run", drop: mount("run"), log: `/cilium.*read-only file system`},
	{name: "kubelet-plugins", drop: mount("kubelet-plugins"), log: `does not mount the node.s directory .*/plugins/`},
	{name: "kubelet-registry", drop: mount("kubelet-registry"), log: `plugins_registry.*(read-only file system|no such file)`},
	{name: "nri", drop: mount("nri"), log: `NRI socket .* does not exist`},
	{name: "journal", drop: mount("journal"), pod: `the devices of the claim with uid .* are in no pod`, journal: true},
	{name: "cdi", drop: mount("cdi"), pod: `write device metadata file: .*read-only file system`},
	{name: "gate-hook", drop: mount("gate-hook"), log: `gate hook is not in place.*/networkdriver-hook: no such file`},
	{name: "netns", drop: mount("netns"), pod: `network namespace .* of the pod is gone`},
	{name: "sys-devices", drop: mount("sys-devices"), log: `PF ens1f0: the node has no interface of this name`},
	{name: "sys-bus-pci", drop: mount("sys-bus-pci"), log: `/host/sys/bus/pci.*no such file`},
	{name: "sys-class-net", drop: mount("sys-class-net"), log: `PF ens1f0: the node has no interface of this name`},
	{name: "proc-sys-net", drop: mount("proc-sys-net"), pod: `set the sysctls of interface .*: .*read-only file system`, template: "san"},
	{name: "host-network", drop: func(s *corev1.PodSpec) { s.HostNetwork = false }, pod: `set up VF .*: no such device`},
	{name: "root", drop: func(s *corev1.PodSpec) { s.SecurityContext.RunAsUser = ptr.To[int64](65532) }, log: `it must be a directory of user 65532`},
	{name: "net-admin", drop: capability("NET_ADMIN"), pod: `operation not permitted`},
	{name: "sys-admin", drop: capability("SYS_ADMIN"), pod: `operation not permitted`},
	{name: "journal-backup", drop: mount("journal-backup"), log: `journal has only one copy.*read-only file system`},
}

func mount(name string) func(*corev1.PodSpec) {
	return func(s *corev1.PodSpec) {
		c := &s.Containers[0]
		c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == name })
		s.Volumes = slices.DeleteFunc(s.Volumes, func(v corev1.Volume) bool { return v.Name == name })
	}
}

func capability(name corev1.Capability) func(*corev1.PodSpec) {
	return func(s *corev1.PodSpec) {
		all := s.Containers[0].SecurityContext.Capabilities
		all.Add = slices.DeleteFunc(all.Add, func(c corev1.Capability) bool { return c == name })
	}
}

// TestChartPrivileges runs the chart's agent without each of its privileges in turn, to show that it needs them all.
func TestChartPrivileges(t *testing.T) {
	e := startChart(t)
	e.publishOnBothNodes()
	e.mustShell("kubectl apply -f examples/networks.yaml")
	e.atEnd(func() { e.mustShell("kubectl delete -f examples/networks.yaml --ignore-not-found") })
	set, err := e.Client.AppsV1().DaemonSets("kube-system").Get(e.ctx, "cilium-network-driver", metav1.GetOptions{})
	require.NoError(e, err)
	template := set.Spec.Template
	for _, v := range template.Spec.Containers[0].VolumeMounts {
		tried := slices.ContainsFunc(privileges, func(p privilege) bool { return p.name == v.Name })
		// TestServers shows what the mounts for network managers do. The agent works without them.
		require.True(e, tried || strings.HasPrefix(v.MountPath, "/host/run/"), "no case covers mount %s", v.Name)
	}
	restoreAgents := e.removeAgents()
	e.Run("each", func(t *testing.T) {
		for i, n := range e.nodes {
			t.Run(n.Name(), func(t *testing.T) {
				t.Parallel()
				for j := i; j < len(privileges); j += len(e.nodes) {
					t.Run(privileges[j].name, func(t *testing.T) {
						s := *e
						s.T = t
						s.ctx = t.Context()
						s.node = n
						s.runWithout(privileges[j], template)
					})
				}
			})
		}
	})
	restoreAgents()
	e.mustShell(`kubectl wait pods --all --for=delete --timeout=3m
kubectl wait ndnc --all --for=jsonpath='{.status.allocatedDevices}'=0 --timeout=3m`)
}

// runWithout runs the agent on a node without one privilege, and waits for the expected error.
func (e *T) runWithout(p privilege, template corev1.PodTemplateSpec) {
	agents := e.Client.CoreV1().Pods("kube-system")
	spec := *template.Spec.DeepCopy()
	spec.NodeName = e.node.Name()
	spec.TerminationGracePeriodSeconds = ptr.To[int64](5)
	// kubelet permanently rejects a pod whose host port it still counts for the previous pod, even if that pod is gone
	// from the API server. The agent uses the host network, so it can listen without declaring the port.
	spec.Containers[0].Ports = nil
	spec.InitContainers = nil // Their files are already installed.
	p.drop(&spec)
	pod, err := agents.Create(e.ctx, &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Name: "agent-without-" + p.name}, Spec: spec}, metav1.CreateOptions{})
	require.NoError(e, err)
	e.atEnd(func() {
		require.NoError(e, agents.Delete(e.ctx, pod.Name, metav1.DeleteOptions{}))
		e.mustShell("kubectl -n kube-system wait pod/" + pod.Name + " --for=delete --timeout=3m")
	})
	// Read the runtime's log files directly. That is cheaper than asking kubelet, and includes every restart of the
	// container.
	log := func() string {
		return e.onNode(e.node, "cat /var/log/pods/kube-system_"+pod.Name+"_*/*/*.log 2>/dev/null || true")
	}
	says := func(text, pattern string) string {
		if regexp.MustCompile(pattern).MatchString(text) {
			return ""
		}
		return fmt.Sprintf("does not match %q: %s", pattern, text)
	}
	if p.log != "" {
		e.eventually("log of the agent without "+p.name, func() string { return says(log(), p.log) })
		return
	}
	e.eventually("log of the agent without "+p.name, func() string { return says(log(), "Registered with kubelet") })
	user := "without-" + p.name
	object := e.podObject(user, e.node.Name())
	object.Spec.TerminationGracePeriodSeconds = ptr.To[int64](1)
	object.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "net", ResourceClaimTemplateName: ptr.To(cmp.Or(p.template, "sriov-vlan1001"))}}
	object.Spec.Containers[0].Resources.Claims = []corev1.ResourceClaim{{Name: "net"}}
	e.createPod(object)
	e.eventually("event of the pod", func() string { return says(strings.Join(e.events(user), "\n"), p.pod) })
	if p.journal {
		e.deletePods(user)
		return
	}
	// The pod and its claim remain until an agent with all privileges has released the device.
	require.NoError(e, e.Client.CoreV1().Pods(e.ns).Delete(e.ctx, user, metav1.DeleteOptions{}))
}
