// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/clockhold"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
)

// Dependencies are everything that the executor uses outside the allocation table. The executor never calls them with
// a write transaction open. All are required, so that a forgotten one cannot silently turn a protection off.
type Dependencies struct {
	Links      Links
	Devices    Devices
	Journal    Journal
	Addresses  Addresses
	Status     StatusWriter
	Claims     ClaimReader
	Gate       Gate
	Metadata   Metadata
	Events     types.Events
	Clock      Clock
	Interfaces Interfaces
	Leases     Leases
	Prober     Prober
	Drops      Drops
	EarlyGate  EarlyGate
	RDMAFiles  RDMAFiles
	// Rules are applied to each interface in this order. Their names must differ.
	Rules []podtraffic.Rule
	// AddressSteps run in this order for each device that they apply to. The list may be empty.
	AddressSteps []AddressStep
	// Restarts reports whether kubelet is known to restart each of the pod's containers after a failure.
	Restarts func(pod kubetypes.UID) bool
	// HookGivesUp reports whether the gate hook is disabled, or waits only briefly on this runtime.
	HookGivesUp func() bool
	// VM returns the virtual machine that a pod runs, if that is known. It must not block.
	VM func(pod kubetypes.UID) kubevirt.VM
	// MayChangeMAC reports whether the pod of a device that is about to be prepared may change the device's MAC address.
	MayChangeMAC func(context.Context, *tables.DRAAllocation) bool
	// Administers reports whether a container of a pod is known to be privileged or to have NET_ADMIN. It must not block.
	Administers func(pod kubetypes.UID) bool
	// WasUnprivileged reports whether a pod has ended, and has never had the right to change a NIC.
	WasUnprivileged func(pod kubetypes.UID) bool
	// Tune applies a network's tuning ahead of the attach, and returns what the card has not kept.
	Tune func(*tables.DRAAllocation) ([]tuning.Deviation, error)
	// FindPTPClock returns the clock of a device that has the parameter clock.
	FindPTPClock func(*tables.DRAAllocation) (clockhold.Clock, error)
	// RefusedHandlers are the runtime handlers whose pods get no devices.
	RefusedHandlers Handlers
}

// RDMAFiles follows the numbers of the RDMA device files that containers have.
type RDMAFiles interface {
	// Hold records that the containers of the sandbox get the device's files.
	Hold(row *tables.DRAAllocation, sandbox string, given types.Exposure) error
	// Check returns an error if a container has one of the device's files for another device.
	Check(row *tables.DRAAllocation) error
}

// Links finds network interfaces and moves them between namespaces. [Host] implements it.
type Links interface {
	// HostIndex returns the index of the device's link on the host, or 0 if the link is not there.
	HostIndex(ctx context.Context, dev types.Device) (int, error)
	// Attach moves the device's link from the host into the namespace, configures it and brings it up. It moves a
	// physical link only if the link still has the given index, and otherwise returns [links.ErrLinkReplaced]. A link
	// that is already in the namespace gets the configuration that it lacks. After a failed move, the link is on the
	// host. [links.ErrLinkGone] means that the link is in neither namespace. If Attach fails after it has begun to
	// move the link, it calls undo before the link returns to the host.
	Attach(ctx context.Context, netns string, dev types.Device, link int, config types.DeviceConfig, undo func(),
	) (*types.Attachment, error)
	// Detach returns the link to the host network namespace, from the given namespace or from wherever the kernel left
	// it. A link that is already on the host, an empty path and a deleted namespace are not errors.
	Detach(ctx context.Context, netns string, dev types.Device) error
	// RemoveRules removes the routing rules that the device's link has left behind in a sandbox.
	RemoveRules(netns string, dev types.Device, config types.DeviceConfig) error
	// Announce informs the neighbours of an attached link of its addresses. It does not block.
	Announce(attachment *types.Attachment, config types.DeviceConfig)
	// Locate looks for the link, starting in the namespace.
	Locate(ctx context.Context, netns string, dev types.Device) (links.Location, error)
	// CheckNetNS returns an error if the path is empty, no longer exists or is the host network namespace.
	CheckNetNS(netns string) error
	// HoldNetNS returns a path to the same namespace that stays valid until release is called. It returns the given path
	// if it cannot open the namespace.
	HoldNetNS(netns string) (held string, release func())
}

