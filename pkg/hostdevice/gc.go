// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"context"
	"errors"
	"fmt"

	"github.com/containernetworking/cni/pkg/types"
)

// gc releases the network's attachments that the runtime no longer knows.
func (c *call) gc(ctx context.Context) error {
	if !c.conf.hasAttachments {
		return errorf(types.ErrInvalidNetworkConfig,
			"network %q: %s is missing: GC releases nothing without the list of valid attachments",
			c.conf.name, fieldAttachments)
	}
	valid := map[attachment]bool{}
	for _, a := range c.conf.validAttachments {
		valid[attachment{a.ContainerID, a.IfName}] = true
	}
	host, err := c.openHost()
	if err != nil {
		return err
	}
	defer host.Close()
	records, broken, err := c.store.list()
	if err != nil {
		return err
	}
	for _, err := range broken {
		c.log.Warn("Cannot read an attachment record", "error", err)
	}
	var errs []error
	for _, r := range records {
		if r.Network != c.conf.name || valid[r.attachment()] {
			continue
		}
		c.log.Info("Releasing an attachment that the runtime no longer knows",
			"nic", r.NIC.String(), "oldContainerID", r.ContainerID, "oldInterface", r.IfName)
		if err := c.releaseAttachment(ctx, host, r.attachment()); err != nil {
			errs = append(errs, fmt.Errorf("release interface %s of container %s: %w", r.IfName, r.ContainerID, err))
		}
	}
	return errors.Join(append(errs, c.store.sweep(), c.disownUnrecorded(ctx), c.ipam(ctx, "GC"))...)
}
