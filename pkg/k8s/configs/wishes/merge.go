// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package wishes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/devicematch"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/problem"
)

// This file merges the wishes one by one. A "port" is a NIC together with the device manager that uses it, and two
// ports are "rivals" if the NIC cannot serve both.
//
// For example, the network a wishes for macvlan on eth1, and the newer network b for ipvlan on eth1. The wish of a is
// added to a copy of the spec, as a macvlan parent and a pool. The copy is valid, so it becomes the spec. The wish of
// b is a rival, so its copy is dropped, and its outcome has the reason. If the node's pods already have allocations of
// ipvlan devices on eth1, b has the better "right". If b was skipped nevertheless, Merge starts over with b first, and
// a is skipped instead.

// maxAttributes is the limit for the attributes of a pool, which leaves a device room for the driver's own.
const maxAttributes = 8

// NodeFacts are what only the agent knows. The zero value takes each name as it is written.
type NodeFacts struct {
	// NICs maps all names of the NICs, and the name default, to the kernel's names.
	NICs map[string]string
	// Hardware is keyed by the kernel's names.
	Hardware map[string]Hardware
	// Modes are those of the previous merge.
	Modes Modes

	// [NodeFacts.With] sets these.
	uses  map[use]bool
	needs map[poolfilter.Port]int32
}

// Hardware describes a NIC. A field is zero if it is unknown.
type Hardware struct {
	PCIAddress     string
	MaxVFs, MaxMTU int32
	// VFOffset and VFStride are the distances from the PF's address to the first VF's, and between those of VFs.
	VFOffset, VFStride int32
}

func (n NodeFacts) kernelName(p poolfilter.Port) string { return cmp.Or(n.NICs[p.NIC], p.NIC) }

// sameNIC reports whether two ports are on one NIC.
func (n NodeFacts) sameNIC(a, b poolfilter.Port) bool { return n.kernelName(a) == n.kernelName(b) }

// check refuses what the wish's NIC can never do. Merging such a wish would keep the NIC from serving the others.
func (n NodeFacts) check(w *v2alpha1.Wish, port poolfilter.Port) error {
	name := n.kernelName(port)
	switch nic := n.Hardware[name]; {
	case port.Manager == devicekind.Netdev && name == n.NICs[v2alpha1.DefaultParent]:
		return problem.Errorf("%s is part of the node's own network: it carries the default route", name).
			Fix("choose another NIC, or share this one with macvlan")
	case w.SRIOV == nil:
	case nic.MaxVFs != 0 && w.SRIOV.VfCount > nic.MaxVFs:
		return problem.Errorf("%d VFs are wanted, and %s supports at most %d (sriov_totalvfs)", w.SRIOV.VfCount, name, nic.MaxVFs).
			Fix("lower vfCount")
	case nic.MaxMTU != 0 && w.SRIOV.MTU > nic.MaxMTU:
		return problem.Errorf("%s supports at most the MTU %d", name, nic.MaxMTU).Fix("lower the network's MTU")
	}
	return nil
}

// samePort reports whether two ports have the same devices. The parent default is a device of its own.
func (n NodeFacts) samePort(a, b poolfilter.Port) bool {
	return a.Manager == b.Manager && n.sameNIC(a, b) && (a.NIC == v2alpha1.DefaultParent) == (b.NIC == v2alpha1.DefaultParent)
}

// Outcome is what has become of a wish.
type Outcome struct {
	Wish v2alpha1.Wish
	// Port is the NIC that the node has chosen, under the name that it has in the merged spec.
	Port poolfilter.Port
	// Devices selects the devices of the wish's NIC.
	Devices *filter
	// Pool is the pool that is expected to get them. A pool that selects by hardware can take them instead.
	Pool string
	// Skipped is why the wish does not hold. Warning names a setting that the spec overrides.
	Skipped, Warning string
}

