// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package dhcp gets IPv4 addresses for pods' interfaces from DHCP servers (RFC 2131). [Step] obtains a lease before the
// pod starts, and renews it when the allocation manager asks. The executor releases it. [Client] sends the messages.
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
	"sync"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// requestTimeout is how long the client waits for the acknowledgement of an offer before it starts again.
	requestTimeout = 8 * time.Second
	// restartDelay is the pause before the client starts again.
	restartDelay = time.Second
	// turnTime is how long a client may keep others with the same MAC address waiting. It covers a server's ping check.
	turnTime = 5 * time.Second
	// carrierTimeout bounds [Client.AwaitCarrier].
	carrierTimeout = 5 * time.Second

	fixServer = "correct the DHCP server's configuration"
)

var (
	// ErrRefused means that a server has refused the requested address.
	ErrRefused = errors.New("refused the address")

	errNoAnswer = problem.NoDHCPServer.Wrap(problem.Errorf("no DHCP server answered").
			Fix("check that one serves this L2 segment and VLAN, and that it has a free address"))
	errNoAnswerBehindParent = problem.NoDHCPServer.Wrap(problem.Errorf("no DHCP server answered").
				Fix("check that one serves this L2 segment and VLAN, and that it has a free address; a server on the pod's " +
			"own node must listen on a macvlan interface, because the parent NIC does not hear its subinterfaces"))
)

// Client implements [Servers] on the real kernel.
type Client struct {
	// Hostnames returns a pod's host name, or "" while the pod is unknown. If it is nil, the pod's name is used.
	Hostnames func(pod kubetypes.UID) string
	// Siblings returns the prepared subinterfaces of a row's parent. It may be nil.
	Siblings func(*tables.DRAAllocation) []*tables.DRAAllocation

	log *slog.Logger
	// clusterCIDRs are kept out of the servers' routes. They are as the administrator has written them, and not merged.
	clusterCIDRs []netip.Prefix
	// turns has a lock for each network and MAC address. ipvlan subinterfaces share their parent's MAC address, by which
	// dnsmasq chooses its offer, so it would offer all of them the same address at the same time.
	turns   concurrency.KeyLocks[string]
	granted grants

	begin         func(*tables.DRAAllocation) (*transaction, error)
	nodeAddresses func() ([]netip.Prefix, error)
}

// NewClient returns a Client.
func NewClient(log *slog.Logger, clusterCIDRs []netip.Prefix) *Client {
	return &Client{
		log: log, clusterCIDRs: clusterCIDRs,
		begin:         func(row *tables.DRAAllocation) (*transaction, error) { return begin(log, row) },
		nodeAddresses: hostnet.OwnPrefixes(log),
	}
}

func (c *Client) beginAcquisition(row *tables.DRAAllocation) (*acquisition, error) {
	own, err := c.nodeAddresses()
	if err != nil {
		return nil, fmt.Errorf("list the node's addresses: %w", err)
	}
	checkIPvlan, err := c.ipvlanCheck(row, own)
	if err != nil {
		return nil, err
	}
	t, err := c.begin(row)
	if err != nil {
		return nil, err
	}
	// A server gives a reserved address to a new pod only if it takes that pod for the former one. Without an
	// identifier, the MAC address identifies the client (RFC 2131, 4.2).
	t.byMAC = row.Config.MAC != ""
	t.hostname = c.hostname(row)
	silence := errNoAnswer
	if row.Manager == types.DeviceManagerTypeMacvlan || row.Manager == types.DeviceManagerTypeIPvlan {
		silence = errNoAnswerBehindParent
	}
	return &acquisition{
		transaction: t, config: row.Config, own: own, cluster: c.clusterCIDRs, checkIPvlan: checkIPvlan,
		problem: silence, silence: silence,
	}, nil
}

// Acquire implements [Servers].
func (c *Client) Acquire(ctx context.Context, row *tables.DRAAllocation) (*types.Lease, error) {
	a, err := c.beginAcquisition(row)
	if err != nil {
		return nil, err
	}
	defer a.Close()
	for delay := time.Duration(0); ; delay = restartDelay { // another client may just have taken the first offer
		lease, err := c.tryInTurn(ctx, row, a)
		switch {
		case lease != nil:
			return c.complete(row, a, lease), nil
		case err != nil && ctx.Err() == nil:
			return nil, err
		case !concurrency.Sleep(ctx, delay):
			return nil, a.problem
		}
	}
}

// complete turns an acknowledged lease into what the pod gets.
func (c *Client) complete(row *tables.DRAAllocation, a *acquisition, lease *types.Lease) *types.Lease {
	sent := lease.Routes
	lease.ByMAC = a.byMAC
	lease.Hostname = a.hostname
	lease.Routes = c.outsideCluster(row, sent)
	if lease.SameAddressing(row.Config.Lease()) { // The first lease has had the warnings.
		return lease
	}
	log := c.log.With("network", row.Config.Network, "pod", row.Pod())
	for _, route := range sent {
		if !slices.Contains(lease.Routes, route) {
			log.Warn("A DHCP route overlaps the cluster's ranges, which stay on eth0; narrow the route or clusterCIDRs",
				"route", route.To)
		}
	}
	if ranges := a.rangesTakenBy(lease); len(ranges) > 0 {
		log.Warn("A DHCP subnet is inside clusterCIDRs, so the pod cannot reach pods, Services or nodes in that "+
			"subnet through eth0; leave the subnet out of clusterCIDRs", "address", lease.Address, "clusterCIDRs", ranges)
	}
	return lease
}

