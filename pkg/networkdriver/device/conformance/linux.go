// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package conformance

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/nic"
)

// etherType is 0x88b5, which IEEE 802 reserves for experiments, in the byte order in which a little-endian machine
// passes it to the kernel.
const etherType = 0xb588

// linux is the [Kernel] that the process runs on.
type linux struct{ nic.Linux }

func (linux) NewNamespace() (*netnamespace.Namespace, error) { return netnamespace.New() }

func (linux) Connect(
	ns *netnamespace.Namespace, from, to *netlink.LinkAttrs, filter net.HardwareAddr,
) (Connection, error) {
	s := &packetSocket{payload: []byte(rand.Text() + rand.Text())}
	s.destination = unix.SockaddrLinklayer{Protocol: etherType, Ifindex: from.Index, Halen: uint8(len(to.HardwareAddr))}
	copy(s.destination.Addr[:], to.HardwareAddr)
	err := ns.Do(func() (err error) {
		s.fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open a packet socket: %w", err)
	}
	if err := s.listen(to, filter); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// packetSocket is a [Connection] that sends and receives on one socket.
type packetSocket struct {
	fd          int
	destination unix.SockaddrLinklayer
	payload     []byte
}

func (s *packetSocket) listen(on *netlink.LinkAttrs, filter net.HardwareAddr) error {
	if err := unix.Bind(s.fd, &unix.SockaddrLinklayer{Protocol: etherType, Ifindex: on.Index}); err != nil {
		return fmt.Errorf("listen on %s: %w", on.Name, err)
	}
	if filter == nil {
		return nil
	}
	copy(s.destination.Addr[:], filter)
	request := &unix.PacketMreq{
		Ifindex: int32(on.Index), Type: unix.PACKET_MR_UNICAST, Alen: uint16(len(filter)), Address: s.destination.Addr,
	}
	if err := unix.SetsockoptPacketMreq(s.fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, request); err != nil {
		return fmt.Errorf("add a MAC filter to %s: %w", on.Name, err)
	}
	return nil
}

func (s *packetSocket) Send() error { return unix.Sendto(s.fd, s.payload, 0, &s.destination) }

func (s *packetSocket) Received() bool {
	frame := make([]byte, 128)
	n, _, err := unix.Recvfrom(s.fd, frame, 0)
	return err == nil && bytes.HasPrefix(frame[:n], s.payload)
}

func (s *packetSocket) Close() { _ = unix.Close(s.fd) }
