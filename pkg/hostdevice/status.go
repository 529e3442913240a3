// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package hostdevice

import (
	"context"
	"errors"
	"fmt"

	"github.com/containernetworking/cni/pkg/types"
)

// status returns an error if the plugin cannot serve ADD requests.
func (c *call) status(ctx context.Context) error {
	var errs []error
	if err := c.store.writable(); err != nil {
		errs = append(errs, fmt.Errorf("the state directory %s is not writable: %w", c.node.StateDir, err))
	}
	plugins := []string{subPlugin, staticIPAM}
	if c.conf.ipamType != "" {
		plugins[1] = c.conf.ipamType
	}
	for _, plugin := range plugins {
		if _, err := c.exec(nil).find(plugin); err != nil {
			errs = append(errs, err)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return errorf(types.ErrPluginNotAvailable, "%w", err)
	}
	conf, err := c.conf.forSubPlugin("", nil)
	if err != nil {
		return err
	}
	_, err = c.exec(nil).run(ctx, "STATUS", subPlugin, conf)
	return err
}
