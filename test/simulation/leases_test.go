// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package simulation

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam/dhcp"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const leaseTime = 2 * time.Minute

// usesDHCP reports whether the network's IPv4 addresses come from a DHCP server.
func (s *sim) usesDHCP() bool { return s.seed%5 == 2 && s.mutant == (mutant{}) }

// dhcpServer gives a client its present address, or else the lowest free one. An address that is released or expires
// too early thus soon has two users.
type dhcpServer struct {
	bindings [256]binding // by the last byte of the address
	down     bool
	// spanningTree makes pods wait for the server in their sandboxes.
	spanningTree bool
}

type binding struct {
	client  string
	expires time.Time
}

// leased is a leased address on a link. The kernel removes it when it expires.
type leased struct {
	address netip.Prefix
	expires time.Time
}

func (l leased) valid() bool { return time.Now().Before(l.expires) }

func clientOf(row *tables.DRAAllocation) string { return string(row.PodUID) + "/" + row.DeviceName }

// grant extends the client's lease, or gives it a new one if isNew is true.
func (d *dhcpServer) grant(client string, isNew bool) (*types.Lease, error) {
	now := time.Now()
	host := 0
	for i := len(d.bindings) - 1; i > 1; i-- {
		if b := d.bindings[i]; b.client == client && now.Before(b.expires) {
			host = i
			break
		} else if isNew && !now.Before(b.expires) {
			host = i
		}
	}
	if host == 0 {
		return nil, dhcp.ErrRefused
	}
	d.bindings[host] = binding{client, now.Add(leaseTime)}
	return &types.Lease{
		Address: netip.MustParsePrefix(fmt.Sprintf("203.0.113.%d/24", host)),
		Server:  netip.MustParseAddr("203.0.113.1"),
		Renew:   now.Add(leaseTime / 2), Rebind: now.Add(leaseTime / 8 * 7), Expires: now.Add(leaseTime),
	}, nil
}

// dhcpClient implements [dhcp.Servers]. It loses messages as often as the kernel fails.
type dhcpClient struct{ *simNode }

func (c dhcpClient) exchange(ctx context.Context, what string, row *tables.DRAAllocation, takes span,
	serve func() error) (err error) {
	s := c.sim
	s.do(&call{
		process: c.process, key: actorOf(ctx) + ": " + what + " the lease of " + row.DeviceName, takes: takes,
		early: func() bool { return ctx.Err() != nil },
		effect: func() {
			err = errors.New("no DHCP server answered")
			inPod := s.kernel.linkOf(row.Attachment) != nil
			if ctx.Err() == nil && inPod && !s.dhcp.down && !s.chance(s.faults.kernel) {
				err = serve()
			}
		},
	})
	return err
}

func (c dhcpClient) answerTime() span {
	if c.sim.dhcp.down {
		return span{35 * time.Second, 35 * time.Second}
	}
	return span{0, 3 * time.Second}
}

func (c dhcpClient) Acquire(ctx context.Context, row *tables.DRAAllocation) (lease *types.Lease, err error) {
	err = c.exchange(ctx, "acquire", row, c.answerTime(), func() (err error) {
		lease, err = c.sim.dhcp.grant(clientOf(row), true)
		return err
	})
	return lease, err
}

func (c dhcpClient) Renew(ctx context.Context, row *tables.DRAAllocation) (lease *types.Lease, err error) {
	if c.sim.interfaceMutant.noRenewal {
		return nil, errors.New("not asked")
	}
	err = c.exchange(ctx, "renew", row, span{0, time.Second}, func() (err error) {
		lease, err = c.sim.dhcp.grant(clientOf(row), false)
		return err
	})
	return lease, err
}

func (c dhcpClient) Release(ctx context.Context, row *tables.DRAAllocation) error {
	return c.exchange(ctx, "release", row, c.kernelTime(), func() error {
		if b := &c.sim.dhcp.bindings[row.Config.Lease().Address.Addr().As4()[3]]; b.client == clientOf(row) {
			*b = binding{}
		}
		return nil
	})
}

func (c dhcpClient) Decline(ctx context.Context, row *tables.DRAAllocation) error {
	return c.Release(ctx, row)
}

func (c dhcpClient) AwaitCarrier(_ context.Context, a *types.Attachment) error {
	if a.NetNS == temporary && (c.sim.dhcp.spanningTree || c.sim.interfaceMutant.noConfirmation) {
		return packet.ErrSpanningTree
	}
	return nil
}

// temporary stands for all temporary namespaces, each of which has one link and no bond. They end with the agent.
const temporary = "/temporary"

func (*simNode) InTemporaryNetNS(_ string, use func(string) error) error { return use(temporary) }

