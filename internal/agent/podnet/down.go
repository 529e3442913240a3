// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package podnet

import (
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// SetDown takes the device's link down if it is on the host, so that a later [Mover.Attach] does not have to wait for
// the driver to close it. [Mover.Detach] restores the link's state. A failure only makes the attach slower, so SetDown
// logs it and returns no error.
func (m *Mover) SetDown(dev types.Device) {
	if err := m.setDown(dev); err != nil {
		m.log.Warn("Cannot take an interface down before its move into a pod", "device", dev.IfName(), "error", err)
	}
}

func (m *Mover) setDown(dev types.Device) error {
	host, err := m.openHost()
	if err != nil {
		return err
	}
	defer host.Close()
	link, err := host.Find(dev.Link(), nil)
	if err != nil || link == nil {
		return err
	}
	return host.Change(link.Attrs().Index, rtlink.Change{Mask: unix.IFF_UP})
}
