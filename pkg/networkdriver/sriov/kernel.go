// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/linkconfig"
)

// VFSettings is a VF's entry in its PF's VF table: the settings that a claim can change.
type VFSettings struct {
	// VLAN is the port VLAN with which the PF tags and filters the VF's frames, or 0 for untagged.
	VLAN int `json:"vlan,omitempty"`
	// QoS is the priority (802.1p) in the tag, 0 to 7.
	QoS int `json:"qos,omitempty"`
	// VLANProto is the tag's EtherType, or 0 for 802.1Q.
	VLANProto int `json:"vlanProto,omitempty"`
	// MAC is the administrative MAC address in colon notation, or empty if none is set.
	MAC string `json:"mac,omitempty"`
	// Rights are the settings that the PF reports. In the snapshot of a prepared VF, they are only those that the claim
	// changes.
	Rights types.VFRights `json:"rights,omitzero"`
}

// settingsFor returns the VF table entry for a configuration, without the MAC address. [VFDevice.settingsFor] adds
// that.
func settingsFor(cfg types.DeviceConfig) VFSettings {
	tag := cfg.Tag()
	s := VFSettings{VLAN: tag.VLAN, QoS: tag.Priority, Rights: cfg.Rights()}
	if tag.Protocol == v2alpha1.VlanProtocol8021ad {
		s.VLANProto = unix.ETH_P_8021AD
	}
	return s
}

// sameVLAN is true if the VLAN part of the settings is the same.
func (s VFSettings) sameVLAN(other VFSettings) bool {
	return s.VLAN == other.VLAN && s.QoS == other.QoS && s.VLANProto == other.VLANProto
}

// link is the kernel's data about one interface.
type link struct {
	index int
	// parent is the bus address of the device that the interface belongs to (IFLA_PARENT_DEV_NAME).
	parent string
	// permMAC is the permanent MAC address. It is set only if the VF has several interfaces.
	permMAC string
	nic.State
}

// kernel holds the rtnetlink operations that the manager performs in the host network namespace.
type kernel interface {
	// HostNetwork determines which interfaces the node itself uses.
	HostNetwork(nodeIPs []netip.Addr) (*hostnet.View, error)
	// CiliumProgram is [ciliumbpf.ProgramOn].
	CiliumProgram(index int) (string, error)
	// Namespaces is [netnamespace.NamedIDs].
	Namespaces() ([]netnamespace.ID, error)
	// CheckUnshared is [nic.Place.CheckUnshared]. It skips the namespaces that were already searched.
	CheckUnshared(ctx context.Context, index int, searched []netnamespace.ID) error
	// Shared is [nic.Place.Shared] for the same namespaces that CheckUnshared searches.
	Shared(ctx context.Context, searched []netnamespace.ID) (map[int]string, error)
	// RDMAUsers returns how many times programs have opened each RDMA device, by its name.
	RDMAUsers() (map[string]uint64, error)
	// Link reads one interface.
	Link(index int) (link, error)
	// Settings reads the ethtool settings of an interface, and RestoreSettings sets those that differ.
	Settings(index int) (nic.Settings, error)
	RestoreSettings(index int, want nic.Settings) error
	// Addressing reads the addresses of an interface, and RestoreAddresses adds those that it lacks.
	Addressing(index int) (nic.Addressing, error)
	RestoreAddresses(index int, want nic.Addressing) error
	// Restore gives an interface the given state, except for names that other interfaces use.
	Restore(index int, want nic.State) error
	SetUp(index int) error
	// Replug takes interfaces off the host for a moment. They return down and without addresses, routes and neighbors.
	// Network managers forget their leases, and read udev's properties again.
	Replug(indexes ...int) error
	SetMTU(index, mtu int) error
	// PortState reads whether an interface is up and has a carrier.
	PortState(index int) (PortState, error)
	// VFs reads a PF's VF table, by VF index. The table is nil if the PF's driver has none, and it lacks VFs that are
	// in a reset. parent has the same meaning as in [link].
	VFs(pfIndex int) (vfs map[int]VFSettings, parent string, _ error)
	SetVFVLAN(pfIndex, vf int, vlan VFSettings) error
	// SetVFMAC sets the administrative MAC address, or clears it if mac is empty.
	SetVFMAC(pfIndex, vf int, mac string) error
	SetVFTrust(pfIndex, vf int, trust bool) error
	SetVFSpoofCheck(pfIndex, vf int, check bool) error
	// SetVFLinkState takes the API's name of a state.
	SetVFLinkState(pfIndex, vf int, state string) error
	// SetVFRates takes Mbit/s, 0 for none.
	SetVFRates(pfIndex, vf, minTx, maxTx int) error
	// VFGUIDs returns the node GUIDs in the VF table of an InfiniBand PF. SetVFGUID is [rtlink.Conn.SetVFGUID].
	VFGUIDs(pfIndex int) (map[int]uint64, error)
	SetVFGUID(pfIndex, vf int, guid uint64) error
	// WatchLinks calls ready once it is subscribed to link events, and changed with the index of each interface whose
	// change may concern a VF. pciAddr is empty if the event does not have it. WatchLinks returns when the context ends
	// or events were lost.
	WatchLinks(ctx context.Context, ready func(), changed func(index int, pciAddr string)) error
}

