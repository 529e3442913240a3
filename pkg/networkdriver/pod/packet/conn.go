// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package packet sends and receives Ethernet frames on an interface in a pod, whether or not the interface has an
// address.
package packet

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
)

// maxPayload is the size of the receive buffer. The end of a longer frame is cut off.
const maxPayload = 1500

const ethernetHeaderLen = 14

// Broadcast returns the hardware address of all hosts on an L2 segment.
func Broadcast() net.HardwareAddr { return net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff} }

// Filter selects the frames that have certain bytes at certain offsets of their payload. The kernel applies it, so
// other traffic costs the agent nothing.
type Filter map[int][]byte

// program compiles filters to a classic BPF program that accepts what any of them selects.
func program(filters []Filter) (all []unix.SockFilter) {
	for _, f := range filters {
		var part []unix.SockFilter
		for offset, bytes := range f {
			for i, b := range bytes {
				part = append(part,
					unix.SockFilter{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: uint32(offset + i)},
					unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: uint32(b)})
			}
		}
		for i := 1; i < len(part); i += 2 {
			part[i].Jf = uint8(len(part) - i) // to the next filter
		}
		all = append(append(all, part...), unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: maxPayload})
	}
	return append(all, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K})
}

// Conn is a packet socket for one EtherType on one interface. It keeps the network namespace alive until it is closed.
type Conn struct {
	file    *os.File
	raw     syscall.RawConn
	address unix.SockaddrLinklayer
	// headerTail is the source address and EtherType of a socket from [OpenAs], whose frames include their header.
	headerTail []byte
}

func networkOrder(n uint16) uint16 { return n<<8 | n>>8 }

// Open opens a socket on the interface with the given index. The socket receives what any filter selects. A nil
// filter selects nothing.
func Open(netns string, index int, etherType uint16, filters ...Filter) (*Conn, error) {
	filters = slices.DeleteFunc(slices.Clone(filters), func(f Filter) bool { return f == nil })
	return open(netns, index, unix.SOCK_DGRAM, etherType, filters...)
}

func open(netns string, index, kind int, etherType uint16, filters ...Filter) (*Conn, error) {
	ns, err := netnamespace.Open(netns)
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	var fd int
	err = ns.Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_PACKET, kind|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open a packet socket in network namespace %q: %w", netns, err)
	}
	c := &Conn{
		file:    os.NewFile(uintptr(fd), "packet socket"),
		address: unix.SockaddrLinklayer{Ifindex: index, Protocol: networkOrder(etherType)},
	}
	c.raw, err = c.file.SyscallConn()
	if err == nil && len(filters) > 0 {
		program := program(filters)
		err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
			&unix.SockFprog{Len: uint16(len(program)), Filter: &program[0]})
		if err == nil {
			err = unix.Bind(fd, &c.address)
		}
	}
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("listen on interface %d in network namespace %q: %w", index, netns, err)
	}
	return c, nil
}

// Join makes the interface accept the frames for a multicast address until the socket is closed.
func (c *Conn) Join(group net.HardwareAddr) (err error) {
	request := unix.PacketMreq{Ifindex: int32(c.address.Ifindex), Type: unix.PACKET_MR_MULTICAST}
	request.Alen = uint16(copy(request.Address[:], group))
	closed := c.raw.Control(func(fd uintptr) {
		err = unix.SetsockoptPacketMreq(int(fd), unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &request)
	})
	return errors.Join(closed, os.NewSyscallError("setsockopt", err))
}

// Close closes the socket.
func (c *Conn) Close() { _ = c.file.Close() }

// Send sends one frame. A frame that the kernel drops, as it does without a carrier, is lost without an error.
func (c *Conn) Send(to net.HardwareAddr, payload []byte) error {
	address := c.address
	address.Halen = uint8(copy(address.Addr[:], to))
	if c.headerTail != nil {
		payload = slices.Concat(to, c.headerTail, payload)
	}
	var err error
	if closed := c.raw.Control(func(fd uintptr) { err = unix.Sendto(int(fd), payload, 0, &address) }); closed != nil {
		return closed
	}
	if errors.Is(err, unix.ENOBUFS) || errors.Is(err, unix.EAGAIN) {
		return nil
	}
	return os.NewSyscallError("sendto", err)
}

// Frame is a received frame.
type Frame struct {
	From    net.HardwareAddr
	Payload []byte
}

// Receive returns the next frame, or nil if none arrives before the deadline.
func (c *Conn) Receive(ctx context.Context, deadline time.Time) (*Frame, error) {
	if err := c.file.SetReadDeadline(deadline); err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, panics.Guard(func() { _ = c.file.SetReadDeadline(time.Now()) }))()
	buffer := make([]byte, maxPayload)
	for {
		var n int
		var sender unix.Sockaddr
		var failure error
		err := c.raw.Read(func(fd uintptr) bool {
			n, sender, failure = unix.Recvfrom(int(fd), buffer, 0)
			return !errors.Is(failure, unix.EAGAIN)
		})
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil, ctx.Err()
		case err != nil:
			return nil, err
		case failure != nil:
			return nil, os.NewSyscallError("recvfrom", failure)
		}
		// The socket also gets frames of the VLANs on its interface.
		from, ok := sender.(*unix.SockaddrLinklayer)
		switch {
		case !ok || from.Ifindex != c.address.Ifindex:
		case c.headerTail != nil && from.Pkttype != unix.PACKET_OUTGOING: // the filter has checked the length
			return &Frame{From: from.Addr[:len(Broadcast())], Payload: buffer[ethernetHeaderLen:n]}, nil
		case c.headerTail == nil && from.Pkttype != unix.PACKET_OTHERHOST:
			return &Frame{From: from.Addr[:len(Broadcast())], Payload: buffer[:n]}, nil
		}
	}
}
