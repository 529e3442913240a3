// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package wishes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
)

// This file has one rule: what the allocations of a node's pods name stays as they name it. That covers the names of
// parents, the number of devices, the choice among a wish's NICs, and the winner among rivals.
//
// For example, a wish asks for VFs of eth1, or else of ens5. The node has only ens5, and a pod is allocated its VF 5.
// That allocation is a "hold". If eth1 appears later, choose still returns ens5, because a pod of the wish has a
// device there. The wish is then lowered to 4 VFs, and the node reboots. The pod is "returning": its allocation is
// older than the agent's start, and still names VF 5. So need returns 6, the number of VFs with which the pod can
// start again.

// ID identifies the wish of a claim's network. It is zero if the network has none, or is unknown.
type ID struct{ Key, Attribute string }

// IDOf accepts nil.
func IDOf(w *v2alpha1.Wish) ID {
	if w == nil {
		return ID{}
	}
	return ID{w.Key, w.Attribute}
}

// Hold is a device, or a share of one, that is allocated to a pod of the node.
type Hold struct {
	// Device is the name in the allocation.
	Device string
	Wish   ID
	Stage  Stage
	// IsReturning is true if the pod was scheduled before the agent started, or before the wishes last changed.
	IsReturning bool
}

// Stage is how far a pod has come with its device. Among rivals, the pod that has come further wins.
type Stage int

const (
	// Allocated includes a pod that the agent refuses.
	Allocated Stage = iota
	// Recorded means that the claim has a record, as it has after a reboot. A record is untrusted, so it only breaks a tie.
	Recorded
	// Prepared means that the pod has the device.
	Prepared
)

// use is a hold without the details that change with each pod.
type use struct {
	port  poolfilter.Port
	wish  ID
	stage Stage
}

// With returns the node with its holds. The result changes only if a merge may, and not with each pod.
func (n NodeFacts) With(holds []Hold) NodeFacts {
	n.uses = map[use]bool{}
	n.needs = map[poolfilter.Port]int32{}
	ports := n.portsByDevice()
	held := map[poolfilter.Port]int32{}
	highest := map[poolfilter.Port]int32{}
	counted := map[string]bool{}
	for _, h := range holds {
		port, index, found := n.locate(h.Device, ports)
		if !found {
			continue
		}
		n.uses[use{port, h.Wish, h.Stage}] = true
		// A deleted pod's hold can outlast it, beside that of the next pod on the same VF.
		if _, isShared := ports[h.Device]; isShared || !counted[h.Device] {
			held[port]++
		}
		counted[h.Device] = true
		highest[port] = max(highest[port], index+1)
		if h.IsReturning {
			n.needs[port] = 0
		}
	}
	for port := range n.needs {
		n.needs[port] = max(held[port], highest[port])
		if most := n.Hardware[port.NIC].MaxVFs; port.Manager == devicekind.SRIOV && most > 0 {
			n.needs[port] = min(n.needs[port], most)
		}
	}
	return n
}

// portsByDevice has the ports by the names of their parents, physical NICs and published PFs.
func (n NodeFacts) portsByDevice() map[string]poolfilter.Port {
	ports := map[string]poolfilter.Port{}
	for _, name := range slices.Sorted(maps.Keys(n.NICs)) {
		for _, manager := range []string{devicekind.Macvlan, devicekind.IPvlan, devicekind.Bridge} {
			port := poolfilter.Port{Manager: manager, NIC: name}
			ports[port.ParentDevice()] = port
		}
	}
	for name, nic := range n.Hardware {
		if device := strings.NewReplacer(":", "-", ".", "-").Replace(nic.PCIAddress); device != "" {
			ports[device] = poolfilter.Port{Manager: devicekind.Netdev, NIC: name}
			ports["pf-"+device] = poolfilter.Port{Manager: devicekind.SRIOV, NIC: name}
		}
	}
	return ports
}

// locate returns the port of an allocated device, and the number of a VF or a numbered share.
func (n NodeFacts) locate(device string, ports map[string]poolfilter.Port,
) (_ poolfilter.Port, index int32, found bool) {
	if port, found := ports[device]; found {
		return port, 0, true
	}
	if cut := strings.LastIndexByte(device, '-'); cut > 0 && ports[device[:cut]].IsParent() {
		number, err := strconv.ParseUint(device[cut+1:], 10, 8)
		return ports[device[:cut]], int32(number), err == nil
	}
	vf, isPCI := routingID(device, "%x-%x-%x-%x")
	for name, nic := range n.Hardware {
		if pf, _ := routingID(nic.PCIAddress, "%x:%x:%x.%x"); isPCI {
			distance := vf - pf - int64(nic.VFOffset)
			stride := int64(max(nic.VFStride, 1))
			if distance >= 0 && distance%stride == 0 && distance/stride < int64(nic.MaxVFs) {
				return poolfilter.Port{Manager: devicekind.SRIOV, NIC: name}, int32(distance / stride), true
			}
		}
	}
	return poolfilter.Port{}, 0, false
}

