// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package rtlink

import (
	"errors"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// ReplaceAddr adds an address to a link, or updates its lifetimes if the link has it already.
func (c *Conn) ReplaceAddr(index int, addr *netlink.Addr) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	return h.AddrReplace(byIndex(index), addr)
}

// DeleteAddr removes an address from a link. It is not an error if the link does not have the address.
func (c *Conn) DeleteAddr(index int, addr *netlink.Addr) error {
	h, err := c.library()
	if err != nil {
		return err
	}
	if err := h.AddrDel(byIndex(index), addr); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return err
	}
	return nil
}
