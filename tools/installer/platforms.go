// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package installer

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// talosImage starts the name of the operating system of a Talos node, as in "Talos (v1.13.2)".
const talosImage = "Talos ("

// platformOf returns the name of the chart's values file for a node's platform, or "". No node shows whether EKS uses
// an overlay network, so eks-overlay is never returned.
func platformOf(node *corev1.Node) string {
	info := node.Status.NodeInfo
	_, build, _ := strings.Cut(info.KubeletVersion, "+") // as in v1.35.1+rke2r1
	for _, name := range []string{"k3s", "rke2", "k0s"} {
		if strings.HasPrefix(build, name) {
			return name
		}
	}
	switch {
	case node.Labels["microk8s.io/cluster"] != "":
		return "microk8s"
	case node.Labels["node.openshift.io/os_id"] != "":
		return "openshift"
	case strings.HasPrefix(info.OSImage, talosImage):
		return "talos"
	case strings.HasPrefix(info.OSImage, "Container-Optimized OS"):
		return "gke-cos"
	}
	return ""
}

// platformFiles returns the chart's values files for the platforms of the nodes.
func platformFiles(nodes []corev1.Node) (files []string) {
	for _, node := range nodes {
		if name := platformOf(&node); name != "" {
			files = append(files, "platforms/"+name+".yaml")
		}
	}
	slices.Sort(files)
	return slices.Compact(files)
}
