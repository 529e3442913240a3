// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

// SetDown takes the device's link down if it is on the host, so that a later [Mover.Attach] does not have to wait for
// the driver to close it. [Mover.Detach] restores the link's state. A failure only makes the attach slower, so SetDown
// logs it and returns no error.
func (m *Mover) SetDown(dev types.Device) {
	if err := m.SetDownIn("", dev); err != nil && !errors.Is(err, ErrLinkGone) {
		m.log.Warn("Cannot take an interface down before its move into a pod", "device", dev.IfName(), "error", err)
	}
}

// SetDownIn takes the device's link down, on the host or in the namespace at the path, which may be empty. It fails if the
// link is in neither.
func (m *Mover) SetDownIn(netnsPath string, dev types.Device) error {
	host, err := m.OpenHost()
	if err != nil {
		return err
	}
	defer host.Close()
	if err := setDown(host, dev); netnsPath == "" || !errors.Is(err, ErrLinkGone) {
		return err
	}
	return m.WithPod(netnsPath, func(_, pod *nic.Place) error { return setDown(pod, dev) })
}

func setDown(place *nic.Place, dev types.Device) error {
	link, err := place.Find(dev.Link(), nil)
	if link == nil {
		if err != nil {
			return err
		}
		return ErrLinkGone
	}
	return place.Change(link.Attrs().Index, rtlink.Change{Mask: unix.IFF_UP})
}
