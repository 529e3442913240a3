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
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/nic"
)

const (
	// Once both links have a carrier, a frame is sent every sendInterval for at most sendTimeout.
	sendInterval = 100 * time.Millisecond
	sendTimeout  = 15 * time.Second
	// hearTimeout is for frames that must not arrive.
	hearTimeout = 2 * time.Second
)

// Connection sends frames from one interface to another.
type Connection interface {
	Send() error
	// Received reports whether one of the frames has arrived. It does not wait.
	Received() bool
	Close()
}

// Send implements [Node] for Ethernet interfaces. Each frame is addressed to the other device, so it normally stays in
// the card.
func (h *Host) Send(ctx context.Context, d, peer device.Extended) error {
	timeout := sendTimeout
	if d.Info().VF.Representor != "" {
		timeout = linkTimeout
	}
	if err := h.send(ctx, d, peer, nil, timeout); err != nil {
		return err
	}
	return h.send(ctx, peer, d, nil, timeout)
}

// Hears implements [Node].
func (h *Host) Hears(ctx context.Context, d, peer device.Extended) (bool, error) {
	return h.hears(ctx, d, peer, nil)
}

// Overhears implements [Node].
func (h *Host) Overhears(ctx context.Context, d, peer device.Extended) (bool, error) {
	if d.Info().VF.Representor != "" { // The administrator's switch may flood the frames for an unknown address.
		return false, ErrCannotSend
	}
	unused := net.HardwareAddr{0x02, 0, 0, 0, 0, 0}
	_, _ = rand.Read(unused[1:])
	return h.hears(ctx, d, peer, unused)
}

func (h *Host) hears(ctx context.Context, d, peer device.Extended, filter net.HardwareAddr) (bool, error) {
	err := h.send(ctx, peer, d, filter, hearTimeout)
	if errors.Is(err, errNoFrame) {
		return false, ctx.Err()
	}
	return err == nil, err
}

var errNoFrame = errors.New("no frame")

// send sends frames until one arrives. For filter, see [Kernel].
func (h *Host) send(ctx context.Context, from, to device.Extended, filter net.HardwareAddr, timeout time.Duration,
) error {
	if err := h.checkCanSend(from, to); err != nil {
		return err
	}
	pod, err := nic.OpenIn(h.kernel, h.log, h.pod.OwnPath(), "")
	if err != nil {
		return err
	}
	defer pod.Close()
	var sender, receiver *netlink.LinkAttrs
	err = eventually(ctx, linkTimeout, func() (err error) {
		sender, err = runningLink(pod, from)
		if err == nil {
			receiver, err = runningLink(pod, to)
		}
		return err
	})
	if err != nil {
		return err
	}
	c, err := h.kernel.Connect(pod.NS, sender, receiver, filter)
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		sendErr := c.Send()
		if !concurrency.Sleep(ctx, sendInterval) {
			return errors.Join(fmt.Errorf("%w from %s reached %s", errNoFrame, sender.Name, receiver.Name), sendErr)
		}
		if c.Received() {
			return nil
		}
	}
}

// runningLink returns the interface of an attached device if that can send.
func runningLink(pod *nic.Place, d device.Extended) (*netlink.LinkAttrs, error) {
	const running = unix.IFF_LOWER_UP | unix.IFF_RUNNING
	link, err := pod.Find(d.Link(), nil)
	switch {
	case link == nil:
		return nil, errors.Join(fmt.Errorf("the interface of %s is not in the test's namespace", d.Info().Name), err)
	case link.Attrs().RawFlags&running != running:
		return nil, fmt.Errorf("%s has no carrier after %s", link.Attrs().Name, linkTimeout)
	}
	return link.Attrs(), nil
}

// checkCanSend returns [ErrCannotSend] if even a sound card would pass no frame. In switchdev mode, frames need
// representors that are up and ports of one switch, which a CNI plugin may arrange only for a pod.
func (h *Host) checkCanSend(from, to device.Extended) error {
	if from.Link().IsZero() || to.Link().IsZero() || from.Info().LinkType == device.LinkInfiniBand {
		return ErrCannotSend
	}
	if from.Info().VF.Representor == "" {
		return nil
	}
	host, err := nic.OpenIn(h.kernel, h.log, nic.OwnNamespace, h.sysfs)
	if err != nil {
		return err
	}
	defer host.Close()
	var switches []int
	for _, d := range []device.Extended{from, to} {
		representor, err := host.ByName(d.Info().VF.Representor)
		if err != nil {
			return err
		}
		if representor == nil || representor.Attrs().RawFlags&unix.IFF_UP == 0 {
			return ErrCannotSend
		}
		switches = append(switches, representor.Attrs().MasterIndex)
	}
	if switches[0] == 0 || switches[0] != switches[1] {
		return ErrCannotSend
	}
	return nil
}
