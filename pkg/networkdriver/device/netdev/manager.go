// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package netdev manages physical NICs: the interfaces of PCI functions, such as a port of a card or the virtio NIC of
// a virtual machine. It publishes the NICs that the node does not use and that have no VFs.
//
// A NIC is identified by its PCI address, and moves into a pod unchanged. When it returns, package links restores the
// interface, and this package restores its ethtool settings and the configuration that the kernel dropped (package
// linkconfig). A NIC with configuration that cannot be restored is not published.
//
// In a pool with allowVFIO, a claim can have the NIC bound to vfio-pci instead.
package netdev

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/driverbind"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/nic/rdma/rdmaname"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// Type is the manager's name.
const Type types.DeviceManagerType = "netdev"

// Manager implements [device.Manager] for physical NICs.
type Manager struct {
	log         *slog.Logger
	node        types.Node
	config      config
	sysfs       sysfs
	rdma        rdma.Sysfs
	rdmaNames   rdmaname.Host
	speeds      *nic.Speeds
	owners      ownership.NICs
	idleTracker *idleTracker
	managers    *netmanager.Host
	bus         driverbind.Bus
	drivers     *drivers
	// lastCards has the cards that the last scan found.
	lastCards atomic.Pointer[[]card]
	// open opens the host's network namespace.
	open func() (*nic.Place, error)
	// readHost lists the host's interfaces and determines which of them the node uses.
	readHost func(nodeIPs []netip.Addr) ([]netlink.Link, *hostnet.View, error)
	// isHardware reports whether a link can be the interface of a NIC.
	isHardware func(netlink.Link) bool
	// inSwitchdevMode asks the kernel for the mode of the PF with the PCI address.
	inSwitchdevMode func(addr string) bool
}

var _ device.Manager = (*Manager)(nil)

func newManager(node types.Node, c *config, speeds *nic.Speeds, drivers *drivers, owners ownership.NICs) *Manager {
	m := &Manager{
		log: node.Logger, node: node, sysfs: sysfs(node.SysfsPath), rdma: rdma.Sysfs(node.SysfsPath), speeds: speeds, owners: owners,
		bus: driverbind.Bus{Name: "pci", Root: node.SysfsPath, Write: nicsysfs.SetAttribute}, drivers: drivers,
		rdmaNames:   rdmaname.Host{Sysfs: node.SysfsPath},
		idleTracker: &idleTracker{busy: map[string]time.Time{}},
		open:        func() (*nic.Place, error) { return nic.OpenOwn(node.Logger, node.SysfsPath) },
	}
	m.isHardware = func(l netlink.Link) bool { return l.Attrs().ParentDev != "" }
	m.readHost = m.readHostNetwork
	m.inSwitchdevMode = m.devlinkSwitchdev
	if c != nil {
		m.config = *c
	}
	return m
}

// Type implements [device.Manager].
func (m *Manager) Type() types.DeviceManagerType { return Type }

// Run implements [device.Manager].
func (m *Manager) Run(ctx context.Context, publish func(types.Snapshot)) error {
	defer m.managers.Report(Type.String())
	return rescan.Loop[types.Snapshot]{
		Logger: m.log, What: "physical NICs", Watch: m.watch,
		Scan: func(*types.Snapshot) (types.Snapshot, error) { return m.scan() },
		Changed: func(_ *types.Snapshot, next types.Snapshot) {
			m.log.Info("Discovered NICs", "devices", len(next.Devices), "skipped", len(next.Skipped))
		},
	}.Run(ctx, publish)
}

// watch reports the link events that can change a scan's result. Changes of addresses, routes and pools are found by
// polling.
func (m *Manager) watch(ctx context.Context, notify func()) error {
	return rtlink.Subscribe(ctx, "", notify, func(l netlink.Link) {
		if m.eventMatters(l) {
			notify()
		}
	})
}

// eventMatters reports whether the link is a hardware interface, or is stacked on another. Only the first VF of a card
// counts, because each pod with a VF would otherwise cause several scans of all PCI devices.
func (m *Manager) eventMatters(l netlink.Link) bool {
	attrs := l.Attrs()
	if attrs.ParentDev == "" {
		return attrs.ParentIndex != 0 && l.Type() != "veth" && l.Type() != "netkit"
	}
	pf := m.sysfs.pfOf(attrs.ParentDev)
	if pf == "" {
		return true
	}
	cards := m.lastCards.Load()
	return cards == nil || !slices.ContainsFunc(*cards, func(c card) bool { return c.addr == pf && c.vfs > 0 })
}

func (m *Manager) readHostNetwork(nodeIPs []netip.Addr) ([]netlink.Link, *hostnet.View, error) {
	host, err := m.open()
	if err != nil {
		return nil, nil, err
	}
	defer host.Close()
	links, err := host.List()
	if err != nil {
		return nil, nil, err
	}
	kernel := hostnet.Kernel{Conn: host.Conn}
	view, err := hostnet.Scan(kernel, nodeIPs)
	if err != nil {
		return nil, nil, err
	}
	if err := view.AddConnections(kernel, "/proc/thread-self"); err != nil {
		return nil, nil, err
	}
	if err := addCilium(view, host.Conn, links); err != nil {
		return nil, nil, err
	}
	return links, view, m.addLosses(view, host, links)
}

func (m *Manager) pools() []v2alpha1.CiliumNetworkDriverDevicePoolConfig {
	if m.node.Pools == nil {
		return nil
	}
	return m.node.Pools()
}

func (m *Manager) nodeIPs() []netip.Addr {
	if m.node.Addresses == nil {
		return nil
	}
	addrs, _ := m.node.Addresses()
	return addrs
}
