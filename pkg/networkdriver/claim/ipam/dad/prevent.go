// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dad

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// This file probes a device's addresses before its pod starts, and replaces those that another host has. For example,
// a device in a network with the mode Prevent has 10.0.0.5 and fd00::5. The first round probes both, and a printer
// answers for 10.0.0.5. The agent remembers that address as "foreign", replaces it with 10.0.0.6, and records an event
// on the pod. The second round probes only 10.0.0.6. Nobody answers, so the pod starts.
//
// If the third round still finds a conflict, the attach fails. It fails at once if the claim or the pod's annotation
// has requested 10.0.0.5, because the agent may not replace such an address. In a network without a mode, the agent
// tries more addresses, and lets the pod start with the last one if one host seems to answer every probe, as with
// proxy ARP.

const (
	// maxAddresses is how many addresses of one IP family an attach tries in the mode Prevent.
	maxAddresses = 3
	// maxOfOneHost is how many conflicts show that a host answers every probe, in a network without a mode.
	maxOfOneHost = 8
)

// Events records events on the pod that uses a device.
type Events interface {
	// DuplicateAddress reports that another host has an address of the row's device.
	DuplicateAddress(row *tables.DRAAllocation, message string)
}

// Allocated replaces addresses from a network's subnets.
type Allocated interface {
	// Replace gives up one address of the row. It calls save with the row's network, in which the address is replaced
	// by one that is not among the foreign addresses.
	Replace(ctx context.Context, row *tables.DRAAllocation, addr netip.Addr, foreign []netip.Addr,
		save func(*types.Network) error) error
}