func (c *Client) tryInTurn(ctx context.Context, row *tables.DRAAllocation, a *acquisition) (*types.Lease, error) {
	unlock, err := c.turns.Lock(ctx, a.config.Network+"/"+a.mac.String())
	if err != nil {
		return nil, err
	}
	unlock = sync.OnceFunc(unlock)
	defer unlock()
	defer time.AfterFunc(turnTime, panics.Guard(unlock)).Stop()
	lease, err := a.try(ctx)
	if lease != nil {
		c.granted.add(row, lease)
	}
	return lease, err
}

// AwaitCarrier implements [Servers].
func (c *Client) AwaitCarrier(ctx context.Context, a *types.Attachment) error {
	pod, err := rtlink.DialPath(c.log, a.NetNS)
	if err != nil {
		return err
	}
	defer pod.Close()
	_, err = packet.AwaitCarrier(ctx, pod, a, carrierTimeout)
	return err
}

// acquisition is the state of one call of [Client.Acquire] or [Client.Renew].
type acquisition struct {
	*transaction
	config types.DeviceConfig
	// own are the node's addresses, with their prefix lengths. cluster are the cluster's ranges.
	own, cluster []netip.Prefix
	checkIPvlan  func(*types.Lease) error
	// problem is the best known reason why there is no lease. It is silence until a server answers.
	problem, silence error
}

// discover returns the first usable offer.
func (a *acquisition) discover(ctx context.Context) (offer *types.Lease, err error) {
	err = a.ask(ctx, request{kind: dhcpv4.MessageTypeDiscover}, func(r *reply) bool {
		if r.MessageType() == dhcpv4.MessageTypeOffer {
			offer = a.usable(r, time.Now())
		}
		return offer != nil
	})
	return offer, err
}

// try asks for offers and requests the first usable one. It returns no lease if the server does not confirm its offer.
func (a *acquisition) try(ctx context.Context) (lease *types.Lease, err error) {
	offer, err := a.discover(ctx)
	if err != nil {
		return nil, err
	}
	// An earlier reply explains more than this attempt, which the deadline may cut short.
	if errors.Is(a.problem, a.silence) {
		a.problem = problem.Errorf("DHCP server %s offered %s but did not confirm it", offer.Server, offer.Address).
			Fix("check the server's log")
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
	if err == nil {
		if refusal := a.checkIPvlan(lease); refusal != nil {
			a.problem = refusal
			return nil
		}
		err = a.checkOverlap(lease)
	}
	if err == nil {
		lease.Routes, err = r.wantedRoutes(a.config, lease.Address, a.index)
	}
	if err != nil {
		a.problem = problem.Errorf("%w", err).Fix(fixServer)
		return nil
	}
	lease.NotApplied = a.notApplied(r, lease)
	return lease
}

// notApplied explains the first part of a reply that the pod does not get, and without which it loses traffic.
func (a *acquisition) notApplied(r *reply, lease *types.Lease) string {
	useRoutes := a.config.Joined.DHCP.UseRoutes
	mtu, _ := dhcpv4.GetUint16(dhcpv4.OptionInterfaceMTU, r.Options)
	sent := len(r.ClasslessStaticRoute())
	usable := len(r.routes(lease.Address, a.index))
	switch {
	case mtu != 0 && int(mtu) < a.mtu:
		return problem.Sprintf("server %s announces the MTU %d, but the interface has %d, so large packets may be lost",
			lease.Server, mtu, a.mtu).Fix("set the network's mtu to %d, and recreate the pod", mtu)
	case useRoutes && usable < sent:
		return problem.Sprintf("the pod gets only %d of the %d routes of server %s, because the limit is %d and each "+
			"needs a destination of its own and a valid router", usable, sent, lease.Server, maxRoutes).Fix(fixServer)
	case !useRoutes && lease.Address.IsSingleIP() && len(lease.Routes) == 0:
		return problem.Sprintf("the lease %s has no subnet, so the pod has no route through its interface",
			lease.Address).Fix("set the network's dhcp.useRoutes, and recreate the pod")
	}
	return ""
}

// checkOverlap refuses a lease that would take traffic from the node, or cluster traffic from the pod's eth0.
func (a *acquisition) checkOverlap(lease *types.Lease) error {
	// A pod with an address of the node could intercept the node's traffic.
	if isOwn(a.own, lease.Address.Addr()) {
		return fmt.Errorf("server %s offered %s, which is an address of the node", lease.Server, lease.Address)
	}
	// A wide entry such as 10.0.0.0/8 includes VLANs that are no part of the cluster, so a smaller subnet may be right.
	ranges := a.rangesTakenBy(lease)
	i := slices.IndexFunc(ranges, func(r netip.Prefix) bool { return covers(lease.Address, r) })
	if i < 0 {
		return nil
	}
	return problem.Errorf(
		"server %s offered %s, whose subnet overlaps the cluster's range %s of the Helm value clusterCIDRs",
		lease.Server, lease.Address, ranges[i]).
		Fix("narrow that value if it is too wide")
}

// rangesTakenBy returns the cluster's ranges from which the lease's subnet would take traffic.
func (a *acquisition) rangesTakenBy(lease *types.Lease) []netip.Prefix {
	// The cluster's ranges include those of the nodes, whose own LAN is a normal place for a pod.
	onNodeLAN := slices.ContainsFunc(a.own, func(own netip.Prefix) bool { return covers(own, lease.Address) })
	if onNodeLAN || !subnetInMainTable(a.config) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(a.cluster), func(r netip.Prefix) bool { return !r.Overlaps(lease.Address) })
}

