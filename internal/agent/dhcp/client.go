// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package dhcp gets IPv4 addresses for pods' interfaces from DHCP servers (RFC 2131). [Step] obtains a lease during the
// attach, [Renewer] keeps it, and the executor releases it when the device leaves the pod. [Client] sends the messages.
//
// The package uses only the message format of its library. The library's client broadcasts every frame, reads all of
// the pod's IPv4 traffic, and stops retransmitting while unsuitable replies arrive.
package dhcp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"

	"github.com/cilium/networkdriver/internal/kernel/hostnet"
	"github.com/cilium/networkdriver/internal/util/pause"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	// requestTimeout is how long the client waits for the acknowledgement of an offer before it starts again.
	requestTimeout = 8 * time.Second
	// restartDelay is the pause before the client starts again.
	restartDelay = time.Second
)

var (
	// ErrRefused means that a server has refused the requested address.
	ErrRefused = errors.New("refused the address")

	errNoAnswer = errors.New("no DHCP server answered; check that one serves this L2 segment and VLAN, " +
		"and that it has a free address")
)

// Client implements [Servers] on the real kernel.
type Client struct {
	begin         func(*tables.DRAAllocation) (*transaction, error)
	nodeAddresses func() ([]netip.Addr, error)
}

// NewClient returns a Client.
func NewClient(log *slog.Logger) *Client {
	return &Client{
		begin:         func(row *tables.DRAAllocation) (*transaction, error) { return begin(log, row) },
		nodeAddresses: hostnet.OwnAddresses(log),
	}
}

// Acquire implements [Servers].
func (c *Client) Acquire(ctx context.Context, row *tables.DRAAllocation) (*types.Lease, error) {
	own, err := c.nodeAddresses()
	if err != nil {
		return nil, fmt.Errorf("list the node's addresses: %w", err)
	}
	t, err := c.begin(row)
	if err != nil {
		return nil, err
	}
	defer t.Close()
	a := &acquisition{transaction: t, useRoutes: row.Config.Joined.DHCP.UseRoutes, own: own, problem: errNoAnswer}
	for {
		lease, err := a.try(ctx)
		switch {
		case lease != nil:
			return lease, nil
		case err != nil && ctx.Err() == nil:
			return nil, err
		case !pause.For(ctx, restartDelay):
			return nil, a.problem
		}
	}
}

// acquisition is the state of one call of [Client.Acquire].
type acquisition struct {
	*transaction
	useRoutes bool
	own       []netip.Addr
	// problem is the best known reason why there is no lease.
	problem error
}

// try asks for offers and requests the first usable one. It returns no lease if the server does not confirm its offer.
func (a *acquisition) try(ctx context.Context) (lease *types.Lease, err error) {
	var offer *types.Lease
	err = a.ask(ctx, request{kind: dhcpv4.MessageTypeDiscover}, func(r *reply) bool {
		if r.MessageType() == dhcpv4.MessageTypeOffer {
			offer = a.usable(r, time.Now())
		}
		return offer != nil
	})
	if err != nil {
		return nil, err
	}
	// An earlier reply explains more than this attempt, which the deadline may cut short.
	if errors.Is(a.problem, errNoAnswer) {
		a.problem = fmt.Errorf("DHCP server %s offered %s but did not confirm it; check the server's log",
			offer.Server, offer.Address)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	sent := time.Now()
	err = a.ask(ctx, request{kind: dhcpv4.MessageTypeRequest, options: naming(offer)}, func(r *reply) bool {
		switch {
		case ipv4(r.ServerIdentifier()) != offer.Server:
		case r.MessageType() == dhcpv4.MessageTypeNak:
			a.problem = refusal(r, offer)
			return true
		case r.MessageType() == dhcpv4.MessageTypeAck:
			lease = a.usable(r, sent)
		}
		return lease != nil
	})
	if ctx.Err() != nil {
		return lease, nil
	}
	return lease, err
}

// usable returns the reply's lease. If the device cannot use it, usable records why and returns nil.
func (a *acquisition) usable(r *reply, sent time.Time) *types.Lease {
	lease, err := r.lease(sent)
	// A pod with an address of the node could intercept the node's traffic.
	if err == nil && slices.Contains(a.own, lease.Address.Addr()) {
		err = fmt.Errorf("server %s offered %s, which is an address of the node", lease.Server, lease.Address)
	}
	if err != nil {
		a.problem = fmt.Errorf("%w; correct the DHCP server's configuration", err)
		return nil
	}
	if a.useRoutes {
		lease.Routes = r.routes(lease.Address, a.index)
	}
	return lease
}

// Renew implements [Servers]. The lease keeps its subnet and routes, so that a renewal never disturbs the pod.
func (c *Client) Renew(ctx context.Context, row *tables.DRAAllocation) (*types.Lease, error) {
	t, err := c.begin(row)
	if err != nil {
		return nil, err
	}
	defer t.Close()
	held, sent := row.Config.Lease(), time.Now()
	r := request{kind: dhcpv4.MessageTypeRequest, from: held.Address.Addr()}
	if sent.Before(held.Rebind) {
		r.to = held
	}
	var lease *types.Lease
	problem := errNoAnswer
	err = t.ask(ctx, r, func(answer *reply) bool {
		switch {
		case r.to != nil && ipv4(answer.ServerIdentifier()) != held.Server:
		case answer.MessageType() == dhcpv4.MessageTypeNak:
			problem = refusal(answer, held)
			return true
		case answer.MessageType() == dhcpv4.MessageTypeAck && ipv4(answer.YourIPAddr) == r.from:
			lease, problem = answer.lease(sent)
		}
		return lease != nil
	})
	switch {
	case lease != nil:
		lease.Address, lease.Routes = held.Address, held.Routes
		return lease, nil
	case err != nil && ctx.Err() == nil:
		return nil, err
	}
	return nil, problem
}

// Release implements [Servers].
func (c *Client) Release(_ context.Context, row *tables.DRAAllocation) error {
	lease := row.Config.Lease()
	return c.tell(row, request{
		kind: dhcpv4.MessageTypeRelease, from: lease.Address.Addr(), to: lease,
		options: []dhcpv4.Option{dhcpv4.OptServerIdentifier(lease.Server.AsSlice())},
	})
}

// Decline implements [Servers].
func (c *Client) Decline(_ context.Context, row *tables.DRAAllocation) error {
	return c.tell(row, request{kind: dhcpv4.MessageTypeDecline, options: naming(row.Config.Lease())})
}

// tell sends a message that servers do not answer.
func (c *Client) tell(row *tables.DRAAllocation, r request) error {
	t, err := c.begin(row)
	if err != nil {
		return err
	}
	defer t.Close()
	return t.send(r)
}

// naming returns the options that identify a lease in a message from a client without an address.
func naming(lease *types.Lease) []dhcpv4.Option {
	return []dhcpv4.Option{
		dhcpv4.OptServerIdentifier(lease.Server.AsSlice()),
		dhcpv4.OptRequestedIPAddress(lease.Address.Addr().AsSlice()),
	}
}

func refusal(nak *reply, lease *types.Lease) error {
	return fmt.Errorf("DHCP server %s %w %s with the message %.64q; check the server's log",
		ipv4(nak.ServerIdentifier()), ErrRefused, lease.Address.Addr(), nak.Message())
}
