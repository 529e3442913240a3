// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

import (
	"fmt"
	"log/slog"
	"strings"

	"github.com/cilium/statedb"
	"github.com/cilium/statedb/index"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// AllocationTableName is the name of the table of prepared devices.
const AllocationTableName = "networkdriver-dra-allocations"

// DRAAllocation is a row of the table of prepared devices. Rows are immutable: a change is a new row under the same key.
type DRAAllocation struct {
	// DeviceName is the device's unique name on the node. It is the name in ResourceSlices, followed by the share ID
	// for a subinterface ([types.ShareName]). A VF has its own name also if its PF is published.
	DeviceName string
	// ShareID identifies an allocated share. It is empty if the device is not shared.
	ShareID kubetypes.UID `json:",omitempty"`
	// Manager is the device manager that set the device up.
	Manager types.DeviceManagerType
	// PreparedDevice is the device after Setup, with what is needed to restore it.
	PreparedDevice types.Device
	// Pool is the configured name (without the node) of the pool that the device was allocated from.
	Pool string
	// PodUID is the pod that has or will get the device. The claim is reserved for that pod.
	PodUID kubetypes.UID
	// ClaimUID is the claim that the device was prepared for.
	ClaimUID kubetypes.UID
	// Config is what the claim asked for.
	Config types.DeviceConfig

	// ClaimNamespace, ClaimName and PodName are used in messages and to write the claim's status.
	ClaimNamespace string
	ClaimName      string
	PodName        string
	// Request is the claim's request (or request/subrequest) that the device satisfies.
	Request string
	// PodClaim is the claim's name in the pod's spec, or the extended resource that the pod requests instead.
	// Applications that open the device directly find it by this name. It is empty if unknown.
	PodClaim string `json:",omitempty"`
	// State is where the device is in its life. Change it with [DRAAllocation.Advance].
	State State `json:"-"`
	// Attachment describes the link while it is in the pod. It is nil otherwise.
	Attachment *types.Attachment `json:",omitempty"`
	// FormerIPs are the addresses in the claim's status when the agent restored the row, until it has found the link.
	// They say nothing about where the link is; State does.
	FormerIPs []string `json:",omitempty"`
	// FormerDrops is the claim's condition FramesDropped when the agent restored the row, until it has found the link.
	FormerDrops FormerCondition `json:",omitzero"`
	// FormerHealth and FormerError are the reason of Healthy and the error in the claim's status when the agent restored
	// the row. The previous run has sent the events for those.
	FormerHealth string `json:",omitempty"`
	FormerError  string `json:",omitempty"`
	// Remarks say what is amiss with a device that passes traffic. The journal keeps them.
	Remarks Remarks `json:",omitempty" yaml:",omitempty"`
	// ServiceAddresses are those that the device's interface may have beside its own. The journal keeps them.
	ServiceAddresses types.ServiceAddresses `json:",omitempty" yaml:",omitempty"`
	// Probe is the result of duplicate address detection while the link is in the pod. A restored row has the conflicts
	// in its claim's status until the first probe.
	Probe ProbeResult `json:",omitzero"`
	// Progress is what this run of the agent knows about the device's part in its pod's interface. It is not persisted.
	Progress Progress `json:",omitzero"`
	// Policy is the state of network policy while the device is in the pod. It is not persisted.
	Policy PolicyState `json:",omitzero"`
	// Spoofing is the state of the rules against forged sources while the device is in the pod. It is not persisted.
	Spoofing SpoofingState `json:",omitzero"`
	// PendingRules are due for the device's interface. A bond's first member has the failures. It is not persisted.
	PendingRules PendingRules `json:",omitempty" yaml:",omitempty"`
	// Error is the error of the last attach or release, or empty.
	Error string `json:",omitempty"`
	// PodFault is true if the pod's own spec, claim or network namespace caused Error. Such an error is reported to the
	// pod's owner and does not mark the node as Degraded.
	PodFault bool `json:",omitempty"`
	// Drifted is true if Error is about drift that the agent could not correct, in which case a later correction clears
	// Error.
	Drifted bool `json:",omitempty"`
	// LostFrom is the running sandbox from which the link was found to have disappeared. It is empty once the link is
	// in a sandbox again.
	LostFrom string `json:",omitempty"`
	// IndexBeforeRebind is the device's interface index before the driver rebind of its release, or 0 if no rebind is needed. A
	// different index shows that the rebind has recreated the interface.
	IndexBeforeRebind int `json:"Spent,omitempty"`
}

// FormerCondition is a condition from a claim's status. Others can write that status, so it is untrusted.
type FormerCondition struct {
	Reason, Message string
	// IsUnknown is true if the row was restored without its claim.
	IsUnknown bool
}

// ClaimRef names one ResourceClaim object. The UID distinguishes it from other claims with the same name.
type ClaimRef struct {
	Namespace string
	Name      string
	UID       kubetypes.UID
}

// String is the claim's namespace and name.
func (r ClaimRef) String() string { return r.Namespace + "/" + r.Name }

// LogValue implements [slog.LogValuer].
func (r ClaimRef) LogValue() slog.Value { return slog.StringValue(r.String()) }

// ClaimRef names the claim that the device was prepared for.
func (a *DRAAllocation) ClaimRef() ClaimRef {
	return ClaimRef{Namespace: a.ClaimNamespace, Name: a.ClaimName, UID: a.ClaimUID}
}

// Claim is the claim's namespace and name.
func (a *DRAAllocation) Claim() string { return a.ClaimNamespace + "/" + a.ClaimName }

// Pod is the pod's namespace and name.
func (a *DRAAllocation) Pod() string { return a.ClaimNamespace + "/" + a.PodName }

// With returns a copy of the row with change applied.
func (a *DRAAllocation) With(change func(*DRAAllocation)) *DRAAllocation {
	b := *a
	change(&b)
	return &b
}

// TableHeader implements [statedb.TableWritable].
func (a *DRAAllocation) TableHeader() []string {
	return []string{"DeviceName", "Manager", "Pool", "Claim", "Pod", "PodIfName", "VLAN", "State", "Error"}
}

// TableRow implements [statedb.TableWritable].
func (a *DRAAllocation) TableRow() []string {
	ifName := a.Config.PodIfName
	if a.Config.Numbered != nil {
		ifName = a.Config.LinkName()
	}
	return []string{
		a.DeviceName, a.Manager.String(), a.Pool, a.Claim(), a.Pod(), ifName,
		fmt.Sprint(a.Config.VLAN()), a.Summary(), a.Error,
	}
}

// Published returns the device's name in ResourceSlices and claims. For a share, the name does not include the ID.
func (a *DRAAllocation) Published() string {
	if share := a.Config.PFShare; share != nil {
		return share.Device
	}
	if a.ShareID == "" {
		return a.DeviceName
	}
	return strings.TrimSuffix(a.DeviceName, types.ShareName("", a.ShareID))
}

// Allocated identifies the device or the share in its claim's allocation. It differs from DeviceName only for a share of
// a PF.
func (a *DRAAllocation) Allocated() string { return types.ShareName(a.Published(), a.ShareID) }

// Inventoried returns the device's name in the inventory. For a share, that is the name of its parent.
func (a *DRAAllocation) Inventoried() string {
	if parent := device.ShareOf(a.PreparedDevice); parent != "" {
		return parent
	}
	return a.DeviceName
}

// AllocationKey is the primary key of a row. A device that is prepared in two pools has two rows. The publisher reports
// that conflict but does not resolve it.
func AllocationKey(pool, deviceName string) string { return pool + "/" + deviceName }

var (
	allocationKeyIndex = statedb.Index[*DRAAllocation, string]{
		Name: "key",
		FromObject: func(a *DRAAllocation) index.KeySet {
			return index.NewKeySet(index.String(AllocationKey(a.Pool, a.DeviceName)))
		},
		FromKey:    index.String,
		FromString: index.FromString,
		Unique:     true,
	}
	allocationClaimIndex = statedb.Index[*DRAAllocation, kubetypes.UID]{
		Name:       "claim-uid",
		FromObject: func(a *DRAAllocation) index.KeySet { return index.NewKeySet(uidKey(a.ClaimUID)) },
		FromKey:    uidKey,
		FromString: index.FromString,
	}
	allocationClaimNameIndex = statedb.Index[*DRAAllocation, string]{
		Name:       "claim",
		FromObject: func(a *DRAAllocation) index.KeySet { return index.NewKeySet(index.String(a.Claim())) },
		FromKey:    index.String,
		FromString: index.FromString,
	}
	allocationDeviceIndex = statedb.Index[*DRAAllocation, string]{
		Name:       "device-name",
		FromObject: func(a *DRAAllocation) index.KeySet { return index.NewKeySet(index.String(a.DeviceName)) },
		FromKey:    index.String,
		FromString: index.FromString,
	}
	allocationInventoryIndex = statedb.Index[*DRAAllocation, string]{
		Name:       "inventoried",
		FromObject: func(a *DRAAllocation) index.KeySet { return index.NewKeySet(index.String(a.Inventoried())) },
		FromKey:    index.String,
		FromString: index.FromString,
	}
	allocationPodIndex = statedb.Index[*DRAAllocation, kubetypes.UID]{
		Name:       "pod-uid",
		FromObject: func(a *DRAAllocation) index.KeySet { return index.NewKeySet(uidKey(a.PodUID)) },
		FromKey:    uidKey,
		FromString: index.FromString,
	}

	// AllocationByKey queries by [AllocationKey].
	AllocationByKey = allocationKeyIndex.Query
	// AllocationsByClaim queries by claim UID.
	AllocationsByClaim = allocationClaimIndex.Query
	// AllocationsByClaimName queries by "namespace/name". The rows can belong to successive claims of that name.
	AllocationsByClaimName = allocationClaimNameIndex.Query
	// AllocationsByDevice queries by device name.
	AllocationsByDevice = allocationDeviceIndex.Query
	// AllocationsOf queries by the device's name in the inventory. For a shared device it returns all shares.
	AllocationsOf = allocationInventoryIndex.Query
	// AllocationsByPod queries by pod UID.
	AllocationsByPod = allocationPodIndex.Query
)

func uidKey(uid kubetypes.UID) index.Key { return index.String(string(uid)) }

// NewAllocationTable registers the table of prepared devices.
func NewAllocationTable(db *statedb.DB) (statedb.RWTable[*DRAAllocation], error) {
	return statedb.NewTable(db, AllocationTableName, allocationKeyIndex, allocationClaimIndex, allocationDeviceIndex, allocationInventoryIndex,
		allocationPodIndex, allocationClaimNameIndex)
}