// routingID returns a PCI address as a number, from which those of a PF's VFs follow before the VFs exist.
func routingID(address, format string) (id int64, ok bool) {
	var domain, bus, slot, function int64
	_, err := fmt.Sscanf(address, format, &domain, &bus, &slot, &function)
	return domain<<16 | bus<<8 | slot<<3 | function, err == nil
}

// isUsed reports whether the port has a use that passes the test.
func (n NodeFacts) isUsed(port poolfilter.Port, test func(use) bool) bool {
	for u := range n.uses {
		if n.samePort(u.port, port) && test(u) {
			return true
		}
	}
	return false
}

// choose returns the first of a wish's NICs that its pods have, or else the first that the node has.
func (n NodeFacts) choose(w *v2alpha1.Wish) poolfilter.Port {
	candidates := candidatesOf(w)
	isOwn := func(u use) bool { return u.wish.Attribute == w.Attribute }
	for _, port := range candidates {
		if n.isUsed(port, isOwn) {
			return port
		}
	}
	for _, port := range candidates {
		if n.NICs[port.NIC] != "" {
			return port
		}
	}
	return candidates[0]
}

// IsParentFor reports whether a device is a parent on one of the wish's NICs, under any of its names.
func (n NodeFacts) IsParentFor(w *v2alpha1.Wish, device string) bool {
	named := n.portsByDevice()[device]
	return slices.ContainsFunc(candidatesOf(w), func(p poolfilter.Port) bool {
		return p.IsParent() && (p.ParentDevice() == device || n.samePort(named, p))
	})
}

// LacksAllOf reports whether a wish has several names, of which the node has none.
func (n NodeFacts) LacksAllOf(w v2alpha1.Wish) bool {
	return len(w.OtherIfNames) > 0 &&
		!slices.ContainsFunc(candidatesOf(&w), func(p poolfilter.Port) bool { return n.NICs[p.NIC] != "" })
}

// right ranks a wish among its rivals. It is 0 if no pod has the wish's port. The kind whose pods have come furthest
// wins, then the mode that those pods have got, and then the wish whose own pods have come furthest.
//
// The mode comes first because a hold has the present wish of its network, which may have been edited since.
func (n NodeFacts) right(o Outcome) int {
	const stages = int(Prepared) + 2
	var ofPort, ofMode, ofWish int
	for u := range n.uses {
		if n.samePort(u.port, o.Port) {
			ofPort = max(ofPort, 1+int(u.stage))
			if u.wish.Key == o.Wish.Key {
				ofWish = max(ofWish, 1+int(u.stage))
			}
			if u.stage > Allocated && n.hasModeOf(o) {
				ofMode = 1
			}
		}
	}
	return (ofPort*2+ofMode)*stages + ofWish
}

// preparedPorts returns the ports whose devices pods have, in a fixed order.
func (n NodeFacts) preparedPorts() (ports []poolfilter.Port) {
	for u := range n.uses {
		if u.stage == Prepared {
			ports = append(ports, u.port)
		}
	}
	slices.SortFunc(ports, func(a, b poolfilter.Port) int { return cmp.Compare(a.ParentDevice(), b.ParentDevice()) })
	return ports
}

// need returns the number of links or VFs with which all pods of the port can return.
func (n NodeFacts) need(port poolfilter.Port) (count int32) {
	for held, need := range n.needs {
		if n.samePort(held, port) {
			count = max(count, need)
		}
	}
	return count
}

// heldNames returns the value of the field HeldNames for the parents of the wishes.
func (n NodeFacts) heldNames(outcomes []Outcome) (all map[string][]string) {
	for _, o := range outcomes {
		var names []string
		for u := range n.uses {
			if o.Skipped == "" && o.Port.IsParent() && n.samePort(u.port, o.Port) {
				names = append(names, u.port.NIC)
			}
		}
		if slices.ContainsFunc(names, func(name string) bool {
			return poolfilter.Port{Manager: o.Port.Manager, NIC: name}.ParentDevice() != o.Port.ParentDevice()
		}) {
			if all == nil {
				all = map[string][]string{}
			}
			slices.Sort(names)
			all[o.Port.ParentDevice()] = slices.Compact(names)
		}
	}
	return all
}
