// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package conformance

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/kernel"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

const (
	// etherType is 0x88b5, which IEEE 802 reserves for experiments, in the byte order in which a little-endian machine
	// passes it to the kernel.
	etherType = 0xb588
	// A frame is sent every sendInterval for at most sendTimeout, because a link takes a while to get its carrier.
	sendInterval = 100 * time.Millisecond
	sendTimeout  = 15 * time.Second
	// overhearTimeout is for frames that must not arrive, on links that have already passed one.
	overhearTimeout = 2 * time.Second
)

// Send implements [Node] for Ethernet interfaces. The frame is addressed to the peer, so it normally stays in the card.
func (h *Host) Send(ctx context.Context, from device.Device, _ types.DeviceConfig, peer device.Device) error {
	if peer == nil || from.Link().IsZero() || from.Info().LinkType == device.LinkInfiniBand {
		return ErrCannotSend
	}
	return h.send(ctx, from, peer, nil)
}

// Overhears implements [Node].
func (h *Host) Overhears(ctx context.Context, d, peer device.Device) (bool, error) {
	if d.Info().VF.Representor != "" { // The administrator's switch may flood the frames for an unknown address.
		return false, nil
	}
	unused := net.HardwareAddr{0x02, 0, 0, 0, 0, 0}
	_, _ = rand.Read(unused[1:])
	limited, cancel := context.WithTimeout(ctx, overhearTimeout)
	defer cancel()
	err := h.send(limited, peer, d, unused)
	if errors.Is(err, errNoFrame) {
		return false, ctx.Err()
	}
	return err == nil, err
}

var errNoFrame = errors.New("no frame")

// send sends frames to the peer's address, or to filter if that is not nil. The peer then adds that address.
func (h *Host) send(ctx context.Context, from, peer device.Device, filter net.HardwareAddr) error {
	pod, err := nic.Open(h.log, h.pod.OwnPath(), "")
	if err != nil {
		return err
	}
	defer pod.Close()
	var links [2]*netlink.LinkAttrs
	for i, d := range []device.Device{from, peer} {
		link, err := pod.Find(d.Link(), nil)
		if link == nil {
			return errors.Join(fmt.Errorf("the interface of %s is not in the test's namespace", d.Info().Name), err)
		}
		links[i] = link.Attrs()
	}
	return kernel.OnOwnThread(func() error {
		if err := unix.Setns(pod.NS.FD, unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter the test's network namespace: %w", err)
		}
		return exchange(ctx, links[0], links[1], filter)
	})
}

// exchange sends frames on one interface of the thread's namespace until a frame arrives on the other interface.
func exchange(ctx context.Context, from, to *netlink.LinkAttrs, filter net.HardwareAddr) error {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("open a packet socket: %w", err)
	}
	defer func() { _ = unix.Close(fd) }()
	if err := unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: etherType, Ifindex: to.Index}); err != nil {
		return fmt.Errorf("listen on %s: %w", to.Name, err)
	}
	destination := &unix.SockaddrLinklayer{Protocol: etherType, Ifindex: from.Index, Halen: uint8(len(to.HardwareAddr))}
	copy(destination.Addr[:], to.HardwareAddr)
	if filter != nil {
		copy(destination.Addr[:], filter)
		request := &unix.PacketMreq{
			Ifindex: int32(to.Index), Type: unix.PACKET_MR_UNICAST, Alen: uint16(len(filter)), Address: destination.Addr,
		}
		if err := unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, request); err != nil {
			return fmt.Errorf("add a MAC filter to %s: %w", to.Name, err)
		}
	}
	payload := []byte(rand.Text() + rand.Text())
	received := make([]byte, 128)

	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	for {
		sendErr := unix.Sendto(fd, payload, 0, destination)
		if !concurrency.Sleep(ctx, sendInterval) {
			return errors.Join(fmt.Errorf("%w from %s reached %s", errNoFrame, from.Name, to.Name), sendErr)
		}
		if n, _, err := unix.Recvfrom(fd, received, 0); err == nil && bytes.HasPrefix(received[:n], payload) {
			return nil
		}
	}
}
