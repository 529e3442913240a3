// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package sriov

import (
	"errors"
	"fmt"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/internal/kernel/tempns"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// unpluggedTime lets udev report an interface's removal before its return. NetworkManager would otherwise combine the
// new interface with the old properties.
const unpluggedTime = time.Second

// Replug needs no journal entry, unlike a driver rebind, because the kernel returns the interfaces after a crash.
func (k rtnetlink) Replug(indexes ...int) error {
	return tempns.With(func(netns string) error {
		outside, err := nic.Open(k.log, netns, "")
		if err != nil {
			return err
		}
		defer outside.Close()
		return k.with(func(host *nic.Place) (errs error) {
			var moved []netlink.Link
			for _, index := range indexes {
				l, err := host.RequireIndex(index)
				if err == nil {
					err = host.Change(index, rtlink.Change{To: outside.NS})
				}
				if errs = errors.Join(errs, err); err == nil {
					moved = append(moved, l)
				}
			}
			time.Sleep(unpluggedTime)
			for _, before := range moved {
				l, err := outside.RequireName(before.Attrs().Name)
				if err == nil {
					err = outside.Change(l.Attrs().Index, rtlink.Change{To: host.NS})
				}
				if err != nil {
					errs = errors.Join(errs, fmt.Errorf("return %s to the host: %w", before.Attrs().Name, err))
				}
			}
			return errs
		})
	})
}
