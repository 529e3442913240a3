// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package nri

import (
	"maps"
	"slices"
	"strings"

	"github.com/containerd/nri/pkg/api"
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
