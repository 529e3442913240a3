// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nri

import (
	"maps"
	"slices"
	"strings"

	"github.com/containerd/nri/pkg/api"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
)

// addDefaults adds the variables that neither the container's spec nor its image sets. A CDI spec cannot do this: it
// knows only one claim, and its values replace the container's own.
func addDefaults(adjustment *api.ContainerAdjustment, ctr *api.Container, variables map[string]string) {
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		if !slices.ContainsFunc(ctr.GetEnv(), func(own string) bool { return strings.HasPrefix(own, name+"=") }) {
			adjustment.AddEnv(name, variables[name])
		}
	}
}

// resourceVariables returns the device plugin's variables for a container of a pod that is written for Multus.
func (h *Hooks) resourceVariables(pod *api.PodSandbox, ctr *api.Container) map[string]string {
	devices := multus.ResourceDevicesIn(pod.GetAnnotations())
	if devices == nil {
		return nil
	}
	return devices.Variables(ctr.GetName(), h.PCIAddresses(kubetypes.UID(pod.GetUid())))
}
