// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package lab

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"

	"github.com/cilium/networkdriver/test/lab/internal/netns"
)

// SwitchPort is the configuration of a port of the uplinks' switch. The zero value passes every frame.
type SwitchPort struct {
	// MTU limits the frames that the switch sends to the node.
	MTU int
	// DroppedVLAN is a VLAN that the port does not carry.
	DroppedVLAN int
	// Blocking drops all frames although the link has a carrier, as spanning tree does with a new link.
	Blocking bool
}

// SetSwitchPort configures the switch port that a PF is cabled to.
func (n *Node) SetSwitchPort(ctx context.Context, pf string, port SwitchPort) error {
	u, err := n.uplink(pf)
	if err != nil {
		return err
	}
	if port.MTU == 0 {
		port.MTU = uplinkMTU
	}
	rules := fmt.Sprintf("add table bridge %s; delete table bridge %[1]s;", u.tap)
	if port.DroppedVLAN != 0 {
		rules += fmt.Sprintf("table bridge %s { chain port { type filter hook forward priority 0; "+
			"iifname %[1]q vlan id %d drop; oifname %[1]q vlan id %d drop; }; };", u.tap, port.DroppedVLAN)
	}
	if port.Blocking {
		rules += fmt.Sprintf("table bridge %s { chain arriving { type filter hook prerouting priority 0; iifname %[1]q drop; }; "+
			"chain towards { type filter hook postrouting priority 0; oifname %[1]q drop; }; };", u.tap)
	}
	return n.configurePort(ctx, u.tap,
		[]string{"nft", rules}, []string{"ip", "link", "set", u.tap, "mtu", strconv.Itoa(port.MTU)})
}

// DropForeignMACs sets whether the switch port of mgmt0 drops frames from other MAC addresses than that NIC's, as many
// hypervisors do.
func (n *Node) DropForeignMACs(ctx context.Context, drop bool) error {
	tap := n.managementTap()
	rules := fmt.Sprintf("add table bridge %s; delete table bridge %[1]s;", tap)
	if drop {
		rules += fmt.Sprintf("table bridge %s { chain port { type filter hook prerouting priority 0; "+
			"iifname %[1]q ether saddr != %s drop; }; }", tap, n.managementMAC())
	}
	return n.configurePort(ctx, tap, []string{"nft", rules})
}

func (n *Node) configurePort(ctx context.Context, tap string, commands ...[]string) error {
	return netns.Do(n.lab.network.path(), func() error {
		for _, args := range commands {
			if out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput(); err != nil {
				return fmt.Errorf("configure switch port %s: %w: %s", tap, err, out)
			}
		}
		return nil
	})
}
