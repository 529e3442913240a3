// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"errors"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

// Follower moves RDMA devices along with their links, as [rdma.Follower] does.
type Follower interface {
	Leave(d rdma.IBDevice, host *netnamespace.Namespace) error
	Enter(d rdma.IBDevice, host, pod *netnamespace.Namespace, ifName string) error
	Return(d rdma.IBDevice, host, pod *netnamespace.Namespace, ifName string) error
}

// leaveRDMA prepares the RDMA device of a link that is about to leave the host.
func (m *Mover) leaveRDMA(host *nic.Place, dev types.Device) error {
	if d := device.InfoOf(dev).RDMADevice(); d.Name != "" {
		return m.cfg.RDMA.Leave(d, host.NS)
	}
	return nil
}

// enterRDMA makes the RDMA device available in the pod, if the claim requests RDMA. Only Soft-RoCE needs ifName, the
// link's name in the pod. The RDMA device of a subinterface belongs to the parent, and stays on the host.
func (m *Mover) enterRDMA(host, pod *nic.Place, dev types.Device, ifName string, config types.DeviceConfig) error {
	if !config.RDMA || device.ShareOf(dev) != "" {
		return nil
	}
	info := device.InfoOf(dev)
	if err := m.cfg.RDMA.Enter(info.RDMADevice(), host.NS, pod.NS, ifName); err != nil {
		return err
	}
	if class, set := config.TrafficClass(); set { // a move resets the class
		return info.RDMAPort().SetTrafficClass(class)
	}
	return nil
}

// removeSoftRDMA removes the Soft-RoCE device of a link that is about to leave the pod at netnsPath. The kernel would
// remove it a moment after the move, and until then it would pass for the host's device.
func (m *Mover) removeSoftRDMA(host *nic.Place, netnsPath string, dev types.Device) error {
	d := device.InfoOf(dev).RDMADevice()
	if !d.Soft {
		return nil
	}
	pod, err := m.openPod(netnsPath, host.NS.ID)
	if err != nil {
		return nil // the device went with the namespace
	}
	defer pod.Close()
	if link, err := pod.Find(dev.Link(), nil); link == nil || err != nil {
		return err
	}
	return errors.Join(m.cfg.RDMA.Leave(d, pod.NS), m.cfg.RDMA.Leave(d, host.NS))
}

// moveWithRDMA moves a link on the host and its RDMA device into the pod. A hardware RDMA device moves first, because
// its move recreates an IPoIB link. The new link appears on the host, or on newer kernels in the pod.
func (m *Mover) moveWithRDMA(
	host, pod *nic.Place, link netlink.Link, name string, dev types.Device, config types.DeviceConfig,
) (att *types.Attachment, err error) {
	if err := m.leaveRDMA(host, dev); err != nil {
		return nil, err
	}
	from := host
	soft := device.InfoOf(dev).RDMADevice().Soft
	if config.RDMA && !soft {
		if err := m.enterRDMA(host, pod, dev, "", config); err != nil {
			return nil, err
		}
		old := link
		link, err = host.Find(dev.Link(), nil)
		if link == nil && err == nil {
			from = pod
			link, err = pod.Find(dev.Link(), nil)
		}
		switch {
		case err != nil:
			return nil, err
		case link == nil:
			return nil, ErrLinkGone
		case dev.Link().Physical() && !isIPoIB(old) && link.Attrs().Index != old.Attrs().Index:
			return nil, ErrLinkReplaced // a recreated VF, which is not in its VLAN
		}
	}
	att, err = m.moveAndConfigure(from, pod, link, name, dev, config)
	if err != nil {
		return nil, blameParameters(err, config)
	}
	if soft {
		if err := m.enterRDMA(host, pod, dev, name, config); err != nil {
			return nil, errors.Join(err, m.removeSoftRDMA(host, pod.NS.Path, dev))
		}
	}
	return att, nil
}

func isIPoIB(link netlink.Link) bool { return link.Type() == "ipoib" }

// returnRDMA moves the RDMA device back to the host. Call it after the device's link, if any, has returned. pod is nil
// if the pod's namespace no longer exists. If the move recreates the link, returnRDMA restores the new one.
func (m *Mover) returnRDMA(host, pod *nic.Place, dev types.Device, to restoreTarget) error {
	d := device.InfoOf(dev).RDMADevice()
	if d.Name == "" || device.ShareOf(dev) != "" {
		return nil
	}
	var from *netnamespace.Namespace
	if pod != nil {
		from = pod.NS
	}
	if to.id.IsZero() {
		return m.cfg.RDMA.Return(d, host.NS, from, "")
	}
	link, err := host.Find(to.id, nil)
	if link == nil || err != nil {
		return err
	}
	if err := m.cfg.RDMA.Return(d, host.NS, from, link.Attrs().Name); err != nil {
		return err
	}
	now, err := host.Find(to.id, nil)
	if now == nil || err != nil || now.Attrs().Index == link.Attrs().Index {
		return err
	}
	return m.restore(host, now, to)
}
