// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
)

const (
	minKubernetes = "1.34"
	minKernel     = "5.14"
	// kubeletWithoutDeadlock has the fix of Kubernetes issue 133920.
	kubeletWithoutDeadlock = "1.34.2"
	// talosWithNRI is the first Talos that does not turn NRI off in its containerd.
	talosWithNRI = "1.14"
	runtimePage  = "Documentation/installation/requirements.md#prepare-the-container-runtime"
)

// runtimes has, by the name that kubelet reports, the first version that has NRI and CDI, and the first one in which
// both are on by default.
var runtimes = map[string]struct{ has, enables string }{
	"containerd": {"1.7", "2.0"},
	"cri-o":      {"1.28", "1.30"},
}

// byNodes maps a message to the nodes that it applies to, so that a large cluster does not repeat it.
type byNodes map[string][]string

func (b byNodes) add(node, format string, args ...any) {
	message := printable(fmt.Sprintf(format, args...))
	b[message] = append(b[message], node)
}

// lines returns each message after the prefix and its nodes.
func (b byNodes) lines(prefix string) (lines []string) {
	for _, message := range slices.Sorted(maps.Keys(b)) {
		lines = append(lines, prefix+someOf(b[message])+": "+message)
	}
	return lines
}

// someOf lists the first few names.
func someOf(names []string) string {
	const shown = 3
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

// nodeChecks collects why an agent cannot work on a node, and why it might not.
type nodeChecks struct{ refusals, warnings byNodes }

// checkNodes checks the nodes on which the agent's pod would run.
func checkNodes(nodes []corev1.Node, agent corev1.PodSpec, architectures []string) (warnings []string, _ error) {
	selector := nodeaffinity.GetRequiredNodeAffinity(&corev1.Pod{Spec: agent})
	checks := nodeChecks{byNodes{}, byNodes{}}
	selected := 0
	for _, node := range nodes {
		match, err := selector.Match(&node)
		if err != nil {
			return nil, fmt.Errorf("agent.affinity: %w", err)
		}
		if match {
			selected++
			checks.checkNode(&node, architectures)
			checks.checkRuntime(&node)
		}
	}
	if selected == 0 {
		return nil, errors.New("the agent would run on no node: add a Linux node, or correct the Helm values " +
			"agent.nodeSelector and agent.affinity")
	}
	if len(checks.refusals) > 0 {
		return nil, fmt.Errorf("the driver cannot work on these nodes:\n%s\nTo leave nodes out, set agent.nodeSelector "+
			"in a file and pass it as VALUES=FILE", strings.Join(checks.refusals.lines("  "), "\n"))
	}
	return checks.warnings.lines("Warning: "), nil
}

func (c nodeChecks) checkNode(node *corev1.Node, architectures []string) {
	info := node.Status.NodeInfo
	if before(info.KubeletVersion, minKubernetes) {
		c.refusals.add(node.Name, "kubelet is %s; upgrade it to %s or later", info.KubeletVersion, minKubernetes)
	} else if before(info.KubeletVersion, kubeletWithoutDeadlock) {
		c.warnings.add(node.Name, "kubelet %s stops preparing claims after 30 idle minutes, until it restarts; "+
			"upgrade it to %s or later", info.KubeletVersion, kubeletWithoutDeadlock)
	}
	if before(info.KernelVersion, minKernel) {
		c.refusals.add(node.Name, "the kernel is %s; upgrade it to %s or later", info.KernelVersion, minKernel)
	}
	if info.Architecture != "" && !slices.Contains(architectures, info.Architecture) {
		c.refusals.add(node.Name, "the CPU is %s, but the images are for %s (IMAGE_ARCHS)",
			info.Architecture, strings.Join(architectures, " and "))
	}
	if !slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	}) {
		c.warnings.add(node.Name, "the node is not ready, and the rollout may wait for it")
	}
}

func (c nodeChecks) checkRuntime(node *corev1.Node) {
	info := node.Status.NodeInfo
	name, release, _ := strings.Cut(info.ContainerRuntimeVersion, "://")
	runtime, known := runtimes[name]
	talos, isTalos := strings.CutPrefix(info.OSImage, talosImage)
	switch {
	case name == "docker":
		c.refusals.add(node.Name, "Docker does not tell NRI plugins of pods; use containerd or CRI-O")
	case !known:
		c.warnings.add(node.Name, "the container runtime %q is unknown; it needs NRI and CDI",
			info.ContainerRuntimeVersion)
	case before(release, runtime.has):
		c.refusals.add(node.Name, "%s %s lacks NRI or CDI; upgrade it to %s or later", name, release, runtime.enables)
	case before(release, runtime.enables):
		c.warnings.add(node.Name, "%s %s needs NRI and CDI turned on, unless you have done that; see %s",
			name, release, runtimePage)
	case isTalos && before(talos, talosWithNRI):
		c.warnings.add(node.Name, "%s needs NRI turned on in its machine configuration, unless you have done that",
			info.OSImage)
	}
}

// before reports whether a version is known to be older than the limit. It ignores suffixes such as -k3s1.
func before(text, limit string) bool {
	v, err := version.ParseGeneric(text)
	return err == nil && v.LessThan(version.MustParseGeneric(limit))
}
