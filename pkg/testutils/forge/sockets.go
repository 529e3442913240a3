// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package forge

import (
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Socket is a way to send raw frames.
type Socket string

const (
	// Packet is a packet socket.
	Packet Socket = "packet"
	// Bypass is one with PACKET_QDISC_BYPASS, which also tells the kernel a wrong protocol.
	Bypass Socket = "bypass"
	// XDP is an AF_XDP socket.
	XDP Socket = "xdp"
)

// Send sends the frames through a link of the thread's network namespace. A dropped frame is no error.
func (s Socket) Send(link string, frames ...Frame) error {
	return s.repeat(link, frames, func() bool { return false })
}

func (s Socket) repeat(link string, frames []Frame, more func() bool) error {
	found, err := net.InterfaceByName(link)
	if err != nil {
		return err
	}
	family := unix.AF_PACKET
	if s == XDP {
		family = unix.AF_XDP
	}
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open the %s socket: %w", s, err)
	}
	defer unix.Close(fd)
	if s == XDP {
		return sendXDP(fd, found.Index, frames)
	}
	to := &unix.SockaddrLinklayer{Ifindex: found.Index}
	if s == Bypass {
		to.Protocol = 0xb588 // the experimental EtherType 88b5, in network order
		if err := unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_QDISC_BYPASS, 1); err != nil {
			return err
		}
	}
	for again := true; again; again = more() {
		for _, frame := range frames {
			if err := unix.Sendto(fd, frame, 0, to); err != nil && !errors.Is(err, unix.ENOBUFS) {
				return err
			}
		}
	}
	return nil
}

// Flood sends the frames through one packet socket, again and again until more returns false.
func Flood(link string, frames []Frame, more func() bool) error {
	return Packet.repeat(link, frames, more)
}

const ringSize, chunkSize = 32, 2048

func sendXDP(fd, index int, frames []Frame) error {
	const readWrite = unix.PROT_READ | unix.PROT_WRITE
	memory, err := unix.Mmap(-1, 0, ringSize*chunkSize, readWrite, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		return err
	}
	defer unix.Munmap(memory)
	region := unix.XDPUmemReg{Addr: uint64(uintptr(unsafe.Pointer(&memory[0]))), Len: uint64(len(memory)), Size: chunkSize}
	var offsets unix.XDPMmapOffsets
	size := uint32(unsafe.Sizeof(offsets))
	err = unix.SetsockoptString(fd, unix.SOL_XDP, unix.XDP_UMEM_REG,
		unsafe.String((*byte)(unsafe.Pointer(&region)), unsafe.Sizeof(region)))
	for _, ring := range []int{unix.XDP_UMEM_FILL_RING, unix.XDP_UMEM_COMPLETION_RING, unix.XDP_TX_RING} {
		err = errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_XDP, ring, ringSize))
	}
	if _, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_XDP, unix.XDP_MMAP_OFFSETS,
		uintptr(unsafe.Pointer(&offsets)), uintptr(unsafe.Pointer(&size)), 0); errno != 0 || err != nil {
		return fmt.Errorf("set the rings up: %w, %w", err, errno)
	}
	ring, err := unix.Mmap(fd, unix.XDP_PGOFF_TX_RING, int(offsets.Tx.Desc)+ringSize*int(unsafe.Sizeof(unix.XDPDesc{})),
		readWrite, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	defer unix.Munmap(ring)
	if err := unix.Bind(fd, &unix.SockaddrXDP{Flags: unix.XDP_COPY, Ifindex: uint32(index)}); err != nil {
		return fmt.Errorf("bind the socket: %w", err)
	}
	descriptors := (*[ringSize]unix.XDPDesc)(unsafe.Pointer(&ring[offsets.Tx.Desc]))
	for n, frame := range frames {
		descriptors[n] = unix.XDPDesc{Addr: uint64(n * chunkSize), Len: uint32(copy(memory[n*chunkSize:], frame))}
		atomic.AddUint32((*uint32)(unsafe.Pointer(&ring[offsets.Tx.Producer])), 1)
		if err := unix.Sendto(fd, nil, unix.MSG_DONTWAIT, nil); err != nil && !errors.Is(err, unix.EBUSY) {
			return err
		}
	}
	return nil
}
