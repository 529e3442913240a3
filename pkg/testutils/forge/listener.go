// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package forge

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// Plain returns a broadcast with the EtherType for experiments, on which no host acts.
func Plain() Frame {
	return Host{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 0xfe}}.Ethernet(0x88b5, make([]byte, 46)...)
}

// To returns the frame with another destination.
func (f Frame) To(mac net.HardwareAddr) Frame { return slices.Concat(Frame(mac), f[6:]) }

// Listener is a packet socket that asks for as many frames as NET_RAW allows.
type Listener struct{ *os.File }

// Listen listens on a link of the thread's network namespace, in promiscuous mode and with the MAC filters.
func Listen(link string, filters ...net.HardwareAddr) (Listener, error) {
	found, err := net.InterfaceByName(link)
	if err != nil {
		return Listener{}, err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return Listener{}, fmt.Errorf("open a packet socket: %w", err)
	}
	join := func(kind uint16, mac net.HardwareAddr) error {
		request := unix.PacketMreq{Ifindex: int32(found.Index), Type: kind, Alen: uint16(len(mac))}
		copy(request.Address[:], mac)
		return unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &request)
	}
	all := binary.NativeEndian.Uint16(be(unix.ETH_P_ALL))
	err = errors.Join(unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: found.Index}),
		join(unix.PACKET_MR_PROMISC, nil))
	for _, mac := range filters {
		err = errors.Join(err, join(unix.PACKET_MR_UNICAST, mac))
	}
	if err != nil {
		return Listener{}, errors.Join(err, unix.Close(fd))
	}
	return Listener{os.NewFile(uintptr(fd), link)}, nil
}

// Until returns the marks of the frames that arrive before one with the mark last.
func (l Listener) Until(last string) (marks []string, _ error) {
	frame := make([]byte, chunkSize)
	for {
		n, err := l.Read(frame)
		if err != nil {
			return marks, err
		}
		if mark := Mark(frame[:n]); mark == last {
			return marks, nil
		} else if mark != "" {
			marks = append(marks, mark)
		}
	}
}
