// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package supply

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/managedby"
)

// EditClusterConfig tells the user how to edit a ClusterConfig so that no tool reverts the edit.
func EditClusterConfig(config *v2alpha1.CiliumNetworkDriverClusterConfig) string {
	return editAdvice(config, "ndcc", config.Name)
}

// editAdvice returns a kubectl command or, if a tool manages the config, the advice to edit its file. object is the
// config, or a NodeConfig that was generated from it.
func editAdvice(object metav1.Object, shortKind, name string) string {
	if tool := managedby.Tool(object); tool != "" {
		kind := "NodeConfig"
		if shortKind == "ndcc" {
			kind = "ClusterConfig"
		}
		return "edit the file from which " + tool + " applies " + kind + " " + name
	}
	return "kubectl edit " + shortKind + " " + name
}
