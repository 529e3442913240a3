// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package devicekind has the table of the built-in kinds of device. It must not import the agent's packages, which
// build only on Linux.
package devicekind

// The names of the kinds, as in a pool's filter and in the attribute deviceManager.
const (
	SRIOV   = "sr-iov"
	Dummy   = "dummy"
	Netdev  = "netdev"
	Macvlan = "macvlan"
	IPvlan  = "ipvlan"
	Bridge  = "bridge"
	IPoIB   = "ipoib"
)

// Kind describes a kind of device. It is zero for an application's own kind, which only its agent can judge.
type Kind struct {
	Name string
	// IsHardware means that the device is a PCI function, with its own driver, queues and clock.
	IsHardware bool
	// OwnsPort means that the device is a whole port, whose link and clock no other device uses.
	OwnsPort bool
	// HasParent means that each claim gets a new interface on a shared interface of the node.
	HasParent bool
	// IsSubinterface means that the parent is an Ethernet NIC, which may be that of the default route.
	IsSubinterface bool
	// ParentLimitsMTU means that a network's MTU cannot exceed the parent's.
	ParentLimitsMTU bool
	// HasOwnMAC means that a claim can choose the MAC address.
	HasOwnMAC bool
	// HasVLANs means that the agent can confine the device to a VLAN.
	HasVLANs bool
}

// All is the table. It must not be changed.
var All = []Kind{
	{Name: SRIOV, IsHardware: true, HasOwnMAC: true, HasVLANs: true},
	{Name: Dummy, HasOwnMAC: true},
	{Name: Netdev, IsHardware: true, OwnsPort: true, HasOwnMAC: true},
	{Name: Macvlan, HasParent: true, IsSubinterface: true, ParentLimitsMTU: true, HasOwnMAC: true, HasVLANs: true},
	{Name: IPvlan, HasParent: true, IsSubinterface: true, ParentLimitsMTU: true, HasVLANs: true},
	{Name: Bridge, HasParent: true, ParentLimitsMTU: true, HasOwnMAC: true, HasVLANs: true},
	{Name: IPoIB, HasParent: true},
}

// Of returns the kind with this name.
func Of[Name ~string](name Name) Kind {
	for _, k := range All {
		if k.Name == string(name) {
			return k
		}
	}
	return Kind{}
}

// OfPlugin returns the kind that replaces a CNI plugin with a parent. For other plugins, HasParent is false.
func OfPlugin(plugin string) Kind {
	if plugin == "vlan" {
		return Of(Macvlan)
	}
	return Of(plugin)
}

// IsBuiltIn reports whether the table has the kind.
func (k Kind) IsBuiltIn() bool { return k.Name != "" }
