// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"cmp"
	"fmt"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// IPoIB returns the kind for the child interfaces of InfiniBand ports. A child has its partition key itself, so it needs
// nothing like a VLAN interface below it. The kernel returns it to the host when its pod's namespace is destroyed
// (netns_refund), where Free finds it by its alias.
func IPoIB(managers *netmanager.Host) device.Kind {
	return kind(managers, nil, types.DeviceManagerTypeIPoIB, func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *[]Parent {
		if all.IPoIB == nil || !all.IPoIB.Enabled {
			return nil
		}
		parents := []Parent{}
		for _, p := range all.IPoIB.Parents {
			parents = append(parents, Parent{IfName: p.IfName, Mode: p.Mode, Links: int(p.Links), RDMA: p.RDMA})
		}
		return &parents
	})
}

var ipoibParameters = device.InterfaceParameters("rdma")

func (k kernel) isForIPoIB() bool { return k.kind == types.DeviceManagerTypeIPoIB.String() }

func (k kernel) linkType() device.LinkType {
	if k.isForIPoIB() {
		return device.LinkInfiniBand
	}
	return ""
}

// isIPoIBPort is false for a child, which has no parent device and cannot have children (ipoib_new_child_link).
func isIPoIBPort(l netlink.Link) bool { return l.Type() == "ipoib" && l.Attrs().ParentDev != "" }

// ipoibChild returns the request that creates the subinterface on an InfiniBand port.
func (l *link) ipoibChild(attrs netlink.LinkAttrs, lower netlink.Link, cfg types.DeviceConfig) (netlink.Link, error) {
	port, ok := lower.(*netlink.IPoIB)
	if !ok {
		return nil, fmt.Errorf("%s is not an IPoIB interface any more", lower.Attrs().Name)
	}
	// The library always sends a key, so the kernel would not fall back to that of the parent.
	child := &netlink.IPoIB{
		LinkAttrs: attrs, Pkey: port.Pkey, Umcast: port.Umcast, Mode: netlink.StringToIPoIBMode[l.placement.Mode],
	}
	if cfg.Joined != nil {
		child.Pkey = cmp.Or(cfg.Joined.PartitionKey, port.Pkey)
	}
	const connectedFlag = 0x80 // IPOIB_FLAGS_RC
	address := port.HardwareAddr
	if child.Mode == netlink.IPOIB_MODE_CONNECTED && len(address) > 0 && address[0]&connectedFlag == 0 {
		return nil, problem.Errorf("%s does not support the mode connected", port.Name).
			Fix("ask an administrator to use datagram")
	}
	return child, nil
}

// partitionFault returns the health condition of a child whose partition does not suit its claim. The kernel accepts
// any partition key, and then waits for the subnet manager to give that key to the port (ipoib_ib_dev_open). It also
// accepts an MTU above the parent's, and silently reduces it to that of the child's own partition (ipoib_change_mtu).
func (o *observed) partitionFault() (_ types.Fault, found bool) {
	child, ok := o.own.(*netlink.IPoIB)
	switch {
	case !ok || !isUp(child.Attrs()) || len(o.faults(0)) > 0:
	case child.RawFlags&unix.IFF_LOWER_UP == 0:
		return types.Fault{Cause: types.CauseNoCarrier, Of: types.OfPF, Message: problem.Sprintf(
			"it has not joined the partition %#x", child.Pkey).
			Fix("in the subnet manager, add the port of %s to it and enable IPoIB", o.parent.Attrs().Name)}, true
	case child.MTU < o.config.MTU():
		return types.Fault{Cause: types.CauseMTUTooSmall, Of: types.OfPF, Message: problem.Sprintf(
			"it has MTU %d, but the claim needs %d", child.MTU, o.config.MTU()).
			Fix("in the subnet manager, raise the MTU of the partition %#x", child.Pkey)}, true
	}
	return types.Fault{}, false
}
