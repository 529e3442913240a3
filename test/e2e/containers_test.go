// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package e2e

import (
	"fmt"
	"strings"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/cilium/networkdriver/test/lab"
)

// tasksDir has a directory for each sandbox and container of a node.
const tasksDir = "/run/containerd/io.containerd.runtime.v2.task/k8s.io"

// pidOf returns a shell expression for the process ID of a sandbox or container.
func pidOf(id string) string { return "$(cat " + tasksDir + "/" + id + "/init.pid)" }

// containerOf returns the ID of the pod's first container, or an empty string if it has none yet.
func containerOf(pod *corev1.Pod) string {
	if len(pod.Status.ContainerStatuses) == 0 {
		return ""
	}
	return strings.TrimPrefix(pod.Status.ContainerStatuses[0].ContainerID, "containerd://")
}

// kill kills a sandbox or container.
func (e *T) kill(n *lab.Node, id string) {
	e.Helper()
	e.onNode(n, "kill -KILL "+pidOf(id))
}

// inPod runs a script in the pod's container, and returns its output and whether it succeeded.
func (e *T) inPod(pod, script string) (string, bool) {
	e.Helper()
	return e.inContainer(e.getPod(pod), "sh -c '"+strings.ReplaceAll(script, `'`, `'\''`)+"'")
}

// inContainer uses nsenter, which has the same effect as an exec through the runtime and is much cheaper for the node.
func (e *T) inContainer(pod *corev1.Pod, command string) (string, bool) {
	e.Helper()
	require.NotEmpty(e, containerOf(pod), "container of pod %s: %+v", pod.Name, pod.Status)
	stdout, stderr, code, err := e.Node(pod.Spec.NodeName).Exec(e.ctx,
		"nsenter -t "+pidOf(containerOf(pod))+" -m -n -p "+command)
	require.NoError(e, err)
	return strings.TrimSpace(stdout + stderr), code == 0
}

// sandboxOf waits until the agent reports the pod's first device in a sandbox, and returns that sandbox's ID.
func (e *T) sandboxOf(pod string) string { return e.waitNextSandbox(pod, "") }

// waitNextSandbox is [T.sandboxOf] for a sandbox other than old.
func (e *T) waitNextSandbox(pod, old string) (id string) {
	e.Helper()
	e.eventually("the sandbox of pod "+pod, func() string {
		rows := e.allocationsOf(pod)
		if len(rows) == 0 || rows[0].Attachment == nil || rows[0].Attachment.SandboxID == old {
			return fmt.Sprintf("%+v", rows)
		}
		id = rows[0].Attachment.SandboxID
		return ""
	})
	return id
}

// waitNextContainer waits until the pod runs a container other than old.
func (e *T) waitNextContainer(pod, old string) {
	e.Helper()
	e.eventually("the next container of pod "+pod, func() string {
		if containerOf(e.getPod(pod)) == old {
			return "has not started"
		}
		return e.containerProblem(pod)
	})
}

// replaceSandbox kills a pod's sandbox, and waits until the pod runs in another one with its device.
func (e *T) replaceSandbox(pod string) {
	e.Helper()
	sandbox := e.sandboxOf(pod)
	container := containerOf(e.getPod(pod))
	e.kill(e.podNode(pod), sandbox)
	e.waitNextSandbox(pod, sandbox)
	e.waitNextContainer(pod, container)
}

// waitNoContainers waits until the node runs no sandbox and no container.
func (e *T) waitNoContainers(n *lab.Node) {
	e.Helper()
	e.eventually("containers", func() string { return e.onNode(n, "ls "+tasksDir) })
}
