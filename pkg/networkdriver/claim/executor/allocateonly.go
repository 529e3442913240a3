// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// A CNI plugin moves an allocate-only device into its pod before the runtime reports the sandbox, and returns the
// device when the sandbox stops. Where the driver would move or change an ordinary device, it only inspects an
// allocate-only device. When the claim is released, the driver restores whatever the plugin left changed, as it does
// after any pod.

// errNotTaken refuses a sandbox that would run without its device.
var errNotTaken = problem.NotMovedByCNI.Wrap(
	errors.New("no CNI plugin has brought the device into the pod: the pod's annotation k8s.v1.cni.cncf.io/networks has to name a " +
		"NetworkAttachmentDefinition whose annotation k8s.v1.cni.cncf.io/resourceName is the device's pool"))

// findTaken describes the link that a CNI plugin has moved into the pod.
func (h *Host) findTaken(ctx context.Context, netns string, dev types.Device) (*types.Attachment, error) {
	seen, err := h.Locate(ctx, netns, dev)
	if err == nil && seen.Place != links.InPod {
		err = errNotTaken
	}
	return seen.Attachment, err
}

// checkTakeable returns an error if a CNI plugin could not take the device.
func checkTakeable(dev types.Device) error {
	if _, ok := dev.Attrs()[types.AttributeMultusDeviceID]; !ok || dev.Link().IsZero() {
		return errors.New("the device's pool has the mode AllocateOnly, which is for devices with a PCI address and an interface that a CNI plugin can take")
	}
	return nil
}

// errNotReturned means that the CNI plugin still has to return the link. If the driver moved the link, the plugin's DEL
// would fail and the pod could not terminate.
var errNotReturned = errors.New("its interface is not on the host, because a CNI plugin has moved it")

// checkReturned returns an error if a CNI plugin has not finished with the device yet.
func (h *Host) checkReturned(ctx context.Context, dev types.Device) error {
	if key := device.InfoOf(dev).OwnerKey; key != "" {
		if err := h.Owners.CheckFree(key); err != nil {
			return fmt.Errorf("the device is not released yet: %w", err)
		}
	}
	seen, err := h.Locate(ctx, "", dev)
	if err == nil && seen.Place == links.Elsewhere {
		err = fmt.Errorf("the device is not released yet: %w", errNotReturned)
	}
	return err
}

// setUpForPlugin changes only the host's multipath routes, which the plugin's move would delete.
func (h *Host) setUpForPlugin(ctx context.Context, dev types.Device) error {
	err := h.checkReturned(ctx, dev)
	if removeHops := device.InfoOf(dev).RemoveHops; err == nil && removeHops != nil {
		return removeHops()
	}
	return err
}

// takeOver makes the driver the owner of a device that its CNI plugin has finished with, and restores the link. If the
// plugin was killed or lost its record of the device, the kernel returns the link to the host network namespace when
// the pod's namespace is deleted, and the link keeps the name that it had in the pod.
func (h *Host) takeOver(ctx context.Context, dev types.Device) error {
	if err := h.checkReturned(ctx, dev); err != nil {
		return err
	}
	if key := device.InfoOf(dev).OwnerKey; key != "" {
		if _, err := h.Owners.Take(key, dev.IfName()); err != nil {
			return err
		}
	}
	return h.Detach(ctx, "", dev)
}
