// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package types

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
)

// Node gives device managers information about the node.
type Node struct {
	Logger *slog.Logger
	// SysfsPath is where the host's sysfs is mounted.
	SysfsPath string
	// NetSysctls is a writable mount of the host's /proc/sys/net.
	NetSysctls string
	// JournalDir may hold subdirectories for what a manager must remember until the node reboots. It may be empty.
	JournalDir string
	// Addresses returns the Node's current addresses and a channel that is closed when they change. A NIC with one of
	// these addresses is not published.
	Addresses func() ([]netip.Addr, <-chan struct{})
	// TalosLeasesVFs is true if the node runs Talos, and no administrator has confirmed that its default DHCP is off.
	TalosLeasesVFs bool
	// Cordoned reports whether the Node is unschedulable, and returns a channel that is closed when that changes.
	Cordoned func() (bool, <-chan struct{})
	// Pods returns the sorted namespaces and names of the pods that have the named device, or a share of it.
	Pods func(device string) []string
	// Prepared reports whether the named device is prepared for a claim. The interface of such a device may be in a
	// pod, where a scan cannot see it.
	Prepared func(device string) bool
	// InUse reports whether the named device is prepared, and is in its pod or has yet to enter it.
	InUse func(device string) bool
	// Shared reports whether claims have shares of the named device, even if the device is no longer published.
	Shared func(device string) bool
	// PreparedShares returns the shares of all devices that are prepared for claims.
	PreparedShares func() []Prepared
	// ReserveGUIDs returns the first GUID of the block for a PF's VFs from the index firstVF on. The block is unique in
	// the cluster, and the same in each call with the same arguments.
	ReserveGUIDs func(ctx context.Context, from v2alpha1.GUIDRange, pfAddr string, firstVF int) (uint64, error)
	// Leftovers takes the tuning that a release could not restore. It may be nil.
	Leftovers *tuning.Leftovers
	// Pools returns the currently configured pools.
	Pools func() []v2alpha1.CiliumNetworkDriverDevicePoolConfig
	// SRIOV returns the present configuration of the PFs, or nil.
	SRIOV func() *v2alpha1.SRIOVDeviceManagerConfig
	// LastChange returns a positive number that grows whenever the host network namespace, or the pod's at the path,
	// may have changed. With an empty path it is for the host alone.
	LastChange func(netns string) uint64
}

// Selected reports whether the filter of any pool selects the device.
func (n Node) Selected(dev Device) bool {
	return n.Pools != nil && slices.ContainsFunc(n.Pools(), func(p v2alpha1.CiliumNetworkDriverDevicePoolConfig) bool {
		return p.Filter != nil && dev.Match(p.Filter)
	})
}
