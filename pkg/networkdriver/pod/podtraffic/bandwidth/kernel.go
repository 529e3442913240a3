// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bandwidth

import (
	"log/slog"

	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Queues reads and sets the limits of interfaces in pods.
type Queues interface {
	// Has reports whether the interface has exactly that limit.
	Has(podinterface.Interface, types.Bandwidth) bool
	// HasOwnQdisc reports whether the pod has given the interface a root qdisc.
	HasOwnQdisc(podinterface.Interface) bool
	// Set gives the interface the limit. The zero value removes a limit.
	Set(podinterface.Interface, types.Bandwidth) error
}

// KernelQueues implements [Queues] on the real kernel.
type KernelQueues struct{ Logger *slog.Logger }

// Has implements [Queues].
func (k KernelQueues) Has(i podinterface.Interface, limit types.Bandwidth) bool {
	return targetOf(i).has(k.Logger, limit)
}

// HasOwnQdisc implements [Queues].
func (k KernelQueues) HasOwnQdisc(i podinterface.Interface) bool {
	return targetOf(i).hasOwnQdisc(k.Logger)
}

// Set implements [Queues].
func (k KernelQueues) Set(i podinterface.Interface, limit types.Bandwidth) error {
	return targetOf(i).set(k.Logger, limit)
}
