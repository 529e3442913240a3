// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package sriov manages SR-IOV virtual functions. It creates VFs on configured physical functions, and
// finds the VFs of all PFs in sysfs. It sets a VF's VLAN on the PF, where the pod cannot change it.
//
// A VF is identified by its PCI address. Interface names, the PF and the VF's index are looked up again for every
// operation, because each of them can change while the agent runs.
package sriov

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency/panics"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/nic/rdma/rdmaname"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/nic/vfio"
)

// Params holds the dependencies of a [Manager].
type Params struct {
	Logger *slog.Logger
	// Config selects the PFs to configure. The manager also finds the VFs of other PFs; the pools decide which
	// VFs are published.
	Config *v2alpha1.SRIOVDeviceManagerConfig
	// SysfsPath is where the host's sysfs is mounted. Creating VFs requires a writable mount.
	SysfsPath string
	// NodeIPs returns the Node's current addresses and a channel that is closed when they change. A VF with one of
	// these addresses is not published. NodeIPs may be nil.
	NodeIPs func() ([]netip.Addr, <-chan struct{})
	// Prepared reports whether the named device is prepared for a claim. The interface of such a device may be in a
	// pod, where a scan cannot see it. The prepared devices must be restored before Run is called.
	Prepared func(name string) bool
	// Shared reports whether claims have subinterfaces of the named device. It may be nil.
	Shared func(name string) bool
	// Selected reports whether any pool selects the device. A VF that carries a default route of a policy routing table
	// is published only if a pool selects it. A nil function selects nothing.
	Selected func(types.Device) bool
	// PFs holds the locks of the node's PFs. Successive managers must share them, because a device keeps using the
	// manager that found or decoded it.
	PFs *PFLocks
	// Owners records which program on the node owns each NIC. A VF that another program owns is not prepared.
	Owners ownership.NICs
	// Drivers tracks driver changes. Successive managers share it.
	Drivers *Drivers
	// Speeds records the highest link speed of each PF. Successive managers share it.
	Speeds *nic.Speeds
	// Work tracks the creation of VFs. Successive managers share it.
	Work *PFWork
	// ReserveGUIDs is [types.Node.ReserveGUIDs]. It may be nil if Config has no range of GUIDs.
	ReserveGUIDs func(ctx context.Context, from v2alpha1.GUIDRange, pfAddr string, firstVF int) (uint64, error)

	// talosLeasesVFs is [types.Node.TalosLeasesVFs].
	talosLeasesVFs bool
	// cordoned and pods are [types.Node.Cordoned] and [types.Node.Pods]. They may be nil.
	cordoned func() (bool, <-chan struct{})
	pods     func(name string) []string
	// inUse is [types.Node.InUse]. It may be nil.
	inUse func(name string) bool
	// managers, pools and sysctls are the node's network managers, [types.Node.Pools] and [types.Node.NetSysctls]. They
	// may be zero.
	managers *netmanager.Host
	pools    func() []poolConfig
	sysctls  string
	// bindings is shared with the physical NICs. It may be nil.
	bindings *vfio.NodeState
}

// Manager is the device manager of SR-IOV virtual functions.
type Manager struct {
	log          *slog.Logger
	sysfs        sysfs
	rdma         rdma.Sysfs
	rdmaNames    rdmaname.Host
	kernel       kernel
	nodeIPs      func() ([]netip.Addr, <-chan struct{})
	prepared     func(name string) bool
	selected     func(types.Device) bool
	provisioner  *provisioner
	pfs          *PFLocks
	drivers      *Drivers
	bindings     *vfio.NodeState
	owners       ownership.NICs
	speeds       *nic.Speeds
	tables       vfTables
	stackedLinks stackedLinks
	burst        burst
	readings     *readings
	hider        *hider
	sysctls      sysctls
}

var _ device.Manager = (*Manager)(nil)

// New returns a manager that works on the network namespace it is called from.
func New(p Params) *Manager {
	return newManager(p, rtnetlink{log: p.Logger, sysfs: p.SysfsPath, socketCache: &socketCache{}, prepared: p.Prepared})
}