// Devices changes and restores the settings of devices. [Host] implements it.
type Devices interface {
	// Validate returns an error if the device does not support the configuration.
	Validate(dev types.Device, config types.DeviceConfig) error
	// Remember returns the device with its current state recorded, so that the release can restore that state. It
	// changes nothing on the host. A device that already has a snapshot, or has no state to record, is returned
	// unchanged.
	Remember(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error)
	// Setup applies the configuration on the host and returns the prepared device. It may take the link down.
	Setup(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error)
	// Check returns for each row how its device differs from the result of Setup, or why that is unknown. The
	// entry is nil for a device without drift. Check changes nothing.
	Check(ctx context.Context, rows []*tables.DRAAllocation) []error
	// Examine is a cheaper Check for all of the node's devices, which also finds most links in their pods.
	Examine(ctx context.Context, rows []*tables.DRAAllocation) []drift.Finding
	// FollowPods subscribes to the kernel's events until stop is called, so that Examine can skip unchanged pods.
	FollowPods() (stop func())
	// RestoreLoss adds what the kernel has dropped from an interface in its pod, and returns what remains lost.
	RestoreLoss(device types.Prepared) types.Loss
	// LeaveVLAN sets a VF down in the namespace and restores its VLAN. Setup applies the claim's VLAN again.
	LeaveVLAN(ctx context.Context, netns string, row *tables.DRAAllocation) error
	// Rebind runs before Free, when the link is back on the host. If the pod may have stacked interfaces on
	// the link, Rebind destroys those interfaces by rebinding the driver. It calls beginRebind before it changes
	// anything, and returns the row to release.
	Rebind(ctx context.Context, row *tables.DRAAllocation, beginRebind func(row *tables.DRAAllocation, why string) error,
	) (*tables.DRAAllocation, error)
	// Free undoes Setup.
	Free(ctx context.Context, dev types.Device, config types.DeviceConfig) error
}

// Journal records on the node what the agent changes, so that a later run of the agent can undo it.
type Journal interface {
	// Save writes the entry of the row's device, and returns when it is durable. After a restart, the agent releases
	// every device whose entry is not committed.
	Save(row *tables.DRAAllocation, committed bool) error
	// Remove removes the entry of the row's device, if it still belongs to the row's claim.
	Remove(row *tables.DRAAllocation) error
	// MarkNeedsReprepare records that a claim loses devices while kubelet considers it prepared. Kubelet would not call
	// Prepare for the claim's next pod.
	MarkNeedsReprepare(claim tables.ClaimRef) error
	// ClearNeedsReprepare removes that marker.
	ClearNeedsReprepare(claim kubetypes.UID) error
	// ClaimsToReprepare returns the claims that have the marker.
	ClaimsToReprepare() []tables.ClaimRef
}

// StatusWriter records prepared devices in the status of their claim.
type StatusWriter interface {
	// Apply writes all of the claim's rows to its status, and returns when that is durable. If there are no rows, a
	// deleted claim is not an error.
	Apply(ctx context.Context, claim tables.ClaimRef, rows []*tables.DRAAllocation) error
	// Withdraw removes the entries of devices that no longer have a row from the claim's status, in the background. A
	// later Apply for the claim supersedes the removal.
	Withdraw(claim tables.ClaimRef)
}

// Metadata manages the files from which programs in a pod learn about their devices.
type Metadata interface {
	// Update rewrites a claim's files for containers that start from now on. Pass all of the claim's rows; the list
	// must not be empty.
	Update(rows []*tables.DRAAllocation) error
	// Remove removes the files of a claim.
	Remove(claim tables.ClaimRef)
	// RemoveOthers removes the files of all claims that have no rows and are not listed.
	RemoveOthers(claims []tables.ClaimRef)
	// RestoreSpecs adopts the files that a previous run of the agent wrote, and recreates those that are missing.
	RestoreSpecs()
}

// Addresses allocates IP addresses from networks.
type Addresses interface {
	// Allocate returns the row with the addresses that its network gives the device, which are unique in the cluster.
	// It calls checkpoint to make a choice durable before other nodes can see it. It never waits for an address to
	// become free, and it holds no address after a failure.
	Allocate(ctx context.Context, row *tables.DRAAllocation, checkpoint func(*tables.DRAAllocation) error,
	) (*tables.DRAAllocation, error)
	// Release releases the addresses of a device that has been released. It retries in the background if it fails.
	Release(ctx context.Context, row *tables.DRAAllocation)
	// ReleaseRetained releases, after a delay, the addresses of devices that were left with a claim's pods because the
	// agent had no reliable state for them. Those pods have terminated.
	ReleaseRetained(claim kubetypes.UID)
}

// Gate blocks the containers that list a claim while its devices are not in a sandbox. [cdi.Files] implements it.
type Gate interface {
	// OpenGate allows the sandbox's containers that list one of the claim's requests to start.
	OpenGate(cdi.Gate) error
	// CloseGate blocks those containers again. It retries in the background if it fails.
	CloseGate(claim kubetypes.UID)
	// WasOpened reports whether this or a previous run of the agent has left the gate open for the sandbox.
	WasOpened(claim kubetypes.UID, sandbox string) bool
	// CloseOtherGates closes the gates of all claims except the given ones.
	CloseOtherGates(claims []kubetypes.UID)
	// ReadMarkers returns the markers of the claims that a container with this environment and these CDI devices uses.
	ReadMarkers(environment, devices []string) []cdi.Marker
}

// ClaimReader reads claims.
type ClaimReader interface {
	// IsHeld reports whether the row's claim still exists, has the row's device allocated on this node, and is reserved
	// for a pod.
	IsHeld(ctx context.Context, row *tables.DRAAllocation) (bool, error)
}

// Clock is the source of time and timeouts.
type Clock interface {
	Now() time.Time
	WithTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc)
}

// SystemClock is the real [Clock].
type SystemClock struct{}

// Now implements [Clock].
func (SystemClock) Now() time.Time { return time.Now() }

// WithTimeout implements [Clock].
func (SystemClock) WithTimeout(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, limit)
}
