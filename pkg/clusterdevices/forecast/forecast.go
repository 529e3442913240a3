// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package forecast predicts what a node's agent would report on wishes that it does not have yet. It merges them with
// the agent's own code, and takes the node's NICs from the NodeConfig's status.
package forecast

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
)

type nodeConfig = v2alpha1.CiliumNetworkDriverNodeConfig

// Change is what the operator would do to the wishes of one node.
type Change struct {
	// Networks are the changed ones that name a device on the node.
	Networks []*v2alpha1.CiliumNetworkDriverNetworkSpec
	// Dropped has the keys of the wishes that no network has afterwards, and Held those of them that pods of the node
	// still use.
	Dropped, Held sets.Set[string]
}

// Node is the forecast for one node. Its maps are keyed by wish.
type Node struct {
	// Config has the new wishes with their status, except those in Undecided.
	Config *nodeConfig
	// Undecided says why only the node can tell what becomes of a wish.
	Undecided map[string]string
	// Resets has the PFs that get a higher MTU or new VFs, which the agent does only while no pod uses them.
	Resets map[string]Reset
	// MayBeOnVF has the wishes whose parent the node does not list, but may have as a VF.
	MayBeOnVF sets.Set[string]
}

// Reset is a change of a PF.
type Reset struct {
	PF string
	// RaisesMTU is false if only the number of VFs changes.
	RaisesMTU bool
}

// Of returns the forecast for a node. It does not modify the config.
func Of(config *nodeConfig, change Change) Node {
	n := Node{
		Config: config.DeepCopy(), Undecided: map[string]string{}, Resets: map[string]Reset{},
		MayBeOnVF: sets.New[string](),
	}
	var added []v2alpha1.Wish
	needsRDMA := sets.New[string]()
	for _, spec := range change.Networks {
		wish := spec.Wish()
		isAdded := slices.ContainsFunc(added, func(w v2alpha1.Wish) bool { return w.Key == wish.Key })
		if !wishes.Has(config, wish) && !isAdded {
			added = append(added, *wish)
		}
		if spec.DeviceClass != nil && spec.DeviceClass.RDMA {
			needsRDMA.Insert(wish.Key)
		}
	}
	h := newHost(config)
	if len(added) > 0 {
		n.addWishes(h, change, added, needsRDMA)
	}
	h.limitMTUs(&n.Config.Status)
	return n
}

func (n *Node) addWishes(h host, change Change, added []v2alpha1.Wish, needsRDMA sets.Set[string]) {
	final := h.merge(change.Dropped, added)
	meanwhile := h.merge(change.Dropped.Difference(change.Held), added)
	for _, wish := range added {
		outcome := final.Of(wish.Key)
		status, undecided := h.statusOf(outcome, needsRDMA.Has(wish.Key))
		switch {
		case serving.Agent(h.config).State != serving.Serves:
			n.Undecided[wish.Key] = "its agent is not ready"
		case undecided != "":
			n.Undecided[wish.Key] = undecided
		case status.Skipped == "" && meanwhile.Of(wish.Key).Skipped != "":
			n.Undecided[wish.Key] = "the network's running pods keep the NIC in its present mode until they stop"
		default:
			if name := final.IfName(outcome); name != wishes.PortOf(&wish).NIC {
				status.IfName = name
			}
			if h.mayBeOnVF(outcome) {
				n.MayBeOnVF.Insert(wish.Key)
			}
			n.add(outcome, status, h)
		}
	}
}

func (n *Node) add(o *wishes.Outcome, status v2alpha1.WishStatus, h host) {
	if pf := o.Wish.SRIOV; pf != nil && status.HasDevices {
		nic := &status.NICs[0]
		link, isReported := h.links[nic.Name]
		raisesMTU := nic.MaxMTU != 0 && nic.MaxMTU < pf.MTU && status.Warning == ""
		changesVFs := isReported && pf.VfCount != 0 && link.VFs != pf.VfCount &&
			(link.VFs == 0 || pf.Resize == v2alpha1.ResizeWhenFree)
		if raisesMTU {
			nic.MaxMTU = pf.MTU
		}
		if raisesMTU || changesVFs {
			n.Resets[status.Key] = Reset{nic.Name, raisesMTU}
		}
	}
	n.Config.Wishes = append(n.Config.Wishes, o.Wish)
	s := &n.Config.Status
	s.Wishes = append(s.Wishes, status)
	if status.HasDevices && serving.PoolStatus(n.Config, status.Pool).Devices == 0 {
		s.Pools = slices.DeleteFunc(s.Pools, func(p v2alpha1.DevicePoolStatus) bool { return p.Name == status.Pool })
		s.Pools = append(s.Pools, v2alpha1.DevicePoolStatus{Name: status.Pool, Devices: 1, Free: 1, NICs: status.NICs})
	}
}
