// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/kernel/bridgeport"
	"github.com/cilium/networkdriver/pkg/kernel/linkmark"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// The default MTU and the highest MTU of a veth.
const defaultVethMTU, maxVethMTU = 1500, 65535

// portSuffix ends the alias of a pair's end on the host.
const portSuffix = "/port"

var portParameters = device.InterfaceParameters("bridgePort", "mac", "vlan")

// port is a claim's veth pair on a bridge, with what the claim requests.
type port struct {
	*link
	config types.DeviceConfig
}

func (l *link) isPort() bool { return l.manager == types.DeviceManagerTypeBridge }

func (p port) settings() types.BridgePort { return ptr.Deref(p.config.BridgePort, types.BridgePort{}) }

func (p port) flags() bridgeport.Flags {
	return bridgeport.Flags{Isolated: p.settings().Isolated, Hairpin: p.settings().Hairpin}
}

func (p port) needsFiltering() bool { return p.config.VLAN() != 0 || len(p.settings().Trunk) > 0 }

// vlans returns the VLANs that the port must have, or nil if the bridge ignores VLANs and the claim needs none.
func (p port) vlans(bridge *netlink.Bridge) (*bridgeport.VLANs, error) {
	untagged := cmp.Or(p.config.VLAN(), int(ptr.Deref(bridge.VlanDefaultPVID, 0)))
	filters := filtersVLANs(bridge)
	needed := p.needsFiltering()
	switch {
	case !filters && needed:
		return nil, problem.Errorf("the bridge %s does not separate VLANs", bridge.Name).
			Fix("on the node, run: ip link set %s type bridge vlan_filtering 1", bridge.Name)
	case !filters:
		return nil, nil
	case !needed && untagged == 0:
		return nil, problem.Errorf("the bridge %s has no default VLAN", bridge.Name).
			Fix("set vlan in the claim or its network")
	}
	vlans := &bridgeport.VLANs{}
	for _, r := range p.settings().Trunk {
		for id := r.First; id <= r.Last; id++ {
			vlans[id] = bridgeport.Tagged
		}
	}
	if untagged != 0 && !p.settings().TaggedOnly {
		vlans[untagged] = bridgeport.Untagged
	}
	return vlans, nil
}

func (p port) hostEndName() string { return linkmark.PortPrefix + hash(p.name) }

// hostEnd returns the end of the pair that stays on the host, or nil.
func (p port) hostEnd(h *rtlink.Conn) (netlink.Link, error) {
	l, err := h.ByName(p.hostEndName())
	if l == nil || !isOurs(l, p.hostEndName(), aliasOf(p.name)) {
		return nil, err
	}
	return l, nil
}

// add creates and connects the pair, and returns the index of the pod's end. It keeps a pair that has the recorded
// index and waits on the host.
func (p port) add(ctx context.Context) (index int, err error) {
	err = p.onBridge(ctx, func(h *rtlink.Conn, bridge *netlink.Bridge, end netlink.Link) (err error) {
		if err := p.kernel.checkNode(h, bridge, p.config); err != nil {
			return err
		}
		if fault, found := p.mtuFault(bridge); found {
			return errors.New(fault.Message)
		}
		if end != nil && (end.Attrs().NetNsID >= 0 || end.Attrs().ParentIndex != p.index) {
			if err := h.Delete(end.Attrs().Index); err != nil {
				return fmt.Errorf("remove a leftover veth pair: %w", err)
			}
			end = nil
		}
		if end == nil {
			end, err = p.createPair(h, bridge)
			if err != nil {
				return fmt.Errorf("create a veth pair: %w", err)
			}
		}
		index = end.Attrs().ParentIndex
		if err := p.connect(h, bridge, end); err != nil {
			return err
		}
		p.kernel.state.hooks.EndRest()
		links, _ := h.List() // After a failure, the next health check records the uplink.
		p.rememberUplink(uplinksOf(links)[bridge.Index])
		return nil
	})
	if err != nil {
		return 0, errors.Join(err, p.remove(context.WithoutCancel(ctx)))
	}
	return index, nil
}

