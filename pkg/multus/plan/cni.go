// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func (a *attachment) ignores(key string) bool {
	return slices.Contains(strings.Split(a.template.Annotations[multus.IgnoredKeysAnnotation], ","), key)
}

// dropIgnoredKeys removes from the selection what had no effect under Multus, and returns a warning for each key.
func (a *attachment) dropIgnoredKeys() (warnings []string) {
	warn := func(text string) { warnings = append(warnings, fmt.Sprintf("network %s: %s", a.Network, text)) }
	for _, key := range a.UnknownKeys {
		if strings.EqualFold(key, "gateway") {
			warn(`the key "gateway" has no effect, as with Multus; to move the default route, write default-route`)
		} else {
			warn(fmt.Sprintf("the unknown key %.64q has no effect", key))
		}
	}
	if len(a.IPs) > 0 && a.ignores("ips") {
		a.IPs = nil
		warn(`the key "ips" has no effect, as with Multus; give the network the IPAM type static`)
	}
	if a.MAC != "" && a.ignores("mac") {
		a.MAC = ""
		warn(`the key "mac" has no effect, because none of the network's CNI plugins sets a MAC address`)
	}
	return warnings
}

func (a *attachment) addsIPs() bool { return a.template.Annotations[multus.AddIPsAnnotation] == "true" }

// cni returns the template's parameter cni, completed with what depends on the pod.
func (a *attachment) cni() types.CNIConfig {
	cni := a.config.CNISettings()
	cni.ReplaceDefaultRoutes = a.podReplacesDefault
	cni.Before = nil
	for _, s := range a.later {
		if types.ValidatePodIfName(s.Interface) == nil { // The selection itself reports an invalid name.
			cni.Before = append(cni.Before, s.Interface)
		}
	}
	if len(a.IPs) > 0 && len(a.config.Addresses) > 0 && !a.addsIPs() {
		cni.Gateways = nil // They belong to the addresses that the pod replaces.
	}
	return cni
}
