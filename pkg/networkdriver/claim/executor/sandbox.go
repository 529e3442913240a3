// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Alive reports whether the sandbox has a network namespace that devices can be attached to.
func (e *Executor) Alive(s types.Sandbox) bool { return e.deps.Links.CheckNetNS(s.NetNS) == nil }

// HoldNetNS keeps the sandbox's network namespace until release is called. Pass the sandbox held to [Executor.Detach].
func (e *Executor) HoldNetNS(s types.Sandbox) (held types.Sandbox, release func()) {
	s.NetNS, release = e.deps.Links.HoldNetNS(s.NetNS)
	return s, release
}

// inSandbox adds the sandbox's identity to a link's attachment.
func inSandbox(s types.Sandbox, found *types.Attachment) *types.Attachment {
	a := *found
	a.SandboxID = s.ID
	a.NetNS = s.NetNS
	return &a
}

// podOf returns a Sandbox that identifies only the device's pod.
func podOf(row *tables.DRAAllocation) types.Sandbox {
	return types.Sandbox{PodUID: row.PodUID, PodNamespace: row.ClaimNamespace, PodName: row.PodName}
}

// PreparedPods returns the pod of each prepared device.
func (e *Executor) PreparedPods() (pods []kubetypes.UID) {
	for row := range e.table.All(e.db.ReadTxn()) {
		pods = append(pods, row.PodUID)
	}
	return pods
}
