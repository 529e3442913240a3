// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

// Package netdev is the device manager of whole NICs: interfaces of PCI hardware, be it a port of a card or a virtio NIC of a virtual
// machine. It offers those that the node does not need itself and that no VFs depend on.
//
// A NIC is known by its PCI address. It goes into a pod as it is, and is put back as it was: podnet restores the link, and this package
// what goes with every move, the NIC's addresses and routes, and what a pod can have set by ethtool(8).
package netdev

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"reflect"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/internal/agent/device/ownership"
	"github.com/cilium/networkdriver/internal/agent/device/rescan"
	"github.com/cilium/networkdriver/internal/kernel/driverbind"
	"github.com/cilium/networkdriver/internal/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/nicowner"
	"github.com/cilium/networkdriver/pkg/rdma"
	"github.com/cilium/networkdriver/pkg/rtlink"
)

// Type is the manager's name.
const Type types.DeviceManagerType = "netdev"

// config is what the manager is told.
type config struct {
	// needed says what other device managers need interfaces for, by their names.
	needed map[string]string
}

// Kind returns what the driver knows of whole NICs.
func Kind() types.Kind {
	return types.NewKind(Type,
		func(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) *config {
			if all.Netdev == nil || !all.Netdev.Enabled {
				return nil
			}
			return &config{needed: neededBy(all)}
		},
		func(node types.Node) func(*config) types.DeviceManager {
			speeds, changes, owners := &nic.Speeds{}, &driverbind.Changes{}, ownership.NICs{Dir: nicowner.Default}
			return func(c *config) types.DeviceManager { return newManager(node, c, speeds, changes, owners) }
		})
}

// neededBy returns what the device managers that are on need interfaces for, by the interfaces' names.
func neededBy(all v2alpha1.CiliumNetworkDriverDeviceManagerConfig) map[string]string {
	needed := map[string]string{}
	if all.SRIOV != nil && all.SRIOV.Enabled {
		for _, pf := range all.SRIOV.Ifaces {
			if pf.VfCount > 0 {
				needed[pf.IfName] = "is to have VFs (deviceManagerConfigs.sriov.ifaces)"
			}
		}
	}
	if all.Macvlan != nil && all.Macvlan.Enabled {
		for _, p := range all.Macvlan.Parents {
			needed[p.IfName] = "is for pods to share (deviceManagerConfigs.macvlan.parents)"
		}
	}
	if all.IPvlan != nil && all.IPvlan.Enabled {
		for _, p := range all.IPvlan.Parents {
			needed[p.IfName] = "is for pods to share (deviceManagerConfigs.ipvlan.parents)"
		}
	}
	return needed
}

// Manager is the device manager of whole NICs.
type Manager struct {
	log    *slog.Logger
	node   types.Node
	config config
	sysfs  sysfs
	rdma   rdma.Sysfs
	speeds *nic.Speeds
	owners ownership.NICs
	rests  *rests
	bus    driverbind.Bus
	// changes are those of the NICs' drivers. Managers that follow each other have the same.
	changes *driverbind.Changes
	// open opens the host's network namespace.
	open func() (*nic.Place, error)
	// look reads the host's links, and which of them the node needs itself.
	look func(nodeIPs []netip.Addr) ([]netlink.Link, *hostnet.View, error)
}

var (
	_ types.DeviceManager = (*Manager)(nil)
	_ types.Checker       = (*Manager)(nil)
)

func newManager(node types.Node, c *config, speeds *nic.Speeds, changes *driverbind.Changes, owners ownership.NICs) *Manager {
	m := &Manager{
		log: node.Logger, node: node, sysfs: sysfs(node.SysfsPath), rdma: rdma.Sysfs(node.SysfsPath), speeds: speeds, owners: owners,
		bus: driverbind.Bus{Name: "pci", Root: node.SysfsPath, Write: nicsysfs.SetAttribute}, changes: changes,
		rests: &rests{busy: map[string]time.Time{}},
		open:  func() (*nic.Place, error) { return nic.OpenOwn(node.Logger, node.SysfsPath) },
	}
	m.look = m.lookAtHost
	if c != nil {
		m.config = *c
	}
	return m
}

// Type implements [types.DeviceManager].
func (m *Manager) Type() types.DeviceManagerType { return Type }

// Run implements [types.DeviceManager].
func (m *Manager) Run(ctx context.Context, publish func(types.Snapshot)) error {
	var last *types.Snapshot
	return rescan.Run(ctx, m.log, m.watch, func() error {
		switch next, err := m.scan(); {
		case err != nil && last == nil:
			return fmt.Errorf("discover NICs: %w", err)
		case err != nil:
			m.log.Error("Cannot discover NICs, the last known ones stay", "error", err)
		case last == nil || !reflect.DeepEqual(next, *last):
			m.log.Info("Discovered NICs", "devices", len(next.Devices), "skipped", len(next.Skipped))
			publish(next)
			last = &next
		}
		return nil
	})
}

// watch tells of links of hardware and of those that are stacked on others. Addresses, routes and pools are looked at from time to time.
func (m *Manager) watch(ctx context.Context, notify func()) error {
	return rtlink.Subscribe(ctx, "", notify, func(l netlink.Link) {
		if l.Attrs().ParentDev != "" || l.Attrs().ParentIndex != 0 && l.Type() != "veth" && l.Type() != "netkit" {
			notify()
		}
	})
}

func (m *Manager) lookAtHost(nodeIPs []netip.Addr) ([]netlink.Link, *hostnet.View, error) {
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
	if err := addConnections(view, kernel, "/proc/thread-self"); err != nil {
		return nil, nil, err
	}
	shared, err := host.SharedRoutes()
	if err != nil {
		return nil, nil, err
	}
	for index, to := range shared {
		view.Add(index, fmt.Sprintf("is one of several ways of the route to %s", to))
	}
	return links, view, addCilium(view, host.Conn, links)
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