// onBridge calls change with the port's bridge and with its end on the host, which may be nil. The driver does not
// delete the bridge meanwhile.
func (p port) onBridge(ctx context.Context, change func(*rtlink.Conn, *netlink.Bridge, netlink.Link) error) error {
	if p.placement == nil {
		return problem.Errorf("the port's bridge is no longer known").
			Fix("delete the pod, so that its claim is prepared again")
	}
	unlock, err := p.kernel.state.locks.Lock(ctx, 0)
	if err != nil {
		return err
	}
	defer unlock()
	h, err := p.kernel.open()
	if err != nil {
		return err
	}
	defer h.Close()
	end, err := p.hostEnd(h)
	if err != nil {
		return err
	}
	bridge, err := p.ensureBridge(h, end)
	if err != nil {
		return err
	}
	return change(h, bridge, end)
}

// createPair returns the host's end of a new pair.
func (p port) createPair(h *rtlink.Conn, bridge *netlink.Bridge) (netlink.Link, error) {
	mac, err := net.ParseMAC(p.mac)
	if err != nil {
		return nil, err
	}
	pair := netlink.NewVeth(netlink.NewLinkAttrs())
	pair.Name = p.hostEndName()
	pair.Group = unfinishedGroup
	pair.MTU = bridge.MTU
	pair.HardwareAddr = net.HardwareAddr{0xfe, 0xff, mac[2], mac[3], mac[4], ^mac[5]} // above those of cards
	pair.PeerName = hostName(p.name)
	pair.PeerHardwareAddr = mac
	if isOurBridge(bridge.Attrs()) {
		pair.MTU = cmp.Or(p.config.MTU(), defaultVethMTU)
	}
	if p.config.CNISettings().Plugin == "bridge" && p.config.MTU() == 0 { // The plugin ignores the bridge's MTU.
		pair.PeerMTU = uint32(min(pair.MTU, defaultVethMTU))
	}
	if err := h.AddLink(pair); err != nil {
		return nil, err
	}
	end, err := p.hostEnd(h)
	if end == nil {
		if err != nil {
			return nil, err
		}
		return nil, errors.New("it is gone right after its creation")
	}
	if err := h.Change(end.Attrs().ParentIndex, rtlink.Change{Alias: new(p.Link().Alias)}); err != nil {
		return nil, err
	}
	return end, p.kernel.adopt(h, end, aliasOf(p.name)+portSuffix)
}

// connect makes the host's end a port with the claim's settings. A new port starts in the bridge's default VLAN, so it
// is down until it has all settings.
func (p port) connect(h *rtlink.Conn, bridge *netlink.Bridge, end netlink.Link) error {
	vlans, err := p.vlans(bridge)
	if err != nil {
		return err
	}
	if err := blendIn(h, bridge, end.Attrs()); err != nil {
		return fmt.Errorf("set the MAC address and the MTU of a port of %s: %w", bridge.Name, err)
	}
	own := bridgeport.Port{Conn: h, Index: end.Attrs().Index}
	if end.Attrs().MasterIndex != bridge.Index {
		if err = setUp(h, own.Index, false); err == nil {
			err = h.SetMaster(own.Index, bridge.Index)
		}
		if err != nil {
			return fmt.Errorf("add a port to %s: %w", bridge.Name, err)
		}
	}
	if vlans != nil {
		if err := own.SetVLANs(vlans); err != nil {
			return err
		}
	}
	if err := own.SetFlags(p.flags()); err != nil {
		return fmt.Errorf("set the flags of a port of %s: %w", bridge.Name, err)
	}
	if p.settings().SpoofCheck {
		mac, err := net.ParseMAC(cmp.Or(p.config.MAC, p.mac))
		if err == nil {
			err = own.SetSpoofCheck(mac)
		}
		if err != nil {
			return fmt.Errorf("bridgePort.spoofCheck: %w", err)
		}
	}
	return setUp(h, own.Index, true)
}

// remove deletes the pair, wherever the pod has put its end, and the bridge if that is the driver's and now unused.
func (p port) remove(ctx context.Context) error {
	h, err := p.kernel.open()
	if err != nil {
		return err
	}
	defer h.Close()
	end, err := p.hostEnd(h)
	if end != nil {
		err = h.Delete(end.Attrs().Index)
	}
	if err != nil {
		return err
	}
	if err := p.forgetUplink(h); err != nil {
		p.kernel.log.Warn("Cannot forget a bridge's uplink; if the bridge becomes private, its next pods report a lost uplink",
			"bridge", p.parentName(), "error", err)
	}
	return p.kernel.sweepBridges(ctx)
}
