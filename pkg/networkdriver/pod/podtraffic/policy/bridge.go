// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package policy

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

var errNoBond = errors.New("the bond or its members have left the pod")

// link locates an interface by index, because a pod that bridges the interface may also rename it.
type link struct {
	index int
	// memberIndex is set instead of index for a bond that lacks its first member, whose row has the bond's index.
	memberIndex int
}

func linkOf(i podinterface.Interface) link {
	switch {
	case i.Revision() == podinterface.Revision{}:
		return link{}
	case i.Present()[0] == i.Stored():
		return link{index: i.Link().IfIndex}
	}
	return link{memberIndex: i.Present()[0].Attachment.IfIndex}
}

// bridgeState describes what happens to the frames of an interface that is a port of a bridge in the pod.
type bridgeState struct {
	// table is the one that was installed last. It is zero if there is none.
	table firewall.Table
	// index is that of the interface.
	index int
	// cause is the reason why the policies do not apply to the frames, or nil.
	cause error
	// retry asks for another attempt although nothing has changed.
	retry bool
}

func (b bridgeState) isClosed() bool { return b.table.Layer == firewall.ClosedBridge }

func (b bridgeState) kernelLacksFeature() bool {
	return errors.Is(b.cause, firewall.ErrNoBridgeFamily) || errors.Is(b.cause, firewall.ErrNoBridgeConntrack)
}

// needsLink reports whether the device needs rules that can be installed only once its link is in the pod, and that
// must precede the pod's containers: those for a virtual machine's frames, or for packet sockets. Other pods get the
// rules for bridged frames in the background.
func (e *Enforcer) needsLink(row *tables.DRAAllocation) bool {
	last := e.recall(row)
	return last.input.isFiltered && (netpolicy.VMOf(last.input.pod) != "" || needsRawFilter(last.input, last.table))
}

// coverBridge applies the table to bridged frames. If the kernel cannot do that, a Strict network drops them. Most pods
// bridge nothing, so the only error is that the guest of a virtual machine would be open on a Strict network.
func (e *Enforcer) coverBridge(in input, table firewall.Table, last bridgeState,
	install func(wanted, present firewall.Table) error) (bridgeState, error) {
	now := bridgeState{table: last.table, index: in.link.index}
	if now.index == 0 {
		var bond firewall.Master
		bond, now.cause = e.Firewall.Master(in.netns, in.link.memberIndex)
		now.index = bond.Index
		if now.index == 0 && now.cause == nil {
			now.cause = errNoBond
		}
	}
	table.Layer = firewall.Bridge
	table.Index = now.index
	switch {
	case now.cause != nil:
	case last.kernelLacksFeature() && !last.retry:
		now.cause = last.cause // each attempt makes the kernel search for the module
	default:
		now.cause = install(table, last.table)
		if now.cause == nil {
			now.table = table
		}
	}
	if strict := table.CheckSource; now.cause == nil || !strict {
		return now, nil
	}
	closed := firewall.Table{Layer: firewall.ClosedBridge, Name: table.Name, Index: now.index}
	if now.index != 0 && !errors.Is(now.cause, firewall.ErrNoBridgeFamily) && install(closed, last.table) == nil {
		now.table = closed
	} else if netpolicy.VMOf(in.pod) != "" {
		return now, problem.Errorf("%w: %w", netpolicy.ErrOpenGuest, now.cause).
			Fix("use another node, or set the network's spec.policy.mode to %s", v2alpha1.PolicyBestEffort)
	}
	return now, nil
}

// scanBridge looks at an interface whose bridged frames are not filtered. A missing module is worth another attempt
// only if there is a guest.
func (e *Enforcer) scanBridge(last memory) (isPort, retry bool) {
	if last.bridge.cause == nil {
		return false, false
	}
	master, _ := e.Firewall.Master(last.input.netns, last.bridge.index) // a link that is gone has no guest
	return master.IsBridge, master.IsBridge || last.input.hasGuest || !last.bridge.kernelLacksFeature()
}

// linkLocalRouters returns the interface's gateways and next hops that have a link-local IPv6 address.
func linkLocalRouters(config types.DeviceConfig) []netip.Addr {
	return slices.DeleteFunc(config.Routers(), func(a netip.Addr) bool { return !a.Is6() || !a.IsLinkLocalUnicast() })
}
