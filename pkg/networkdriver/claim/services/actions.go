// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package services

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/pkg/k8s/networks/serviceaddress"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/neighbor"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/packet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// maxObstacleLen is the limit of the status's field.
const maxObstacleLen = 512

// errOutdated means that the status or the pod has changed since the decision.
var errOutdated = errors.New("the decision is outdated")

func (f *follower) act(ctx context.Context, object *address, d serviceaddress.Decision) error {
	if d.Action == serviceaddress.Wait {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	switch d.Action {
	case serviceaddress.Write:
		return f.write(ctx, object, d.Status)
	case serviceaddress.Remove:
		return f.remove(ctx)
	}
	i, link := f.interfaceOf(object, d.Pod)
	if link != serviceaddress.LinkPresent {
		return errOutdated
	}
	switch d.Action {
	case serviceaddress.Add:
		err := f.add(ctx, object, i)
		f.failedAdds.note(d.Pod, err)
		return err
	case serviceaddress.Test:
		f.tested = serviceaddress.Result{Pod: d.Pod, Failure: f.test(ctx, object.Status, d.Pod, i)}
		return nil
	}
	obstacle := f.failedAdds.obstacleFor(d.Pod)
	var err error
	if obstacle == "" {
		obstacle, err = f.check(ctx, object.Status, i, d.Probes)
	}
	if err == nil {
		f.checked = serviceaddress.Result{Pod: d.Pod, Failure: problem.Truncate(obstacle, maxObstacleLen)}
	}
	return err
}

func (f *follower) logFailure(ctx context.Context, err error) {
	if ctx.Err() == nil && !errors.Is(err, errOutdated) {
		f.Logger.Log(ctx, f.failing.Level(err.Error(), slog.LevelWarn),
			"A step for a Service's address has failed; will retry", "addressObject", f.name, "error", err)
	}
}

// write reads the object after a conflict, because its watch may be broken without having noticed.
func (f *follower) write(ctx context.Context, object *address, status serviceaddress.Status) error {
	changed := object.DeepCopy()
	changed.Status = status
	updated, err := f.Objects.UpdateStatus(ctx, changed)
	if err == nil {
		f.observeAfter(object, updated)
		return nil
	}
	if !apierrors.IsConflict(err) && !apierrors.IsNotFound(err) {
		return fmt.Errorf("write the status: %w", err)
	}
	present, err := f.Objects.Get(ctx, f.name)
	if err != nil {
		return fmt.Errorf("read the object: %w", err)
	}
	f.observeAfter(object, present)
	return errOutdated
}

// add makes the holding exist first, because a failure can leave the record.
func (f *follower) add(ctx context.Context, object *address, i podinterface.Interface) error {
	addresses, _, err := serviceaddress.InSubnets(object.Status.Addresses, ownAddresses(i))
	if err != nil {
		return err
	}
	record := types.ServiceAddress{
		Object: f.name, Service: object.Spec.Service, Addresses: addresses, Term: object.Status.Term,
	}
	isNew := !f.holding.exists()
	f.holding = holdingOf(i)
	if err := f.Executor.AddServiceAddress(ctx, i, record); err != nil {
		return fmt.Errorf("give the addresses to pod %s: %w", i.Stored().Pod(), err)
	}
	f.holding.isConfirmed = true
	f.announce(i, record)
	if isNew {
		f.Logger.Info("A pod has taken the address of a Service",
			"service", record.Service, "addresses", addresses, "pod", i.Stored().Pod(), "term", record.Term)
	}
	return nil
}

func (f *follower) remove(ctx context.Context) error {
	i, record, found := f.held()
	if !found {
		return errOutdated
	}
	f.holding.repeats = nil
	f.holding.isIncomplete = true // A failure can leave some of the addresses.
	if err := f.Executor.RemoveServiceAddress(ctx, i, f.name); err != nil {
		return fmt.Errorf("take the addresses from pod %s: %w", i.Stored().Pod(), err)
	}
	f.Logger.Info("A pod has given up the address of a Service",
		"service", record.Service, "addresses", record.Addresses, "pod", i.Stored().Pod(), "term", record.Term)
	f.findHolding()
	return nil
}

// test returns why the pod does not count as connected, or "".
func (f *follower) test(ctx context.Context, s serviceaddress.Status, pod serviceaddress.Pod, i podinterface.Interface,
) (failure string) {
	if err := f.Neighbors.Link(i.Link()); err != nil {
		return err.Error()
	}
	own, _ := netip.ParseAddr(pod.Address)
	gateway, err := netip.ParseAddr(s.Gateway)
	if err != nil || gateway.BitLen() != own.BitLen() {
		return ""
	}
	answered, err := f.Neighbors.Answers(ctx, i.Link(), neighbor.Question{From: own, About: gateway})
	if err != nil {
		return err.Error()
	}
	if !answered {
		return "the gateway does not answer"
	}
	return ""
}

// check returns why the interface cannot have the addresses, with the fix, or "".
func (f *follower) check(ctx context.Context, s serviceaddress.Status, i podinterface.Interface, probes bool,
) (obstacle string, _ error) {
	addresses, _, err := serviceaddress.InSubnets(s.Addresses, ownAddresses(i))
	if err != nil {
		return err.Error(), nil
	}
	if err := f.Neighbors.Link(i.Link()); errors.Is(err, packet.ErrNoBroadcast) {
		return problem.Sprintf("%v, so it cannot announce a move", err).
			Fix("use a network with VFs, physical NICs, macvlan, a bridge, or ipvlan in the mode l2"), nil
	} else if err != nil {
		return "", err
	}
	obstacle, err = f.neededByNode(i, addresses)
	if obstacle != "" || err != nil || !probes {
		return obstacle, err
	}
	owner, err := f.Prober.FindOwner(ctx, i.Row(), addresses)
	if owner == "" {
		return "", err
	}
	return problem.Sprintf("%s", owner).Fix("choose another address, or remove it from that host"), nil
}

// neededByNode refuses what the node would refuse as a pod's static IP. A probe does not reach a subinterface's node.
func (f *follower) neededByNode(i podinterface.Interface, addresses []netip.Prefix) (obstacle string, _ error) {
	own, err := f.NodeAddresses()
	if err != nil {
		return "", fmt.Errorf("read the node's own addresses: %w", err)
	}
	needed, err := device.NeededByNode(i.Stored().PreparedDevice, i.Config())
	if err != nil {
		return "", err
	}
	for _, a := range addresses {
		why := needed.Why(a.Addr())
		if slices.Contains(own, a.Addr()) {
			why = "is the node's own"
		}
		if why != "" {
			return problem.Sprintf("on node %s, address %s %s", f.Node, a.Addr(), why).Fix("choose another address"), nil
		}
	}
	return "", nil
}
