// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package executor

import (
	"context"
	"time"

	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/internal/agent/containerfiles/cdi"
	"github.com/cilium/networkdriver/internal/agent/podnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// Dependencies are everything that the executor uses outside the allocation table. The executor never calls them with
// a write transaction open.
type Dependencies struct {
	Links     Links
	Devices   Devices
	Journal   Journal
	Addresses Addresses
	Status    StatusWriter
	Claims    ClaimReader
	Gate      Gate
	Metadata  Metadata
	Events    Events
	Clock     Clock
}

// Links finds network interfaces and moves them between namespaces. [Host] implements it.
type Links interface {
	// HostIndex returns the index of the device's link on the host, 0 if it is not there.
	HostIndex(ctx context.Context, dev types.Device) (int, error)
	// Attach moves the device's link from the host into the namespace, gives it the configuration's name (its host name when
	// that is empty) and MTU, and brings it up. Of hardware it moves the link that has the index link, and no other: the
	// error then wraps [podnet.ErrAnotherLink]. A link that is inside already is no error. When it fails the link is on the
	// host; an error that wraps [podnet.ErrLinkGone] says that it is neither there nor in the pod.
	Attach(ctx context.Context, netns string, dev types.Device, link int, config types.DeviceConfig) (*types.Attachment, error)
	// Detach returns the link to the host network namespace, from the given namespace or from wherever the kernel left
	// it. A link that is already on the host, an empty path and a deleted namespace are not errors.
	Detach(ctx context.Context, netns string, dev types.Device) error
	// Tidy removes from a sandbox that lives on what the device's link leaves behind when it leaves.
	RemoveRules(netns string, dev types.Device, config types.DeviceConfig) error
	// Announce tells the neighbours of an attached link which hardware address its network's addresses have now, without
	// being waited for.
	Announce(attachment *types.Attachment, config types.DeviceConfig)
	// Where looks for the link, inside the namespace first.
	Locate(ctx context.Context, netns string, dev types.Device) (podnet.Location, error)
	// CheckNetNS says why the network namespace of a sandbox, which may be empty, is none to attach to.
	CheckNetNS(netns string) error
}

// Devices changes and restores the settings of devices. [Host] implements it.
type Devices interface {
	// Validate, Setup and Free do what the device's methods of these names do.
	Validate(dev types.Device, config types.DeviceConfig) error
	Setup(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error)
	Free(ctx context.Context, dev types.Device, config types.DeviceConfig) error

	// Renew is for before the Free of a device that its pod may have had, and whose link is home. It ends links that the pod may have stacked
	// on that one and keeps elsewhere ([types.Renewable]), and returns the row to free. Before it changes anything it has spend keep that row.
	Rebind(ctx context.Context, row *tables.DRAAllocation, beginRebind func(row *tables.DRAAllocation, why string) error) (*tables.DRAAllocation, error)

	// Snapshot returns the device with its current state recorded, so that the release can restore that state. It
	// changes nothing on the host. A device that already has a snapshot, or has no state to record, is returned
	// unchanged.
	Snapshot(ctx context.Context, dev types.Device, config types.DeviceConfig) (types.Device, error)

	// Check says of each row's device how it differs from what Setup made of it, or why that cannot be told; nil for one that
	// is as it should be. It changes nothing.
	Check(ctx context.Context, rows []*tables.DRAAllocation) []error
}

// Journal remembers on the node what was changed there, whatever becomes of the agent.
type Journal interface {
	// Note makes the entry of the row's device say what the row says, and returns when that is durable. What is not settled
	// is undone when the agent is started again.
	Save(row *tables.DRAAllocation, committed bool) error
	// Forget removes the entry of the row's device, if it is still for the row's claim.
	Remove(row *tables.DRAAllocation) error
	// OweClaim notes that a claim loses devices while kubelet takes it for prepared, and would not ask for it again when a pod
	// comes that uses it. SettleClaim ends that, and OwedClaims returns those of which it is so.
	MarkNeedsReprepare(claim tables.ClaimRef) error
	ClearNeedsReprepare(claim kubetypes.UID) error
	ClaimsToReprepare() []tables.ClaimRef
}

// StatusWriter makes prepared devices durable in the status of their claim.
type StatusWriter interface {
	// Apply makes the claim's status say what rows, all of the claim's, say, and returns when that is durable. That a
	// claim without rows is gone is no error.
	Apply(ctx context.Context, claim tables.ClaimRef, rows []*tables.DRAAllocation) error
	// Withdraw takes the entries of devices that no longer have a row out of the claim's status, some time later
	// and without a promise: the claim may be gone. A later Apply for the claim overrules it.
	Withdraw(claim tables.ClaimRef)
}

// Metadata is what programs in a pod read about its devices.
type Metadata interface {
	// Describe makes what containers read that start from now on say where a claim's devices are, as rows say: all of the claim's, at
	// least one.
	Update(rows []*tables.DRAAllocation) error
	// Undescribe removes it for a claim that is gone, and UndescribeOthers for all claims without rows but the given ones.
	Remove(claim tables.ClaimRef)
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

// Gate holds back the containers that list a claim while its devices are not in a sandbox; [cdi.Files] is the one.
type Gate interface {
	// OpenGate lets containers start that list one of the claim's requests and are in the sandbox, and has them marked with it.
	OpenGate(cdi.Gate) error
	// CloseGate holds them back, now or as soon as that is possible.
	CloseGate(claim kubetypes.UID)
	// WasOpened says whether the gate is open for the sandbox, by whichever life of the agent.
	WasOpened(claim kubetypes.UID, sandbox string) bool
	// CloseOtherGates closes all gates but those of the claims.
	CloseOtherGates(claims []kubetypes.UID)
	// ReadMarkers returns what marks a container with this environment and these CDI devices.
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