func newManager(p Params, k kernel) *Manager {
	m := &Manager{
		log:       p.Logger,
		sysfs:     sysfs{root: p.SysfsPath, write: nicsysfs.SetAttribute},
		rdma:      rdma.Sysfs(p.SysfsPath),
		rdmaNames: rdmaname.Host{Sysfs: p.SysfsPath},
		kernel:    k,
		nodeIPs:   p.NodeIPs,
		prepared:  p.Prepared,
		selected:  p.Selected,
		pfs:       p.PFs,
		drivers:   p.Drivers,
		bindings:  p.bindings,
		owners:    p.Owners,
		speeds:    p.Speeds,
		burst:     burst{inUse: p.inUse},
		sysctls:   sysctls(p.sysctls),
	}
	m.hider = &hider{Manager: m, managers: p.managers, pools: p.pools, replugged: map[string]string{}}
	if m.nodeIPs == nil {
		m.nodeIPs = func() ([]netip.Addr, <-chan struct{}) { return nil, nil }
	}
	m.provisioner = &provisioner{Manager: m, write: nicsysfs.SetAttribute, work: p.Work, shared: p.Shared}
	m.provisioner.reserveGUIDs = p.ReserveGUIDs
	m.provisioner.cordoned = p.cordoned
	m.provisioner.pods = p.pods
	m.provisioner.talosLeasesVFs = p.talosLeasesVFs
	if p.cordoned == nil {
		m.provisioner.cordoned = func() (bool, <-chan struct{}) { return false, nil }
	}
	if p.pods == nil {
		m.provisioner.pods = func(string) []string { return nil }
	}
	if p.Config != nil {
		m.provisioner.config = *p.Config
	}
	return m
}

// Type implements [device.Manager].
func (m *Manager) Type() types.DeviceManagerType { return types.DeviceManagerTypeSRIOV }

// Run implements [device.Manager].
func (m *Manager) Run(ctx context.Context, publish func(types.Snapshot)) error {
	defer m.hider.managers.Report(m.Type().String())
	return rescan.Loop[types.Snapshot]{
		Logger: m.log, What: "SR-IOV VFs", Watch: m.watch, EndBurst: m.endBurst,
		Update: m.update, RetryFirstScan: true, Changed: m.logChanges,
		Scan: func(last *types.Snapshot) (types.Snapshot, error) { return m.scanAndProvision(ctx, last) },
		After: func() {
			m.searchStackedLinks(ctx)
			m.hider.replugPending(ctx)
		},
	}.Run(ctx, publish)
}

// endBurst reports whether the latest events need a scan. Without one, it updates the udev rules as a scan would.
func (m *Manager) endBurst() (needsScan bool) {
	isOfPods := m.burst.end()
	if isOfPods {
		m.hider.coverPrepared()
	}
	return !isOfPods
}

// watch reports link events, changes of the Node, and results of VF creation.
func (m *Manager) watch(ctx context.Context, wake func()) error {
	notify := func() {
		m.burst.add("")
		wake()
	}
	ctx, cancel := context.WithCancel(ctx)
	var others sync.WaitGroup
	defer others.Wait()
	defer cancel()
	others.Go(panics.Guard(func() {
		for {
			_, changed := m.nodeIPs()
			_, cordonChanged := m.provisioner.cordoned()
			select {
			case <-cordonChanged:
				notify()
			case <-changed:
				notify()
			case <-m.provisioner.work.changed:
				notify()
			case <-ctx.Done():
				return
			}
		}
	}))
	defer m.stackedLinks.reset(false)
	return m.kernel.WatchLinks(ctx,
		func() { m.stackedLinks.reset(true); notify() },
		func(index int, pciAddr string) {
			m.stackedLinks.forget(index)
			m.burst.add(pciAddr)
			wake()
		})
}

// scanAndProvision scans, and then starts the creation of missing VFs. A later scan finds the new VFs, because creating
// them can take a long time. If the scan fails, the previous devices stay, but the provisioning problems are still
// updated.
func (m *Manager) scanAndProvision(ctx context.Context, last *types.Snapshot) (types.Snapshot, error) {
	next, err := m.scan()
	pfs, problems := m.provisioner.provision(ctx)
	switch {
	case err != nil && last == nil:
		return types.Snapshot{}, fmt.Errorf("%w (provisioning problems: %v)", err, problems)
	case err != nil:
		m.log.Error("Cannot scan for SR-IOV VFs; keeping the previous inventory", "problems", problems, "error", err)
		next = types.Snapshot{Devices: last.Devices, Skipped: last.Skipped}
	}
	next.PFs = pfs
	next.Problems = problems
	return next, nil
}

// logChanges warns about newly skipped devices and new problems, so that they are not logged at every scan.
func (m *Manager) logChanges(last *types.Snapshot, next types.Snapshot) {
	skipped := map[types.Skipped]bool{}
	problems := map[types.Problem]bool{}
	if last != nil {
		for _, s := range last.Skipped {
			skipped[s] = true
		}
		for _, p := range last.Problems {
			problems[p] = true
		}
	}
	for _, s := range next.Skipped {
		if !skipped[s] {
			m.log.Warn("SR-IOV VF is not published", "device", s.Device, "reason", s.Reason)
		}
	}
	for _, p := range next.Problems {
		if !problems[p] {
			m.log.Warn("SR-IOV configuration cannot be met", "field", p.Field, "reason", p.Message)
		}
	}
	if last == nil || len(last.Devices) != len(next.Devices) || len(last.Skipped) != len(next.Skipped) {
		m.log.Info("Discovered SR-IOV VFs", "devices", len(next.Devices), "skipped", len(next.Skipped))
	}
}
