// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package types

import kubetypes "k8s.io/apimachinery/pkg/types"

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
	// Populated is true if the sandbox has containers. A leftover sandbox has none. Only the executor's SynchronizeFor reads
	// it.
	Populated bool
	// Ran is true if a container was running in the sandbox when the runtime last listed all sandboxes. That container
	// may have started while the agent was down.
	Ran bool
}

// Pod is the pod's namespace and name.
func (s Sandbox) Pod() string { return s.PodNamespace + "/" + s.PodName }
