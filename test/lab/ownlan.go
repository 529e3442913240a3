// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink"
	vnetns "github.com/vishvananda/netns"

	"github.com/cilium/networkdriver/test/lab/internal/netns"
)

// OwnLAN is an L2 segment that has only a node's first PF and one host.
type OwnLAN struct {
	// Untagged and Tagged name the host's interfaces, which are down. Tagged is empty without a VLAN.
	Untagged, Tagged string
	// Close plugs the PF into the uplinks' switch again.
	Close func() error
}

// PlugIntoOwnLAN connects the node's first PF to the network namespace at a path, instead of to the uplinks' switch.
// Unless vlan is 0, that host also gets an interface in the VLAN.
func (n *Node) PlugIntoOwnLAN(host string, vlan int) (*OwnLAN, error) {
	network := n.lab.network
	tap := n.uplinks()[0].tap
	bridge := "br-" + tap
	port := tap + "-host"
	lan := &OwnLAN{Untagged: "lan"}
	unplugVLAN := func() {}
	lan.Close = func() error {
		unplugVLAN()
		return errors.Join(network.addTap(tap, uplinkBridge), network.deleteTap(port), network.deleteTap(bridge))
	}
	err := netns.Do(network.path(), func() error {
		ns, err := vnetns.GetFromPath(host)
		if err != nil {
			return err
		}
		defer ns.Close()
		// The lab's namespace must send nothing on this segment, and with this MTU its bridge has no IPv6.
		const tooSmallForIPv6 = 1279
		own := &netlink.Bridge{LinkAttrs: linkAttrs(bridge), MulticastSnooping: new(false)}
		veth := netlink.NewVeth(linkAttrs(port))
		veth.PeerName = lan.Untagged
		veth.PeerNamespace = netlink.NsFd(ns)
		err = errors.Join(netlink.LinkAdd(own), netlink.LinkSetMTU(own, tooSmallForIPv6), netlink.LinkSetUp(own),
			netlink.LinkAdd(veth))
		if err != nil || vlan == 0 {
			return err
		}
		lan.Tagged = fmt.Sprint("tagged", n.index)
		unplug, err := plugIntoVLAN(lan.Tagged, bridge, vlan)
		if err != nil {
			return err
		}
		unplugVLAN = unplug
		return netlink.LinkSetNsFd(&netlink.Tuntap{LinkAttrs: linkAttrs(lan.Tagged)}, int(ns))
	})
	if err == nil {
		err = errors.Join(network.addTap(port, bridge), network.addTap(tap, bridge))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("give %s a LAN of its own: %w", n.Name(), err), lan.Close())
	}
	return lan, nil
}