// Merged is a spec with its wishes. It is not changed after [Merge].
type Merged struct {
	Spec     *v2alpha1.CiliumNetworkDriverNodeConfigSpec
	Outcomes []Outcome

	written *v2alpha1.CiliumNetworkDriverNodeConfigSpec
	node    NodeFacts
}

// Merge adds the wishes to a config that is valid and has its defaults.
func Merge(config *nodeConfig, node NodeFacts) *Merged {
	var order []Outcome
	for _, wish := range config.Wishes {
		order = append(order, Outcome{Wish: wish, Port: node.choose(&wish)})
	}
	m := mergeInOrder(config, node, order)
	if slices.ContainsFunc(m.Outcomes, func(o Outcome) bool { return o.Skipped != "" && node.right(o) > 0 }) {
		slices.SortStableFunc(order, func(a, b Outcome) int { return cmp.Compare(node.right(b), node.right(a)) })
		m = mergeInOrder(config, node, order)
	}
	var wished []filter
	for _, o := range m.Outcomes {
		if o.Skipped == "" {
			wished = append(wished, *o.Devices)
		}
	}
	if wished == nil {
		return m
	}
	m.Spec.DeviceManagerConfigs.HeldNames = node.heldNames(m.Outcomes)
	for i, pool := range m.Spec.Pools {
		if pool.Mode != v2alpha1.ModeAllocateOnly {
			m.Spec.Pools[i].WishedDevices = wished
		}
	}
	return m
}

func mergeInOrder(config *nodeConfig, node NodeFacts, order []Outcome) *Merged {
	m := &Merged{Spec: &config.Spec, written: &config.Spec, node: node}
	for _, o := range order {
		next := &nodeConfig{Spec: *m.Spec.DeepCopy()}
		next.Name = config.Name
		if err := m.add(&o, next); err != nil {
			o.Pool = ""
			o.Warning = ""
			o.Skipped = err.Error()
		} else {
			m.Spec = &next.Spec
		}
		m.Outcomes = append(m.Outcomes, o)
	}
	return m
}

func (m *Merged) add(o *Outcome, next *nodeConfig) error {
	// The entries for a NIC have the name under which it came first.
	ports := portsOf(m.Spec)
	if i := slices.IndexFunc(ports, func(p poolfilter.Port) bool { return m.node.samePort(p, o.Port) }); i >= 0 {
		o.Port = ports[i]
	}
	port := o.Port
	o.Devices = devicesOn(&o.Wish, port)
	if err := o.Wish.Validate(field.NewPath("device")).ToAggregate(); err != nil {
		return err
	}
	if err := m.node.check(&o.Wish, port); err != nil {
		return err
	}
	if err := m.checkRivals(port, ports); err != nil {
		return err
	}
	if err := m.addPool(o, port, &next.Spec); err != nil {
		return err
	}
	if err := m.addNIC(o, port, &next.Spec); err != nil {
		return err
	}
	if err := next.Validate(); err != nil {
		return fmt.Errorf("the node's config would be invalid with it: %w", err)
	}
	return m.checkAttributes(o, port, &next.Spec)
}

// IfName returns the name under which the node's status has the NIC of an outcome.
func (m *Merged) IfName(o *Outcome) string {
	if o.Port.Manager == devicekind.SRIOV {
		return m.node.kernelName(o.Port)
	}
	return o.Port.NIC
}

// checkRivals refuses a NIC that is used in a way that excludes the port's.
func (m *Merged) checkRivals(port poolfilter.Port, ports []poolfilter.Port) error {
	isSubinterface := func(p poolfilter.Port) bool { return p.Manager == devicekind.Macvlan || p.Manager == devicekind.IPvlan }
	if nic := (poolfilter.Port{Manager: devicekind.Netdev, NIC: port.NIC}); m.isListedByAddress(nic) {
		ports = append(slices.Clip(ports), nic)
	}
	if !m.node.isUsed(port, func(u use) bool { return u.stage == Prepared }) {
		ports = slices.Concat(ports, m.node.preparedPorts())
	}
	for _, other := range ports {
		areSubinterfaces := isSubinterface(port) && isSubinterface(other)
		takesNIC := port.Manager == devicekind.Netdev || other.Manager == devicekind.Netdev
		if other.Manager != port.Manager && m.node.sameNIC(port, other) && (areSubinterfaces || takesNIC) {
			return problem.Errorf("%s uses %s for %s, which excludes %s", m.authorOf(other), m.node.kernelName(other),
				useOf(other), useOf(port)).Fix("use the NIC in the same way, or choose another")
		}
	}
	return nil
}