// PortState is the state of a PF's link.
type PortState struct {
	// Up is false for an interface that an administrator has set down.
	Up      bool
	Carrier bool
}

// rtnetlink implements [kernel] with real system calls. Concurrent calls use separate sockets, so that a PF with slow
// firmware does not delay the others.
type rtnetlink struct {
	log *slog.Logger
	// netns is the path of the host network namespace, or empty for that of the calling thread. sysfs is that
	// namespace's sysfs mount.
	netns, sysfs string
	// model replaces the node's kernel if it is not nil.
	model       nic.Kernel
	socketCache *socketCache
	// prepared is [Params.Prepared].
	prepared func(name string) bool
}

func (k rtnetlink) with(do func(*nic.Place) error) error { return k.socketCache.use(k.open, do) }

func (k rtnetlink) open() (*nic.Place, error) {
	switch {
	case k.model != nil:
		return nic.OpenIn(k.model, k.log, nic.OwnNamespace, k.sysfs)
	case k.netns != "":
		return nic.Open(k.log, k.netns, k.sysfs)
	}
	return nic.OpenOwn(k.log, k.sysfs)
}

func (k rtnetlink) HostNetwork(nodeIPs []netip.Addr) (view *hostnet.View, err error) {
	err = k.with(func(host *nic.Place) error {
		view, err = hostnet.Scan(hostnet.Kernel{Conn: host.Conn}, nodeIPs)
		return err
	})
	return view, err
}

func (rtnetlink) Namespaces() ([]netnamespace.ID, error) { return netnamespace.NamedIDs() }

func (k rtnetlink) CheckUnshared(ctx context.Context, index int, searched []netnamespace.ID) error {
	return k.withLink(index, func(host *nic.Place, found netlink.Link) error {
		return host.CheckUnshared(ctx, found, searchAfter(searched))
	})
}

func (rtnetlink) RDMAUsers() (map[string]uint64, error) { return rtlink.RDMAUsers() }

func (k rtnetlink) Shared(ctx context.Context, searched []netnamespace.ID) (shared map[int]string, err error) {
	err = k.with(func(host *nic.Place) error {
		shared, err = host.Shared(ctx, searchAfter(searched))
		return err
	})
	return shared, err
}

// searchAfter returns the search that remains after a full search that covered the given named namespaces. If there was
// no such search, it returns a full one.
func searchAfter(searched []netnamespace.ID) netnamespace.Search {
	if len(searched) > 0 {
		return netnamespace.NamedSince(searched)
	}
	return netnamespace.Twice
}

func (k rtnetlink) Link(index int) (l link, err error) {
	err = k.withLink(index, func(host *nic.Place, found netlink.Link) error {
		a := found.Attrs()
		l = link{index: a.Index, parent: a.ParentDev, permMAC: host.Identify(found).PermMAC, State: nic.Read(found)}
		return nil
	})
	return l, err
}