// Leased replaces addresses from DHCP servers.
type Leased interface {
	// Replace declines the row's lease. It calls save twice with the row's network: first without the lease, and then
	// with a new lease.
	Replace(ctx context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error
}

// Preventer is the executor's address step that probes before a pod's containers start.
//
// In the mode Prevent, a pod starts only with addresses that are free. In a network without a mode, that holds only for
// an address that the pod requests. Any other address is replaced as far as possible, and [Reporter] reports the rest.
type Preventer struct {
	Probes    Probes
	Allocated Allocated
	Leased    Leased
	Events    Events

	foreign  foreignAddresses
	declines declines
}

// Applies reports whether the device's addresses must be probed before its pod starts.
func (*Preventer) Applies(row *tables.DRAAllocation) bool { return row.Config.ProbesFirst() }

// Run returns nil once the pod may start with the device's addresses, or if the interface cannot probe.
func (p *Preventer) Run(ctx context.Context, row *tables.DRAAllocation, save func(*types.Network) error) error {
	a := attempt{Preventer: p, row: row, isStrict: row.Config.Detection() == v2alpha1.DetectionPrevent,
		conflictsByHost: map[string]int{}}
	a.save = func(network *types.Network) error {
		a.row = a.row.With(func(r *tables.DRAAllocation) { r.Config.Joined = network })
		return save(network)
	}
	for families := []types.Family{types.IPv4, types.IPv6}; len(families) > 0; {
		var unprobed []netip.Prefix
		for _, address := range a.row.Config.InPod().Addresses {
			if slices.Contains(families, types.FamilyOf(address.Addr())) {
				unprobed = append(unprobed, address)
			}
		}
		conflicts, err := a.probe(ctx, unprobed)
		if err != nil {
			return fmt.Errorf("network %s: probe for duplicate addresses: %w", row.Config.Network, err)
		}
		families, err = a.replaceAll(ctx, conflicts)
		if err != nil {
			return err
		}
	}
	return nil
}

// attempt is the state of one call of [Preventer.Run].
type attempt struct {
	*Preventer
	row  *tables.DRAAllocation
	save func(*types.Network) error
	// isStrict is true in the mode Prevent.
	isStrict bool
	// rounds counts the calls of probe.
	rounds          int
	conflictsByHost map[string]int
}

// probe fails only if the pod needs a conclusive probe. The [Reporter] records a skipped probe in the claim's status.
func (a *attempt) probe(ctx context.Context, addresses []netip.Prefix) ([]Conflict, error) {
	a.rounds++
	if len(addresses) == 0 {
		return nil, nil
	}
	timeouts := brief
	mustConclude := a.isStrict || slices.ContainsFunc(addresses, a.row.Config.Requests)
	if a.isStrict {
		timeouts = thorough
	} else if mustConclude {
		timeouts.Carrier = thorough.Carrier
	}
	timeouts.Yields = true
	conflicts, err := a.Probes.Probe(ctx, a.row.Attachment, addresses, timeouts)
	if errors.Is(err, packet.ErrNoBroadcast) || (err != nil && !mustConclude) {
		return nil, ctx.Err()
	}
	return conflicts, err
}

// replaceAll returns the IP families in which the device has a new address.
func (a *attempt) replaceAll(ctx context.Context, conflicts []Conflict) (replaced []types.Family, _ error) {
	network := a.row.Config.Network
	for _, c := range conflicts {
		// Such a host says nothing about an address that an administrator has chosen, and the pod may depend on having
		// this very one.
		if !a.isStrict && a.row.Config.Joined.MayBeInRange(c.Address) && answersEveryProbe(ctx, a.Probes, a.row, c) {
			continue
		}
		err := a.replace(ctx, c)
		if _, isLast := errors.AsType[lastAddressError](err); isLast && !a.isStrict {
			continue
		} else if err != nil && answersEveryProbe(ctx, a.Probes, a.row, c) {
			return nil, proxyError(network, c)
		} else if err != nil {
			return nil, fmt.Errorf("network %s: %s, and %w", network, c, err)
		}
		replaced = append(replaced, types.FamilyOf(c.Address))
		a.Events.DuplicateAddress(a.row,
			fmt.Sprintf("network %s: %s, so device %s takes another address", network, c, a.row.DeviceName))
	}
	return replaced, nil
}

// lastAddressError means that the device keeps its address, because a host seems to answer every probe.
type lastAddressError struct{ error }

func (e lastAddressError) Unwrap() error { return e.error }

// replace replaces the address of a conflict. The text of an error completes the sentence "HOST has ADDRESS, and ...".
func (a *attempt) replace(ctx context.Context, c Conflict) error {
	config := a.row.Config
	isTaken := func(a types.Address) bool { return a.Addr == c.Address }
	if config.Annotated != nil && slices.ContainsFunc(config.Annotated.Addresses, isTaken) {
		return problem.Errorf("the pod's annotation requests that address").
			Fix("recreate the pod with another one, or remove it from that host")
	}
	if slices.ContainsFunc(config.Addresses, isTaken) {
		return problem.Errorf("the claim requests that address").
			Fix("request another one, or remove it from that host")
	}
	giveUp := func(format string, args ...any) error {
		return lastAddressError{problem.Errorf(format, args...).
			Fix("exclude such addresses from the network, and recreate the pod")}
	}
	foreign, ok := a.foreign.add(config.Network, c)
	a.conflictsByHost[c.MAC.String()]++
	isLease := config.UsesDHCP() && c.Address.Is4()
	var err error
	switch {
	case !ok:
		return giveUp("other hosts have answered for %d more addresses within %s", maxForeign, foreignTime)
	case a.isStrict && a.rounds == maxAddresses, a.conflictsByHost[c.MAC.String()] >= maxOfOneHost, a.rounds > maxForeign:
		return giveUp("the %d addresses tried before it were in use too", a.rounds-1)
	case isLease && !a.declines.allow(config.Network, c.MAC):
		return giveUp("declining more leases could use up the DHCP server's pool")
	case isLease:
		err = a.Leased.Replace(ctx, a.row, a.save)
	default:
		err = a.Allocated.Replace(ctx, a.row, c.Address, foreign, a.save)
		// Other hosts can really have the last addresses of a small subnet.
		if !a.isStrict && errors.Is(err, ipam.ErrUnavailable) &&
			(a.foreign.countOf(config.Network, c.MAC) >= maxAddresses || answersEveryProbe(ctx, a.Probes, a.row, c)) {
			err = lastAddressError{err}
		}
	}
	if err != nil {
		return fmt.Errorf("the device cannot get another address: %w", err)
	}
	return nil
}
