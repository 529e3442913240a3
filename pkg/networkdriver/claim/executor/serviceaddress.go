// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// AddServiceAddress gives the interface the addresses of a Service. The journal and the rules come first, so that the
// pod never has an address that a restarted agent does not know, or that it may not send from. It is idempotent.
func (e *Executor) AddServiceAddress(ctx context.Context, seen podinterface.Interface, a types.ServiceAddress) error {
	i, unlock, err := e.lockUnchanged(ctx, seen)
	if err != nil {
		return err
	}
	defer unlock()
	if slices.ContainsFunc(i.Members, releasing) {
		return errInterfaceChanged
	}
	former, _ := i.Stored().ServiceAddresses.Find(a.Object)
	if !slices.Equal(former.Addresses, a.Addresses) {
		if err := e.removeFromLink(i, former.Addresses); err != nil {
			return err
		}
	}
	rules := e.settledRules(i)
	i = i.With(func(r *tables.DRAAllocation) { r.ServiceAddresses = r.ServiceAddresses.With(a) })
	if err := e.deps.Journal.Save(i.Stored(), true); err != nil {
		return err
	}
	i, err = applyEach(rules, e.targetOf(i, podtraffic.Addressing))
	if err := errors.Join(err, e.putMembers(i)); err != nil {
		return err
	}
	return e.deps.Interfaces.AddServiceAddresses(i.Link(), a.Addresses)
}

// RemoveServiceAddress takes a Service's addresses from the interface, if it has them. The rules follow, so that the pod
// cannot answer for them through a raw socket.
func (e *Executor) RemoveServiceAddress(ctx context.Context, seen podinterface.Interface, object string) error {
	claim, err := e.Lock(ctx, seen.Stored().ClaimUID)
	if err != nil {
		return err
	}
	defer claim.Unlock()
	i, found := podinterface.Find(seen.ID(), claim.Rows())
	if !found {
		return nil
	}
	record, _ := i.Stored().ServiceAddresses.Find(object)
	rules := e.settledRules(i)
	i = i.With(func(r *tables.DRAAllocation) { r.ServiceAddresses = r.ServiceAddresses.Without(object) })
	if e.hasLiveLink(i) {
		if err := e.removeFromLink(i, record.Addresses); err != nil {
			return err
		}
		i, err = applyEach(rules, e.targetOf(i, podtraffic.Addressing))
		if err != nil {
			return err
		}
	}
	// A full disk must not stop the move. A restarted agent finds that the pod lacks the addresses of an old record.
	if err := e.deps.Journal.Save(i.Stored(), !releasing(i.Stored())); err != nil {
		e.log.Warn("Cannot record on the node that a pod has lost a Service's address", "pod", i.Stored().Pod(), "error", err)
	}
	return e.putMembers(i)
}

// settledRules leaves out those whose update is due anyway. Such a rule may not have fetched what it needs, and a policy
// would then block the pod.
func (e *Executor) settledRules(i podinterface.Interface) []podtraffic.Rule {
	return slices.DeleteFunc(slices.Clone(e.deps.Rules), func(rule podtraffic.Rule) bool { return e.RuleOutdated(rule, i) })
}

func (e *Executor) hasLiveLink(i podinterface.Interface) bool {
	return i.Link() != nil && e.deps.Links.CheckNetNS(i.Link().NetNS) == nil
}

func (e *Executor) removeFromLink(i podinterface.Interface, addresses []netip.Prefix) error {
	for _, address := range addresses {
		if err := e.deps.Interfaces.RemoveAddress(i.Link(), address); err != nil && !errors.Is(err, unix.ENODEV) {
			return fmt.Errorf("interface %s: %w", i.Name(), err)
		}
	}
	return nil
}