// endTemporary deletes the temporary namespace that a device has failed to leave.
func (w *simNode) endTemporary(dev types.Device) {
	w.sim.do(&call{process: w.process, key: "delete the namespace of " + dev.IfName(), effect: func() {
		if v := w.sim.kernel.vf(dev.IfName()); v.hasLink() && v.netns == temporary {
			w.sim.kernel.loseNamespace(v)
		}
	}})
}

// linkOf returns the link of an attachment, or nil.
func (k *kernel) linkOf(a *types.Attachment) *vf {
	for _, v := range k.in(a.NetNS) {
		for _, link := range []*vf{v, k.interfaceOf(v)} {
			if link.attachment().IfIndex == a.IfIndex || a.IfIndex == 0 && link.ifName == a.IfName {
				return link
			}
		}
	}
	return nil
}

// changeAttached changes the link of an attachment.
func (w *simNode) changeAttached(what string, a *types.Attachment, change func(*vf)) error {
	return w.ask(w.ctx, fmt.Sprint(what, " of link ", a.IfName, a.IfIndex, " in ", a.NetNS), nil, func() error {
		v := w.sim.kernel.linkOf(a)
		if v == nil {
			return unix.ENODEV
		}
		change(v)
		return nil
	})
}

func (w *simNode) RemoveAddress(a *types.Attachment, address netip.Prefix) error {
	return w.changeAttached("remove an address", a, func(v *vf) {
		v.addresses = slices.DeleteFunc(slices.Clone(v.addresses), func(own netip.Prefix) bool { return own == address })
		if v.leased.address == address && !w.sim.interfaceMutant.keepLeased {
			v.leased = leased{}
		}
	})
}

func (w *simNode) ApplyLease(a *types.Attachment, config types.DeviceConfig) error {
	return w.changeAttached("apply the lease", a, func(v *vf) {
		v.leased = leased{config.Lease().Address, config.Lease().Expires}
	})
}

// checkLease checks that a link in a pod uses a leased address only while the server has bound it to that link.
func (s *sim) checkLease(v *vf, p *pod) {
	if !v.leased.valid() {
		return
	}
	b := s.dhcp.bindings[v.leased.address.Addr().As4()[3]]
	if b.client != string(p.uid)+"/"+v.name || b.expires.Before(v.leased.expires) {
		s.fail("%s has %s until %s, but the server's binding is %v", v, v.leased.address, v.leased.expires, b)
	}
}

// needsLease reports whether the claim's interfaces should have leased addresses.
func (s *sim) needsLease(c *claim) bool { return s.usesDHCP() && c.network != "" }

// keepLeases takes a bond and a single VF through an agent restart and an outage of the DHCP server.
func keepLeases(s *sim) {
	s.networkPod("leased", 2, 1)
	leases := func() (valid int) {
		for _, v := range s.kernel.vfs {
			if link := s.kernel.interfaceOf(v); v.netns != "" && link.name == v.name && link.leased.valid() {
				valid++
			}
		}
		return valid
	}
	s.converge("after the start")
	s.killAgent()
	s.startAgent()
	s.runFor(3*leaseTime, func() bool { return leases() != 2 })
	if leases() != 2 {
		s.fail("%d leases are left after a restart of the agent", leases())
	}

	s.dhcp.down = true
	s.runFor(leaseTime+time.Second, func() bool { return false })
	for row := range s.agent.Tables.Allocations.All(s.agent.Tables.DB.ReadTxn()) {
		if row.LostLease() != row.Config.UsesDHCP() || leases() != 0 {
			s.fail("%s: LostLease is %v without a server, and %d leases are left",
				row.DeviceName, row.LostLease(), leases())
		}
	}
	s.dhcp.down = false
	s.converge("after the server is back")

	s.runtime.keepsNetNS = true // A bond cannot release its lease from anywhere else.
	s.endAll()
	s.runFor(time.Minute, func() bool { return leases() == 0 && len(s.runtime.sandboxes) == 0 })
	if s.dhcp.bindings != [256]binding{} {
		s.fail("the leases were not released: %v", s.dhcp.bindings[:4])
	}
}

// RemoveFormerRoutes only finds the link, because the simulation has no routes.
func (w *simNode) RemoveFormerRoutes(a *types.Attachment, _, _ types.DeviceConfig) error {
	return w.changeAttached("remove the former routes", a, func(*vf) {})
}

// AddServiceAddresses fails, because the simulation has no Services. Package serviceaddress has a model of its own.
func (w *simNode) AddServiceAddresses(*types.Attachment, []netip.Prefix) error {
	return errors.ErrUnsupported
}
