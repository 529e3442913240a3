// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"context"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// This file makes a network's namespaces its only way in.

// byClass returns the parameters that the DeviceClass sets.
func (a Asked) byClass() (config types.DeviceConfig) {
	for _, raw := range a.FromClass {
		if parsed, err := types.ParseDeviceConfig(raw); err == nil { // ResolveConfigs has reported an error.
			config = config.Override(parsed)
		}
	}
	return config
}

// checkClassNetwork keeps a claim from using a network's class for another network, which would evade that network's
// quota and nodes, and get the class's other parameters.
func checkClassNetwork(asked Asked) error {
	if own := asked.byClass().Network; own != "" && own != asked.Network {
		return problem.Errorf("network: device class %s serves only the network %s", asked.Class, own).
			Fix("remove the parameter, or request the class of network %s", asked.Network)
	}
	return nil
}

// checkVLANs refuses the VLAN of a network to a claim that may not join it, and its addresses to a claim of another
// network. Call it once the devices are known.
func (c *Checker) checkVLANs(ctx context.Context, namespace string, devices []*wanted) error {
	var queries []ipam.VLANQuery
	for _, w := range devices {
		// A prepared device may be in a running pod. In the other cases, the claim decides no VLAN.
		if w.row != nil || w.manager == types.DeviceManagerTypeDummy || w.config.AllocateOnly {
			continue
		}
		own := w.asked.ByClaim.WithAllAddresses()
		if gets := chosenVLANs(w.asked); gets != nil {
			q := w.query(gets)
			if w.asked.Network == "" {
				q.ChoosesMAC = own.MAC != ""
				q.Addresses = own.Addresses
			}
			queries = append(queries, q)
		}
		if w.config.BringsAddresses() && len(own.Addresses) > 0 {
			q := w.query(func(vlan int) bool { return vlan == w.config.VLAN() })
			q.Joined = w.config.Network
			q.Addresses = own.Addresses
			queries = append(queries, q)
		}
	}
	if len(queries) == 0 {
		return nil
	}
	return c.Networks.CheckVLANs(ctx, namespace, queries)
}

func (w *wanted) query(gets func(vlan int) bool) ipam.VLANQuery {
	q := ipam.VLANQuery{Request: w.request, Pool: w.pool, Gets: gets}
	if w.manager == types.DeviceManagerTypeBridge { // A bridge puts untagged frames into VLAN 1.
		q.Gets = func(vlan int) bool { return gets(vlan) || vlan <= 1 && gets(1-vlan) }
	}
	return q
}

// chosenVLANs returns a test for the device's VLANs that neither its network nor its class gives it, or nil if there
// are none. A device without a VLAN has VLAN 0.
func chosenVLANs(asked Asked) func(vlan int) bool {
	class := asked.byClass()
	isGiven := (class.Vlan != nil && class.VLAN() == asked.VLAN()) || (class.KeepAddresses && asked.VLAN() == 0)
	chooses := asked.Network == "" && !isGiven && (asked.BridgePort == nil || !asked.BridgePort.TaggedOnly)
	if !chooses && !isTrunk(asked.ByClaim) {
		return nil
	}
	return func(vlan int) bool {
		isAsked := (chooses && vlan == asked.VLAN()) || inTrunk(asked.DeviceConfig, vlan)
		return isAsked && !inTrunk(class, vlan)
	}
}

func inTrunk(config types.DeviceConfig, vlan int) bool {
	return isTrunk(config) && slices.ContainsFunc(config.BridgePort.Trunk, func(r types.VLANRange) bool {
		return r.First <= vlan && vlan <= r.Last
	})
}