func isOwn(own []netip.Prefix, addr netip.Addr) bool {
	return slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Addr() == addr })
}

func covers(outer, inner netip.Prefix) bool {
	return outer.Bits() <= inner.Bits() && outer.Overlaps(inner)
}

// subnetInMainTable reports whether the route to the interface's subnet serves the pod's unbound sockets.
func subnetInMainTable(config types.DeviceConfig) bool {
	sbr := config.CNISettings().SourceRouting
	return config.LinkSettings().VRF.Name == "" && (sbr == nil || sbr.Table != 0 || sbr.KeepSubnetRoutes)
}

// Renew implements [Servers]. It checks the reply like a first lease, so the subnet and the routes can change.
func (c *Client) Renew(ctx context.Context, row *tables.DRAAllocation) (*types.Lease, error) {
	a, err := c.beginAcquisition(row)
	if err != nil {
		return nil, err
	}
	defer a.Close()
	held := row.Config.Lease()
	lease, err := a.renewAsEither(ctx, held, identityUnknown(row))
	if err != nil {
		return nil, err
	}
	lease = c.complete(row, a, lease)
	if a.forGuest && !lease.SameAddressing(held) {
		// KubeVirt has copied the address and the routes when the guest started.
		lease.NotApplied = problem.Sprintf("server %s has changed the subnet or the routes, but the guest keeps those "+
			"of its start", lease.Server).Fix("restart the virtual machine")
		lease.Address = held.Address
		lease.Routes = held.Routes
	}
	return lease, nil
}

// renewAsEither renews the lease. The first failure is not final if the server may know the client in another way.
func (a *acquisition) renewAsEither(ctx context.Context, held *types.Lease, mayBeByMAC bool) (*types.Lease, error) {
	a.byMAC = held.ByMAC
	deadline, ok := ctx.Deadline()
	if !ok || !mayBeByMAC {
		return a.renew(ctx, held)
	}
	firstHalf, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	lease, first := a.renew(firstHalf, held)
	if first == nil {
		return lease, nil
	}
	a.byMAC = true
	if lease, err := a.renew(ctx, held); !errors.Is(err, ErrRefused) {
		return lease, err
	}
	return nil, first // the lease has ended only if both identities are refused
}

// identityUnknown reports whether the row's lease may have been obtained with or without a client identifier. That is
// so for a claim with a MAC address after a restart, because release 0.3.0 always sends the identifier.
func identityUnknown(row *tables.DRAAllocation) bool {
	return row.Config.MAC != "" && !row.Config.Lease().ByMAC
}

func (a *acquisition) renew(ctx context.Context, held *types.Lease) (*types.Lease, error) {
	sent := time.Now()
	r := request{kind: dhcpv4.MessageTypeRequest, from: held.Address.Addr()}
	if sent.Before(held.Rebind) {
		r.to = held
	}
	var lease *types.Lease
	failure := a.silence
	err := a.ask(ctx, r, func(answer *reply) bool {
		switch {
		case r.to != nil && ipv4(answer.ServerIdentifier()) != held.Server:
		case answer.MessageType() == dhcpv4.MessageTypeNak:
			failure = refusal(answer, held)
			return true
		case answer.MessageType() == dhcpv4.MessageTypeAck && ipv4(answer.YourIPAddr) == r.from:
			lease = a.usable(answer, sent)
			if lease == nil {
				failure = fmt.Errorf("%w: %w", types.ErrUnusableRenewal, a.problem)
			}
		}
		return lease != nil
	})
	switch {
	case lease != nil:
		return lease, nil
	case err != nil && ctx.Err() == nil:
		return nil, err
	}
	return nil, failure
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

// tell sends a message that ends a lease, which servers do not answer.
func (c *Client) tell(row *tables.DRAAllocation, r request) error {
	c.granted.remove(row)
	t, err := c.begin(row)
	if err != nil {
		return err
	}
	defer t.Close()
	if err := t.send(r); err != nil || !identityUnknown(row) {
		return err
	}
	t.byMAC = true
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
	return problem.Errorf("DHCP server %s %w %s with the message %.64q",
		ipv4(nak.ServerIdentifier()), ErrRefused, lease.Address.Addr(), nak.Message()).
		Fix("check the server's log")
}