func (k rtnetlink) withLink(index int, do func(*nic.Place, netlink.Link) error) error {
	return k.with(func(host *nic.Place) error {
		found, err := host.RequireIndex(index)
		if err != nil {
			return err
		}
		return do(host, found)
	})
}

func (k rtnetlink) Settings(index int) (s nic.Settings, err error) {
	err = k.withLink(index, func(host *nic.Place, found netlink.Link) error {
		s, err = host.Settings(found)
		return err
	})
	return s, err
}

func (k rtnetlink) RestoreSettings(index int, want nic.Settings) error {
	return k.withLink(index, func(host *nic.Place, found netlink.Link) error { return host.RestoreSettings(found, want) })
}

func (k rtnetlink) Addressing(index int) (nic.Addressing, error) {
	a := nic.Addressing{Read: nic.SinceBoot()}
	err := k.with(func(host *nic.Place) (err error) {
		a.Addresses, err = host.Addresses(index)
		return err
	})
	return a, err
}

func (k rtnetlink) RestoreAddresses(index int, want nic.Addressing) error {
	return k.withLink(index, func(host *nic.Place, found netlink.Link) error {
		return linkconfig.FromAddressing(want, nil).AddAddresses(host.Conn, found)
	})
}

func (k rtnetlink) Restore(index int, want nic.State) error {
	return k.withLink(index, func(host *nic.Place, found netlink.Link) error {
		_, err := host.Restore(found, want)
		return err
	})
}

func (k rtnetlink) SetUp(index int) error {
	return k.with(func(host *nic.Place) error {
		return host.Change(index, rtlink.Change{Flags: unix.IFF_UP, Mask: unix.IFF_UP})
	})
}

func (k rtnetlink) SetMTU(index, mtu int) error {
	return k.with(func(host *nic.Place) error { return host.Change(index, rtlink.Change{MTU: mtu}) })
}

func (k rtnetlink) PortState(index int) (s PortState, err error) {
	err = k.withLink(index, func(_ *nic.Place, found netlink.Link) error {
		flags := found.Attrs().RawFlags
		s = PortState{Up: flags&unix.IFF_UP != 0, Carrier: flags&unix.IFF_LOWER_UP != 0}
		return nil
	})
	return s, err
}

func (k rtnetlink) VFs(pfIndex int) (vfs map[int]VFSettings, parent string, err error) {
	err = k.with(func(host *nic.Place) error {
		msg, err := host.VFTable(pfIndex)
		if err != nil {
			return err
		}
		vfs, err = parseVFs(msg)
		if err != nil {
			return err
		}
		for attr, value := range rtlink.Walk(msg[unix.SizeofIfInfomsg:]) {
			if attr == unix.IFLA_PARENT_DEV_NAME {
				parent = unix.ByteSliceToString(value)
			}
		}
		return nil
	})
	return vfs, parent, err
}

func (k rtnetlink) SetVFVLAN(pfIndex, vf int, s VFSettings) error {
	return k.with(func(host *nic.Place) error { return host.SetVFVLAN(pfIndex, vf, s.VLAN, s.QoS, s.VLANProto) })
}

func (k rtnetlink) SetVFMAC(pfIndex, vf int, mac string) error {
	addr := make(net.HardwareAddr, 6)
	if mac != "" {
		var err error
		addr, err = net.ParseMAC(mac)
		if err != nil {
			return err
		}
	}
	return k.with(func(host *nic.Place) error { return host.SetVFMAC(pfIndex, vf, addr) })
}

func (k rtnetlink) SetVFTrust(pfIndex, vf int, trust bool) error {
	return k.with(func(host *nic.Place) error { return host.SetVFTrust(pfIndex, vf, trust) })
}

func (k rtnetlink) SetVFSpoofCheck(pfIndex, vf int, check bool) error {
	return k.with(func(host *nic.Place) error { return host.SetVFSpoofCheck(pfIndex, vf, check) })
}

func (k rtnetlink) SetVFLinkState(pfIndex, vf int, state string) error {
	number := slices.Index(linkStates, state)
	if number < 0 {
		return fmt.Errorf("%q is not a link state", state)
	}
	return k.with(func(host *nic.Place) error { return host.SetVFLinkState(pfIndex, vf, uint32(number)) })
}

