// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package conformance

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

const (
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
	pod, err := nic.OpenIn(h.kernel, h.log, h.pod.OwnPath(), "")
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
	c, err := h.kernel.Connect(pod.NS, links[0], links[1], filter)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	for {
		sendErr := c.Send()
		if !concurrency.Sleep(ctx, sendInterval) {
			return errors.Join(fmt.Errorf("%w from %s reached %s", errNoFrame, links[0].Name, links[1].Name), sendErr)
		}
		if c.Received() {
			return nil
		}
	}
}

// Connection sends frames from one interface to another.
type Connection interface {
	Send() error
	// Received reports whether one of the frames has arrived. It does not wait.
	Received() bool
	Close()
}
