// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"log/slog"
	"path"
	"reflect"

	"github.com/cilium/statedb"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/poolfilter"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
)

// merger keeps the wishes of the applied node config merged while the node changes.
type merger struct {
	// config is valid and has its defaults.
	config *v2alpha1.CiliumNetworkDriverNodeConfig
	node   wishes.Node
	// scanned is the revision of the device managers' reports at which the names were resolved.
	scanned statedb.Revision
	merged  *wishes.Merged
}

// newMerger returns an error if the config is invalid.
func (a *agent) newMerger(config *v2alpha1.CiliumNetworkDriverNodeConfig) (*merger, error) {
	m := &merger{config: &v2alpha1.CiliumNetworkDriverNodeConfig{Spec: *config.Spec.DeepCopy(), Wishes: config.Wishes}}
	m.config.Name = config.Name
	m.config.Spec.Default()
	if err := m.config.Spec.Validate(); err != nil {
		return nil, err
	}
	a.refresh(m)
	return m, nil
}

// refresh merges the wishes again if what they depend on has changed, and reports whether it has.
func (a *agent) refresh(m *merger) bool {
	var now wishes.Node
	if txn := a.DB.ReadTxn(); len(m.config.Wishes) > 0 {
		now = wishes.Node{NICs: m.node.NICs, Hardware: m.node.Hardware, PoolsInUse: map[poolfilter.Port]string{}}
		if scanned := a.Reports.Revision(txn); m.merged == nil || scanned != m.scanned {
			read, err := readNICs(a.Logger, wishes.Names(m.config))
			if err != nil {
				a.Logger.Warn("Cannot resolve the names of the NICs that networks ask for", "error", err)
			} else {
				now.NICs, now.Hardware, m.scanned = read.NICs, read.Hardware, scanned
			}
		}
		for i := range m.config.Wishes {
			if port := wishes.PortOf(&m.config.Wishes[i]); port.IsParent() {
				for row := range a.Allocations.List(txn, tables.AllocationsOf(port.ParentDevice())) {
					now.PoolsInUse[port] = row.Pool
					break
				}
			}
		}
	}
	if m.merged != nil && reflect.DeepEqual(now, m.node) {
		return false
	}
	before := m.merged
	m.node, m.merged = now, wishes.Merge(m.config, now)
	return before == nil || !reflect.DeepEqual(before.Outcomes, m.merged.Outcomes) || !reflect.DeepEqual(before.Spec, m.merged.Spec)
}

// readNICs describes each existing NIC that has one of the names.
func readNICs(log *slog.Logger, names []string) (wishes.Node, error) {
	conn, err := rtlink.DialPath(log, "")
	if err != nil {
		return wishes.Node{}, err
	}
	defer conn.Close()
	found := wishes.Node{NICs: map[string]string{}, Hardware: map[string]wishes.Hardware{}}
	for _, name := range names {
		link, err := conn.ByName(name)
		if link == nil && err == nil && name == v2alpha1.DefaultParent {
			var indexes []int
			if indexes, _, err = hostnet.DefaultLinks(conn); len(indexes) == 1 {
				link, err = conn.ByIndex(indexes[0])
			}
		}
		if err != nil {
			return wishes.Node{}, err
		} else if link != nil {
			found.NICs[name], found.Hardware[link.Attrs().Name] = link.Attrs().Name, hardwareOf(conn, link.Attrs())
		}
	}
	return found, nil
}

// hardwareOf leaves a limit zero if it cannot be read. The device manager then reports a setting that exceeds it.
func hardwareOf(conn *rtlink.Conn, link *netlink.LinkAttrs) (h wishes.Hardware) {
	h.MaxMTU, _ = conn.MaxMTU(link.Index)
	if link.ParentDevBus == "pci" {
		limit, _ := nicsysfs.Number(path.Join("/sys/bus/pci/devices", link.ParentDev, "sriov_totalvfs"))
		h.PCIAddress, h.MaxVFs = link.ParentDev, int32(limit)
	}
	return h
}
