// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"cmp"
	"slices"

	"github.com/vishvananda/netlink"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/kernel/bridgeport"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall/hostfilter"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// uplinkFaults returns why no uplink passes the port's frames. [bridgeFault] reports those that are down.
func (o observedPort) uplinkFaults() (faults []types.Fault, _ error) {
	o.rememberUplink(o.uplinks)
	if len(o.uplinks) == 0 {
		return o.lostUplinkFaults()
	}
	for _, uplink := range o.uplinks {
		if _, isDown := stateFault("", uplink.Attrs()); isDown {
			continue
		}
		fault, err := o.uplinkFault(uplink)
		if err != nil || fault.Cause == "" {
			return nil, err
		}
		faults = append(faults, fault)
	}
	return faults[:min(len(faults), 1)], nil
}

// uplinkFault returns why one uplink does not pass the port's frames, or zero.
func (o observedPort) uplinkFault(uplink netlink.Link) (types.Fault, error) {
	port := bridgeport.Port{Conn: o.own.Conn, Index: uplink.Attrs().Index}
	name := uplink.Attrs().Name
	switch option, state, err := port.Obstacle(o.flags()); {
	case err != nil:
		return types.Fault{}, err
	case state.IsCutOff():
		return types.Fault{Cause: types.CauseBridgeFiltered, Of: types.OfPF, Message: problem.Sprintf(
			"the bridge %s has blocked or disabled its uplink %s", o.bridge.Name, name).
			Fix("check the spanning tree and the uplink's BPDU guard")}, nil
	case option != "":
		return types.Fault{Cause: types.CauseBridgeFiltered, Of: types.OfPF, Message: problem.Sprintf(
			"the bridge %s does not pass the port's frames to its uplink %s", o.bridge.Name, name).
			Fix("on the node, run: bridge link set dev %s %s", name, option)}, nil
	}
	if fault, found := sizeFault("bridge's uplink", uplink.Attrs(), o.config.MTU()); found && o.bridge.MTU >= o.config.MTU() {
		return fault, nil
	}
	wanted, _ := o.vlans(o.bridge) // Check reports the error.
	if wanted == nil {
		return types.Fault{}, nil
	}
	carried, err := port.VLANs()
	if err != nil {
		return types.Fault{}, err
	}
	// A trunk may list more VLANs than the site has, so one of them is enough.
	vlan := o.config.VLAN()
	options := ""
	if trunk := o.settings().Trunk; vlan == 0 && len(trunk) > 0 {
		vlan = trunk[0].First
		for id, membership := range wanted {
			if membership == bridgeport.Tagged && carried[id] != 0 {
				vlan = id
			}
		}
	} else if vlan == 0 && !slices.Contains(carried[:], bridgeport.Untagged) {
		options = " pvid untagged"
	}
	vlan = cmp.Or(vlan, int(ptr.Deref(o.bridge.VlanDefaultPVID, 0)))
	if carried[vlan] != 0 {
		return types.Fault{}, nil
	}
	return types.Fault{Cause: types.CauseVLANFiltered, Of: types.OfPF, Message: problem.Sprintf(
		"no uplink of the bridge %s carries VLAN %d", o.bridge.Name, vlan).
		Fix("on the node, run: bridge vlan add dev %s vid %d%s", name, vlan, options)}, nil
}

// openFirewall returns nil if the rules cannot be read. That is no fault of a port, because a kernel may lack nftables.
func (k kernel) openFirewall() *hostfilter.Rules {
	rules, err := k.state.hooks.Open(k.netns, k.sysfs, k.sysctls)
	if err != nil {
		k.noteFirewallRead(err)
	}
	return rules
}

func (k kernel) closeFirewall(rules *hostfilter.Rules) {
	rules.Close()
	k.noteFirewallRead(rules.Err())
}

// noteFirewallRead logs a lasting failure once.
func (k kernel) noteFirewallRead(err error) {
	if failedBefore := k.state.isFirewallUnread.Swap(err != nil); err != nil && !failedBefore {
		k.log.Warn("Cannot read the node's firewall rules; a claim may not report a firewall that drops its bridge's traffic",
			"error", err)
	}
}

// firewallFaults reports a firewall of the node that drops the connections of one of the port's addresses.
func (o observedPort) firewallFaults(rules *hostfilter.Rules) []types.Fault {
	flows := []hostfilter.Flow{{Bridge: o.bridge.Name}}
	if network := o.config.InPod(); network != nil && len(network.Addresses) > 0 {
		flows = nil
		for _, a := range network.Addresses {
			flows = append(flows, hostfilter.Flow{Bridge: o.bridge.Name, IPv6: a.Addr().Is6(), Address: a.Addr()})
		}
	}
	for _, flow := range flows {
		if block, found := rules.Blocks(flow); found {
			return []types.Fault{{Cause: types.CauseBridgeFiltered, Of: types.OfPF, Message: problem.Sprintf(
				"the node's firewall (%s) drops connections between the ports of the bridge %s", block.Firewall, o.bridge.Name).
				Fix("on the node, run: %s", block.Command)}}
		}
	}
	return nil
}
