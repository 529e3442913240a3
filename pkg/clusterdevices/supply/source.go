// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package supply

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/managedby"
)

// EditClusterConfig says how to make a change of a ClusterConfig that lasts.
func EditClusterConfig(config *v2alpha1.CiliumNetworkDriverClusterConfig) string {
	return edit(config, "ndcc", config.Name)
}

// edit names the file of a config if a tool would revert kubectl's change. object is the config, or is generated from
// it.
func edit(object metav1.Object, shortKind, name string) string {
	if tool := managedby.Tool(object); tool != "" {
		kind := map[string]string{"ndcc": "ClusterConfig", "ndnc": "NodeConfig"}[shortKind]
		return "edit the file from which " + tool + " applies " + kind + " " + name
	}
	return "kubectl edit " + shortKind + " " + name
}