func (k rtnetlink) SetVFRates(pfIndex, vf, minTx, maxTx int) error {
	return k.with(func(host *nic.Place) error { return host.SetVFRates(pfIndex, vf, minTx, maxTx) })
}

// linkStates maps the kernel's VF link states (IFLA_VF_LINK_STATE_AUTO and so on) to their names in the API.
var linkStates = []string{v2alpha1.LinkStateAuto, v2alpha1.LinkStateEnable, v2alpha1.LinkStateDisable}

func parseVFs(msg []byte) (map[int]VFSettings, error) {
	vfs, err := rtlink.ParseVFs(msg, parseVF)
	if err == nil && nl.DeserializeIfInfomsg(msg).Type == unix.ARPHRD_INFINIBAND {
		// Each entry repeats the PF's own address, and only its link state has a meaning (ipoib_get_vf_config).
		for id, vf := range vfs {
			vfs[id] = VFSettings{Rights: types.VFRights{LinkState: vf.Rights.LinkState}}
		}
	}
	return vfs, err
}

func parseVF(attrs []syscall.NetlinkRouteAttr) (s VFSettings, err error) {
	for _, a := range attrs {
		switch a.Attr.Type {
		case nl.IFLA_VF_MAC:
			if len(a.Value) >= nl.SizeofVfMac {
				if m := nl.DeserializeVfMac(a.Value); m.Mac != [32]byte{} {
					s.MAC = net.HardwareAddr(m.Mac[:6]).String()
				}
			}
		case nl.IFLA_VF_VLAN:
			if len(a.Value) >= nl.SizeofVfVlan {
				v := nl.DeserializeVfVlan(a.Value)
				s.VLAN = int(v.Vlan)
				s.QoS = int(v.Qos)
			}
		case nl.IFLA_VF_VLAN_LIST:
			s.VLANProto = vlanProto(a.Value)
		case nl.IFLA_VF_TRUST:
			s.Rights.Trust = setting(a.Value)
		case nl.IFLA_VF_SPOOFCHK:
			s.Rights.SpoofCheck = setting(a.Value)
		case nl.IFLA_VF_LINK_STATE:
			if len(a.Value) >= nl.SizeofVfLinkState {
				if state := nl.DeserializeVfLinkState(a.Value).LinkState; state < uint32(len(linkStates)) {
					s.Rights.LinkState = linkStates[state]
				}
			}
		case nl.IFLA_VF_RATE:
			if len(a.Value) >= nl.SizeofVfRate {
				rate := nl.DeserializeVfRate(a.Value)
				s.Rights.MinTxRate = ptr.To(int(rate.MinTxRate))
				s.Rights.MaxTxRate = ptr.To(int(rate.MaxTxRate))
			}
		}
	}
	if s.VLAN == 0 && s.QoS == 0 {
		s.VLANProto = 0
	}
	return s, nil
}

// setting decodes a Boolean setting (struct ifla_vf_trust, ifla_vf_spoofchk). It returns nil if the PF's driver does
// not report the setting; the value is then neither 0 nor 1.
func setting(value []byte) *bool {
	if len(value) < nl.SizeofVfTrust {
		return nil
	}
	switch nl.DeserializeVfTrust(value).Setting {
	case 0:
		return ptr.To(false)
	case 1:
		return ptr.To(true)
	default:
		return nil
	}
}

// vlanProto returns the tag's EtherType, 0 for 802.1Q. struct ifla_vf_vlan_info ends with the EtherType, in network
// byte order.
func vlanProto(list []byte) int {
	attrs, err := rtlink.Attributes(list)
	if err != nil {
		return 0
	}
	for _, a := range attrs {
		if a.Attr.Type == nl.IFLA_VF_VLAN_INFO && len(a.Value) >= nl.SizeofVfVlan+2 {
			if proto := int(binary.BigEndian.Uint16(a.Value[nl.SizeofVfVlan:])); proto != unix.ETH_P_8021Q {
				return proto
			}
		}
	}
	return 0
}
