// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicehealth

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
)

// MissedEviction explains why a pod that has asked for its device through a limit stays on it, although the pool's
// faultEffect evicts other pods. It returns "" if no eviction is due, or if Kubernetes evicts this pod too. Before 1.38,
// the eviction controller reads only a pod's spec.resourceClaims. kubernetes may be nil.
func MissedEviction(h *tables.DeviceHealth, pool v2alpha1.CiliumNetworkDriverDevicePoolConfig,
	kubernetes *version.Version,
) string {
	evicts := func(t resourceapi.DeviceTaint) bool { return t.Effect == resourceapi.DeviceTaintEffectNoExecute }
	if kubernetes == nil || kubernetes.AtLeast(version.MajorMinor(1, 38)) ||
		!slices.ContainsFunc(Taints(h, pool.FaultEffect), evicts) {
		return ""
	}
	return "Kubernetes before 1.38 evicts no pod that asks through a limit, so this one stays until it is deleted"
}
