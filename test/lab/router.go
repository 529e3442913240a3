// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/test/lab/internal/netns"
)

// AdvertiseRouter sends one IPv6 router advertisement with the given lifetime from the uplinks' switch (RFC 4861,
// section 4.2). A lifetime of zero revokes it.
func (l *Lab) AdvertiseRouter(lifetime time.Duration) error {
	const routerAdvertisement = 134
	message := [16]byte{routerAdvertisement} // the kernel fills in the checksum
	binary.BigEndian.PutUint16(message[6:], uint16(lifetime.Seconds()))
	err := netns.Do(l.network.path(), func() error {
		// Otherwise the switch's neighbour advertisements would lack the router flag, and hosts would drop the route.
		if err := os.WriteFile("/proc/sys/net/ipv6/conf/"+uplinkBridge+"/forwarding", []byte("1"), 0); err != nil {
			return err
		}
		bridge, err := net.InterfaceByName(uplinkBridge)
		if err != nil {
			return err
		}
		fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMPV6)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		// Hosts accept only advertisements that no router has forwarded.
		if err := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255); err != nil {
			return err
		}
		return unix.Sendto(fd, message[:], 0, &unix.SockaddrInet6{Addr: [16]byte(net.IPv6linklocalallnodes), ZoneId: uint32(bridge.Index)})
	})
	if err != nil {
		return fmt.Errorf("advertising a router on %s: %w", uplinkBridge, err)
	}
	return nil
}