func useOf(p poolfilter.Port) string {
	switch p.Manager {
	case devicekind.Netdev:
		return "a pod's physical NIC"
	case devicekind.SRIOV:
		return "VFs"
	}
	return p.Manager
}

func (m *Merged) isWritten(p poolfilter.Port) bool {
	return slices.Contains(portsOf(m.written), p) || m.isListedByAddress(p)
}

// isListedByAddress reports whether a written pool has the port as a physical NIC, by its PCI address.
func (m *Merged) isListedByAddress(p poolfilter.Port) bool {
	s := sectionOf(m.written, devicekind.Netdev)
	address := m.node.Hardware[m.node.kernelName(p)].PCIAddress
	return p.Manager == devicekind.Netdev && s != nil && s.enabled && address != "" &&
		slices.ContainsFunc(m.written.Pools, func(pool poolConfig) bool {
			return p.In(pool.Filter) >= poolfilter.MayInclude && devicematch.HasPCIAddress(pool.Filter.PciAddrs, address)
		})
}

func (m *Merged) authorOf(p poolfilter.Port) string {
	switch {
	case m.isWritten(p):
		return "the node's config"
	case slices.Contains(portsOf(m.Spec), p):
		return "another network"
	}
	return "a running pod"
}

// checkAttributes refuses a wish for whose attribute the port's devices have no room.
func (m *Merged) checkAttributes(o *Outcome, port poolfilter.Port, spec *v2alpha1.CiliumNetworkDriverNodeConfigSpec) error {
	attributes := sets.New(o.Wish.Attribute)
	ofPool := 0
	for _, older := range m.Outcomes {
		if older.Skipped == "" && older.Port == port {
			attributes.Insert(older.Wish.Attribute)
		}
	}
	for _, pool := range spec.Pools {
		if m.coverage(port, pool) >= poolfilter.MayInclude {
			ofPool = max(ofPool, len(pool.Attributes))
		}
	}
	if len(attributes)+ofPool <= maxAttributes {
		return nil
	}
	return problem.Errorf("each node selector, with each spelling of the NIC, takes one of a device's %d custom attributes, and those of %s are taken "+
		"(%d by other networks, %d by the pool)", maxAttributes, port.NIC, len(attributes)-1, ofPool).
		Fix("use the same nodeSelector, ifName and otherIfNames as another network on this NIC")
}

// Of returns the outcome of the wish with the key, or nil if the node does not have that wish. m may be nil.
func (m *Merged) Of(key string) *Outcome {
	if m == nil {
		return nil
	}
	if i := slices.IndexFunc(m.Outcomes, func(o Outcome) bool { return o.Wish.Key == key }); i >= 0 {
		return &m.Outcomes[i]
	}
	return nil
}

// Owns reports whether only wishes have asked for a setting that a device manager cannot apply. The field is the
// setting's path. The NIC is empty if the setting concerns none. m may be nil.
func (m *Merged) Owns(port poolfilter.Port, field string) bool {
	switch {
	case m == nil:
		return false
	case sectionOf(m.written, port.Manager) == nil:
		return sectionOf(m.Spec, port.Manager) != nil
	case port.Manager == devicekind.SRIOV:
		return field == PFEntry || strings.HasPrefix(field, PFEntry+".")
	}
	return port.IsParent() && !m.isWritten(port) && slices.Contains(portsOf(m.Spec), port)
}
