// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import (
	"context"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// Deferrable is a virtual [Extended] whose interface can be created inside its pod. A move between network namespaces
// takes many times longer than the creation, and holds the kernel's lock for all interfaces of the node.
type Deferrable interface {
	// SetupDeferred is [Extended.Setup], but may leave the creation of the interface to CreateIn.
	SetupDeferred(ctx context.Context, cfg types.DeviceConfig) (types.Device, error)
	// IsDeferred reports whether SetupDeferred did so. The interface is then deleted when it leaves a pod.
	IsDeferred() bool
	// CanCreate reports whether that was in this run of the agent. Otherwise CreateIn fails.
	CanCreate() bool
	// CreateIn creates the interface in a pod that does not have it. The caller gives it its alias and group 0, in one
	// request with its other settings; until then, the interface counts as a leftover. CreateIn scans and repairs
	// nothing. After an error, call SetupDeferred again, which repairs or explains the cause.
	CreateIn(pod *nic.Place, cfg types.DeviceConfig) (netlink.Link, error)
}

// Deferred returns the device that a table row holds if its interface exists only inside a pod, and otherwise nil.
func Deferred(d types.Device) Deferrable {
	if d, ok := d.(Deferrable); ok && d.IsDeferred() {
		return d
	}
	return nil
}
