// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicefit

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/k8s/networks/netsettings"
)

// Doubt is a setting that the agent admits, but with which the attach can fail. That depends on the pod's own routes or
// on the features of the NIC.
type Doubt struct {
	Cause, Fix string
	// value tells the doubts about different values of a setting apart.
	value string
}

// NewDoubts returns the doubts about a configuration that an earlier one did not have. The earlier one may be zero.
func NewDoubts(before, after claimconfig.DeviceConfig) (found []Doubt) {
	known := doubtsAbout(before)
	for _, d := range doubtsAbout(after) {
		if !slices.Contains(known, d) && !slices.Contains(found, d) {
			found = append(found, d)
		}
	}
	return found
}

func doubtsAbout(c config) (found []Doubt) {
	found = doubtsAboutVF(c) // The PF applies these, whichever driver the VF has.
	if hasNoInterface(&c, &Facts{}) {
		return found
	}
	if c.Clock != "" {
		found = append(found, Doubt{"deviceClass.clock fails if the NIC has no PTP hardware clock",
			"look for one with ethtool -T on a node", string(c.Clock)})
	}
	for _, r := range mainRoutes(c) {
		if r.To.Bits() == 0 && r.Key().Metric == ipspec.Metric(r.To, 0) {
			found = append(found, Doubt{
				Cause: fmt.Sprintf("the route to %s fails in a pod whose eth0 has such a route, as most pods do", r.To),
				Fix:   "write preferred: true to use this route instead, or metric: 2000 to add it as a fallback",
			})
		}
	}
	link := c.LinkSettings()
	for _, name := range slices.Sorted(maps.Keys(link.Features)) {
		found = append(found, Doubt{
			Cause: fmt.Sprintf("interface.features fails if the NIC lacks %s or cannot set it to %t",
				name, link.Features[name]),
			Fix: "use a name that ethtool -k lists, and not as fixed",
		})
	}
	if link.Sizes != (netsettings.Sizes{}) {
		found = append(found, Doubt{"the GSO and GRO sizes fail if the NIC or the kernel does not support them",
			`compare them with "ip -d link" on a node`, fmt.Sprint(link.Sizes)})
	}
	if link.Tuning != (v2alpha1.NetworkTuning{}) {
		value, _ := json.Marshal(link.Tuning) // It has only plain values.
		found = append(found, Doubt{"rings, channels and coalescing fail if the NIC does not support their values",
			"compare them with ethtool -g, -l and -c on a node", string(value)})
	}
	return found
}

func doubtsAboutVF(c config) (found []Doubt) {
	if c.Joined == nil {
		return nil
	}
	add := func(setting, value string) {
		found = append(found, Doubt{setting + " fails if the PF's driver does not support it, as many do not",
			"try it with one pod on such a card first", value})
	}
	vf := c.Joined.VF
	if vf.MinTxRate != nil && *vf.MinTxRate > 0 {
		add("vf.minTxRate", fmt.Sprint(*vf.MinTxRate))
	}
	if vf.LinkState != "" { // Even Auto is refused on a PF in switchdev mode.
		add("vf.linkState", vf.LinkState)
	}
	if c.Joined.VLANProtocol == v2alpha1.VlanProtocol8021ad {
		add("vlanProtocol: 802.1ad", "")
	}
	return found
}

// mainRoutes returns the routes that the device may add beside those of eth0. With the parameter cni, a route may
// repeat another.
func mainRoutes(c config) []netsettings.Route {
	n := c.InPod()
	if n == nil || c.CNI != nil || n.PolicyRouting || c.LinkSettings().VRF.Name != "" {
		return nil
	}
	if n.Offer == nil {
		return n.Routes
	}
	return slices.Concat(n.Routes, n.Offer.Routes)
}
