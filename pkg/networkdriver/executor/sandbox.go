// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Sandbox is one sandbox of a pod, as the runtime reports it.
type Sandbox struct {
	// ID is the runtime's name for the sandbox.
	ID     string
	PodUID kubetypes.UID
	// PodNamespace and PodName name the pod in messages.
	PodNamespace, PodName string
	// NetNS is the path of the sandbox's network namespace. It is empty if the sandbox was stopped or is on the host
	// network.
	NetNS string
	// Handler is the runtime handler that the pod's RuntimeClass names. It is empty for the default runtime.
	Handler string
	// Populated is true if the sandbox has containers. A leftover sandbox has none. Only [Executor.Synchronize] reads
	// it.
	Populated bool
	// Ran is true if a container was running in the sandbox when the runtime last listed all sandboxes. That container
	// may have started while the agent was down.
	Ran bool
}

// Pod is the pod's namespace and name.
func (s Sandbox) Pod() string { return s.PodNamespace + "/" + s.PodName }

// Alive reports whether the sandbox has a network namespace that devices can be attached to.
func (e *Executor) Alive(s Sandbox) bool { return e.deps.Links.CheckNetNS(s.NetNS) == nil }

// holds adds the sandbox's identity to a link's attachment.
func (s Sandbox) holds(found *types.Attachment) *types.Attachment {
	a := *found
	a.SandboxID, a.NetNS = s.ID, s.NetNS
	return &a
}

// podOf returns a Sandbox that identifies only the device's pod.
func podOf(row *tables.DRAAllocation) Sandbox {
	return Sandbox{PodUID: row.PodUID, PodNamespace: row.ClaimNamespace, PodName: row.PodName}
}

// PreparedPods returns the pod of each prepared device.
func (e *Executor) PreparedPods() (pods []kubetypes.UID) {
	for row := range e.table.All(e.db.ReadTxn()) {
		pods = append(pods, row.PodUID)
	}
	return pods
}
