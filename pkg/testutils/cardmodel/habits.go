// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cardmodel

import (
	"fmt"
	"math/rand/v2"
	"time"

	"golang.org/x/sys/unix"
)

// The longest times that a generated card takes.
const (
	maxResetTime   = 12 * time.Second
	maxCarrierTime = 35 * time.Second
	maxUdevDelay   = 5 * time.Second
)

// errNotSupp is the kernel's internal ENOTSUPP, which some drivers return to programs.
const errNotSupp = unix.Errno(524)

// habit is a slow or odd way in which a sound card answers. No habit hides a VLAN ID or a MAC address.
type habit struct {
	// name states the habit, and the function that has it.
	name string
	// give changes the card. upTo draws a duration.
	give func(c *Card, upTo func(time.Duration) time.Duration)
}

func habits() []habit {
	type draw = func(time.Duration) time.Duration
	restart := func(c *Card, upTo draw) {
		c.Restarts = []Setting{VLAN, Trust, MAC}
		c.RestartTime = upTo(maxResetTime)
	}
	return []habit{
		{"RSS reads as zeros while the link is down (bnxt_get_rxfh)", func(c *Card, _ draw) {
			c.HidesRSSWhileDown = true
		}},
		{"each bind draws an RSS key (bnxt_init_vnics)", func(c *Card, _ draw) { c.RSSKey = KeyPerBind }},
		{"each open draws an RSS key (bnxt_init_vnics before Linux 6.9)", func(c *Card, _ draw) {
			c.RSSKey = KeyPerOpen
		}},
		{"802.1ad is never reported (bnxt_get_vf_config)", func(c *Card, _ draw) { c.HidesVLANProtocol = true }},
		{"the spoof check is refused with ENOTSUPP (bnxt_set_vf_spoofchk)", func(c *Card, _ draw) {
			if c.Refuses == nil {
				c.Refuses = map[Setting]unix.Errno{}
			}
			if !c.InitialSpoofCheck {
				c.Refuses[SpoofCheck] = errNotSupp
			}
		}},
		{"a new MAC address stalls, fails and then takes effect (iavf_set_mac)", func(c *Card, _ draw) {
			c.MACStall = iavfMACStall
		}},
		{"new rings or channels wait for a restart (iavf_wait_for_reset)", func(c *Card, _ draw) {
			c.QueuesRestart = true
		}},
		{"a port VLAN takes the VLAN offloads (ice_vc_get_vlan_caps)", func(c *Card, _ draw) {
			c.VLANTakesOffloads = true
		}},
		{"the interface is busy after a change on the PF (iavf_open)", restart},
		{"the PF is busy with the VF after a change (ice_check_vf_ready_for_cfg)", func(c *Card, upTo draw) {
			restart(c, upTo)
			c.RestartIsReset = true
			c.ResetError = unix.EINVAL
		}},
		{"a rebind causes a long reset (ice_process_vflr_event)", func(c *Card, upTo draw) {
			c.ResetTime = upTo(maxResetTime)
		}},
		{"the PF reports a VF that it cannot change (i40e_check_vf_init_timeout)", func(c *Card, _ draw) {
			c.ResetKeepsEntry = true
			c.ResetError = unix.EAGAIN
		}},
		{"the carrier comes late (mlx5e_update_carrier, bnxt_update_link)", func(c *Card, upTo draw) {
			c.CarrierTime = upTo(maxCarrierTime)
		}},
		{"udev renames devices late (rename_netif, rdma_rename)", func(c *Card, upTo draw) {
			c.UdevDelay = upTo(maxUdevDelay)
			c.UdevNamesRDMA = true
		}},
	}
}

// Generate returns one of [All] with about a third of the habits, and a description of each. The same seed gives the
// same card, and successive seeds take the models in turn.
func Generate(seed uint64) (_ Card, descriptions []string) {
	random := rand.New(rand.NewPCG(seed, 0))
	models := All()
	card := models[seed%uint64(len(models))]
	for _, h := range habits() {
		if random.IntN(3) != 0 {
			continue
		}
		description := h.name
		h.give(&card, func(limit time.Duration) time.Duration {
			drawn := limit // The limit itself is the most likely to break something.
			if random.IntN(2) == 0 {
				drawn = time.Duration(1+random.Int64N(limit.Milliseconds())) * time.Millisecond
			}
			description += fmt.Sprint(": ", drawn)
			return drawn
		})
		descriptions = append(descriptions, description)
	}
	return card, descriptions
}
