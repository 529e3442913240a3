// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"log/slog"
	"path"
	"reflect"
	"slices"
	"time"

	"github.com/cilium/statedb"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// rereadDelay is how often the agent looks for a NIC that may appear under a name which no device manager watches.
const rereadDelay = 5 * time.Second

// merger keeps the wishes of the applied node config merged while the node changes.
type merger struct {
	// config is valid and has its defaults.
	config *v2alpha1.CiliumNetworkDriverNodeConfig
	node   wishes.Node
	// scanned is the revision of the device managers' reports at which the names were resolved.
	scanned statedb.Revision
	// reread is closed when the names must be resolved again. It may be nil.
	reread chan struct{}
	// isRestored is true if the merge has the allocations of the node's pods.
	isRestored bool
	merged     *wishes.Merged
}

// newMerger returns an error if the config is invalid.
func (a *agent) newMerger(config *v2alpha1.CiliumNetworkDriverNodeConfig) (*merger, error) {
	m := &merger{config: &v2alpha1.CiliumNetworkDriverNodeConfig{Spec: *config.Spec.DeepCopy(), Wishes: config.Wishes}}
	m.config.Name = config.Name
	m.config.Spec.Default()
	if err := m.config.Spec.Validate(); err != nil {
		return nil, err
	}
	if a.modes == nil {
		a.modes = wishes.ReportedModes(config)
	}
	a.refresh(m, statedb.NewWatchSet())
	return m, nil
}

// refresh merges the wishes again if what they depend on has changed, and reports whether it has. It adds the channels
// that signal a change of the allocations to the watch set.
func (a *agent) refresh(m *merger, watch *statedb.WatchSet) bool {
	var now wishes.Node
	wasRestored := m.isRestored
	var restored <-chan struct{}
	if m.isRestored, restored = a.Allocations.Initialized(a.DB.ReadTxn()); !m.isRestored {
		watch.Add(restored)
	}
	// The journal alone does not show which wish a pod has.
	knowsPods := m.isRestored && a.last == nil && a.session != nil && isClosed(a.session.compared)
	if len(m.config.Wishes) > 0 && a.session != nil {
		waiting, changed := a.session.Reservations.Waiting()
		watch.Add(changed)
		txn := a.DB.ReadTxn()
		use := pools.Use{Waiting: waiting, Prepared: statedb.Collect(a.Allocations.All(txn))}
		now = m.node
		if scanned := a.Reports.Revision(txn); now.NICs == nil || scanned != m.scanned || m.isRestored != wasRestored ||
			isClosed(m.reread) {
			if read, err := readNICs(a.Logger, wishes.Names(m.config), use.Prepared); err != nil {
				a.Logger.Warn("Cannot resolve the names of the NICs that networks ask for", "error", err)
			} else {
				now, m.scanned = read, scanned
			}
			if m.reread = nil; slices.ContainsFunc(m.config.Wishes, now.LacksAllOf) {
				reread := make(chan struct{})
				m.reread = reread
				time.AfterFunc(rereadDelay, panics.Guard(func() { close(reread) }))
			}
		}
		if m.reread != nil {
			watch.Add(m.reread)
		}
		now = now.With(a.session.Reservations.Holds(use))
		now.Modes = a.modes
	}
	before := m.merged
	if before == nil || m.isRestored != wasRestored || !reflect.DeepEqual(now, m.node) {
		m.node, m.merged = now, wishes.Merge(m.config, now)
	}
	if knowsPods {
		a.modes = m.merged.Modes()
	}
	return before == nil || m.isRestored != wasRestored || before != m.merged &&
		(!reflect.DeepEqual(before.Outcomes, m.merged.Outcomes) || !reflect.DeepEqual(before.Spec, m.merged.Spec))
}

// readNICs describes each existing NIC that has one of the names, and the physical NICs that are in pods.
func readNICs(log *slog.Logger, names []string, prepared []*tables.DRAAllocation) (wishes.Node, error) {
	conn, err := rtlink.DialPath(log, "")
	if err != nil {
		return wishes.Node{}, err
	}
	defer conn.Close()
	links, err := conn.List()
	if err != nil {
		return wishes.Node{}, err
	}
	routed, _, err := hostnet.DefaultLinks(conn)
	if err != nil {
		return wishes.Node{}, err
	}
	found := wishes.Node{NICs: map[string]string{}, Hardware: map[string]wishes.Hardware{}}
	add := func(name string, others []string, hardware wishes.Hardware) {
		found.Hardware[name], found.NICs[name] = hardware, name
		for _, other := range others {
			found.NICs[other] = name
		}
	}
	for _, row := range prepared {
		if row.Manager.String() == devicekind.Netdev {
			info := device.InfoOf(row.PreparedDevice)
			add(info.KernelIfName, info.AltNames, wishes.Hardware{PCIAddress: info.PCI.Address})
		}
	}
	isWanted := func(name string) bool { return slices.Contains(names, name) }
	for _, l := range links {
		link := l.Attrs()
		isDefault := slices.Equal(routed, []int{link.Index})
		if isDefault || isWanted(link.Name) || isWanted(link.Alias) || slices.ContainsFunc(link.AltNames, isWanted) {
			add(link.Name, link.AltNames, hardwareOf(conn, link))
			// These yield to a name that the kernel knows.
			if link.Alias != "" && found.NICs[link.Alias] == "" {
				found.NICs[link.Alias] = link.Name
			}
			if isDefault && found.NICs[v2alpha1.DefaultParent] == "" {
				found.NICs[v2alpha1.DefaultParent] = link.Name
			}
		}
	}
	return found, nil
}

// hardwareOf leaves a limit zero if it cannot be read. The device manager then reports a setting that exceeds it.
func hardwareOf(conn *rtlink.Conn, link *netlink.LinkAttrs) (h wishes.Hardware) {
	h.MaxMTU, _ = conn.MaxMTU(link.Index)
	if link.ParentDevBus == "pci" {
		read := func(file string) int32 {
			number, _ := nicsysfs.Number(path.Join("/sys/bus/pci/devices", link.ParentDev, file))
			return int32(number)
		}
		h.PCIAddress, h.MaxVFs = link.ParentDev, read("sriov_totalvfs")
		h.VFOffset, h.VFStride = read("sriov_offset"), read("sriov_stride")
	}
	return h
}
