// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	apiclient "github.com/cilium/networkdriver/pkg/k8s/client"
	"github.com/cilium/networkdriver/pkg/k8s/configs/wishes"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claiminfo"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/ipam"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// rowsOf returns the claim's devices that are prepared according to the journal or to a valid record, and logs why the
// other devices are not restored. It omits the journal's Releasing devices. upToDate is false if the claim's status
// needs to be rewritten. It fails only when the context ends.
func (r *Restorer) rowsOf(ctx context.Context, c *podClaim, journaled map[string]*tables.DRAAllocation) (rows []*tables.DRAAllocation, upToDate bool, err error) {
	claim := c.object
	log := r.Logger.With("claim", claiminfo.Ref(claim))
	results := claiminfo.Results(claim, r.DriverName)
	upToDate = true
	if !r.isHere(claim) {
		return nil, upToDate, nil
	}
	configs, configErr := admission.ResolveConfigs(claim, r.DriverName)

	entries := map[string]*resourceapi.AllocatedDeviceStatus{}
	for i, entry := range claim.Status.Devices {
		if entry.Driver == r.DriverName {
			entries[entry.Pool+"/"+types.ShareName(entry.Device, kubetypes.UID(ptr.Deref(entry.ShareID, "")))] = &claim.Status.Devices[i]
		}
	}
	for i, result := range results {
		pool, ours := pools.Configured(r.NodeName, result.Pool)
		name := claiminfo.DeviceName(result)
		entry := entries[result.Pool+"/"+name]
		delete(entries, result.Pool+"/"+name)
		if !ours || ptr.Deref(result.AdminAccess, false) {
			continue
		}
		if pools.IsPFShare(result) {
			if vf := journaledVF(journaled, claim.UID, name); vf != "" {
				name = vf
			} else if vf := claiminfo.RecordedVFOf(claim, result).Name; vf != "" {
				name = vf
			}
		}
		noted := journaled[name]
		if noted != nil && noted.ClaimUID == claim.UID {
			if !noted.State.Releasing() {
				rows = append(rows, noted)
				upToDate = upToDate && r.namesJournal(entry)
			}
			continue
		}
		if entry == nil || entry.Data == nil || len(entry.Data.Raw) == 0 {
			// A quarantined entry may be this device's, also under another name, as for a share of a PF. Otherwise only
			// Prepare restores the device and writes its files.
			c.left = c.left || r.hasQuarantine()
			log.Warn("Device is allocated to a pod of this node, but there is no record that it was prepared; if the agent was stopped "+
				"while preparing it, the device may require manual cleanup", "device", name, "pods", podNames(c))
			continue
		}
		reservation := pools.Reservation{Claim: claim.UID, Pool: pool}
		if pools.IsPFShare(result) {
			reservation.PF = result.Device
		}
		row, err := r.restore(c, name, entry.Data.Raw)
		if err == nil {
			row.Pool = pool
			row.Request = result.Request
			row.ShareID = ptr.Deref(result.ShareID, "")
			row.PodClaim = c.podClaim(row)
			err = r.checkPFShare(row, result)
		}
		switch {
		case errors.Is(err, errReleased):
			log.Info("Device was released, so its claim status data is ignored", "device", name)
			upToDate = false
			continue
		case errors.As(err, &otherBootError{}):
			log.Info("Device was prepared before the node was booted; it will be set up again", "device", name)
			r.Reservations.Make(name, reservation)
			continue
		case err == nil && configErr == nil && !reflect.DeepEqual(row.Config.Asked(), configs[i].DeviceConfig):
			err = errors.New("the record's configuration is not what the claim asks for")
		case err == nil:
			var byClaim types.DeviceConfig
			if configErr == nil {
				byClaim = configs[i].ByClaim
			}
			pool := r.governing(row)
			asked := retryWithBackoff(ctx, func() (again bool) {
				switch rule, limited := r.Pools.ClaimParameters(pool); {
				case row.Config.Clock == "" && (!limited || rule == v2alpha1.ClaimsAny):
					err = nil // an empty configuration needs no permission, even with newer parameters or without a node config
				case configErr != nil:
					err = configErr
				default:
					err = admission.CheckPermission(ctx, r.Pools, r.Classes, r.DriverName, pool, configs[i])
				}
				if err == nil && row.Config.Joined != nil {
					err = r.proveNetwork(ctx, row, byClaim)
				}
				return apiclient.IsUnanswered(err)
			}, func(delay time.Duration) {
				log.Warn("Cannot verify a device's claim status data; retrying before the driver starts", "device", name,
					"retryIn", delay, "error", err)
			})
			if asked != nil {
				return nil, false, errors.Join(asked, err)
			}
		}
		if err != nil {
			c.left = true
			reservation.InPod = true
			reservation.Namespace = claim.Namespace
			if configErr == nil {
				reservation.Network = configs[i].Network
			}
			if row != nil {
				reservation.Pod = row.PodUID
			}
			r.Reservations.Make(name, reservation)
			r.Addresses.Retain(claim.UID, name)
			log.Warn("A device's claim status data is invalid; the device stays in its pod and may require manual cleanup",
				"device", name, "pods", podNames(c), "error", err, "detail", problem.Confidential(err))
			continue
		}
		rows = append(rows, row)
	}
	for _, entry := range entries {
		log.Warn("Claim status data of a device that is not allocated is ignored", "device", entry.Device, "pool", entry.Pool)
	}
	return rows, upToDate, nil
}

// governing returns the pool whose rules apply to a row. The pool of its allocation may no longer exist.
func (r *Restorer) governing(row *tables.DRAAllocation) string {
	d := &tables.DRADevice{Name: row.Inventoried(), Manager: row.Manager, Dev: row.PreparedDevice}
	return cmp.Or(r.Pools.Of(d, slices.Values([]*tables.DRAAllocation{row})), row.Pool)
}

// published returns the entry of a row's device in its claim's status, or an empty one.
func (r *Restorer) published(claim *resourceapi.ResourceClaim, row *tables.DRAAllocation,
) resourceapi.AllocatedDeviceStatus {
	for _, entry := range claim.Status.Devices {
		if entry.Driver == r.DriverName && entry.Pool == pools.Name(r.NodeName, row.Pool) &&
			entry.Device == row.Published() && ptr.Deref(entry.ShareID, "") == string(row.ShareID) {
			return entry
		}
	}
	return resourceapi.AllocatedDeviceStatus{}
}

// notePublished gives a restored row what its claim's status says about the device, so that the restart changes nothing.
func (r *Restorer) notePublished(claim *resourceapi.ResourceClaim, row *tables.DRAAllocation) {
	entry := r.published(claim, row)
	if entry.NetworkData != nil {
		row.FormerIPs = entry.NetworkData.IPs
	}
	if c := meta.FindStatusCondition(entry.Conditions, claimdevices.ConditionFramesDropped); c != nil {
		row.FormerDrops = tables.FormerCondition{Reason: c.Reason, Message: c.Message}
	}
	noteReported(entry.Conditions, row)
	// The first update of the policy replaces this.
	if c := meta.FindStatusCondition(entry.Conditions, netpolicy.ConditionPolicyEnforced); c != nil {
		row.Policy = tables.PolicyState{Reason: c.Reason, Message: c.Message}
	}
}

// noteRemark gives a row the remark that its claim shows, unless the journal has the row, whose remarks are newer.
func noteRemark(conditions []metav1.Condition, row, journaled *tables.DRAAllocation) {
	if journaled != nil && journaled.ClaimUID == row.ClaimUID {
		return
	}
	c := meta.FindStatusCondition(conditions, claimdevices.ConditionHealthy)
	if c != nil && claimdevices.WeightOf(c.Reason) != claimdevices.NoRemark {
		row.Remarks = row.Remarks.With(c.Reason, c.Message)
	}
}

// noteReported gives a restored row the faults for which the previous run has sent events.
func noteReported(conditions []metav1.Condition, row *tables.DRAAllocation) {
	if c := meta.FindStatusCondition(conditions, claimdevices.ConditionHealthy); c != nil && c.Message != "" {
		row.FormerHealth = c.Reason
	}
	if c := meta.FindStatusCondition(conditions, "Ready"); c != nil && c.Reason == "Failed" {
		row.FormerError = c.Message
	}
	// Only a probe would end the conflict.
	isProbed := row.Config.Detection() != v2alpha1.DetectionOff && !row.Config.Userspace && !row.Config.AllocateOnly
	if c := meta.FindStatusCondition(conditions, claimdevices.ConditionUniqueAddresses); c != nil && isProbed {
		row.Probe.Conflicts = c.Message
	}
}

// journaledVF returns the VF that the journal has for a claim's share of a PF, or "".
func journaledVF(journaled map[string]*tables.DRAAllocation, claim kubetypes.UID, share string) string {
	for name, row := range journaled {
		if row.ClaimUID == claim && row.Allocated() == share {
			return name
		}
	}
	return ""
}

// checkPFShare returns an error unless a record names a VF that the agent could have chosen for the allocation result.
// The result names only the PF, so a forged record could otherwise take any other VF.
func (r *Restorer) checkPFShare(row *tables.DRAAllocation, result resourceapi.DeviceRequestAllocationResult) error {
	if row.Config.PFShare == nil && !pools.IsPFShare(result) {
		return nil
	}
	vf := &tables.DRADevice{Name: row.DeviceName, Manager: row.Manager, Dev: row.PreparedDevice}
	switch {
	case !pools.IsPFShare(result) || row.Published() != result.Device || pools.PFOf(vf.Dev) != result.Device:
		return fmt.Errorf("the record is not for a VF of %s", result.Device)
	case slices.ContainsFunc(r.Journal.Entries(), func(e *journal.Entry) bool { return e.Name == vf.Name && e.Quarantine == "" }):
		return errReleased // every agent that chooses VFs has a journal, so the entry is newer than the record
	case r.Pools.Of(vf, slices.Values([]*tables.DRAAllocation(nil))) != r.governing(row):
		return fmt.Errorf("the record's VF %s is not in pool %s", vf.Name, row.Pool)
	}
	return nil
}

// namesJournal reports whether the status entry, which may be nil, has a record that names the journal.
func (r *Restorer) namesJournal(entry *resourceapi.AllocatedDeviceStatus) bool {
	if entry == nil || entry.Data == nil {
		return false
	}
	record, err := types.DecodeRecord(entry.Data.Raw)
	return err == nil && record.Journal == r.Journal.ID()
}

// proveNetwork returns an error if the record's network settings cannot be trusted. The check is needed only if the
// device's journal entry has been removed, because a journal entry is always trusted.
func (r *Restorer) proveNetwork(ctx context.Context, row *tables.DRAAllocation, byClaim types.DeviceConfig) error {
	pool := r.governing(row)
	found, err := r.Networks.Resolve(ctx, []ipam.Query{{Network: row.Config.Network, Namespace: row.ClaimNamespace, Pool: pool}})
	if err != nil {
		return fmt.Errorf("the record's network cannot be compared: %w", err)
	}
	if _, isConfigured := r.Pools.ClaimParameters(pool); isConfigured {
		if err := admission.CheckChosen(r.Pools, pool, byClaim, row.Config, found[0]); err != nil {
			return err
		}
	}
	row.Config = row.ConfigWithInterfaceID() // The record's own could be that of another host.
	now := *found[0]
	recorded := *row.Config.WithSLAAC(func(s *types.SLAAC) { s.InterfaceID = netip.Addr{} }).Joined
	if now.Wish != nil && !r.isOnNICOf(now.Wish, row.PreparedDevice) {
		return fmt.Errorf("the device is not of the NIC that network %s names", row.Config.Network)
	}
	now.Wish = nil
	now.AllowsChosenMAC = false
	recorded.OutsideRanges = false
	now.Offer = nil
	now.Routes = nil
	recorded.Addresses = nil
	recorded.Routes = nil
	recorded.Reservation = nil
	now.ForVirtualMachines = false
	now.Ranges = nil
	if recorded.Detection == "" && now.Detection == v2alpha1.DetectionReport { // Records up to 0.13.0 omit this mode.
		recorded.Detection = now.Detection
	}
	recorded.VirtualMachine = nil
	if strings.HasPrefix(recorded.RailIfName, now.RailIfName+"-") {
		recorded.RailIfName = now.RailIfName // a further device on the rail
	}
	now.Policy = netpolicy.VisibleTo(row.ClaimNamespace, now.Policy)
	recorded.Policy = netpolicy.VisibleTo(row.ClaimNamespace, recorded.Policy)
	if !reflect.DeepEqual(now.WithoutLive(), recorded.WithoutLive()) { // The rules then follow the live settings.
		return fmt.Errorf("the record differs from network %s as it is now", row.Config.Network)
	}
	row.Config.Joined.Policy = found[0].Policy // the record has only a part of the attachments
	return r.Addresses.CheckOwnership(ctx, row)
}

// isOnNICOf reports whether a device is of one of the wish's NICs. A subinterface has only its parent's device name,
// which may come from another name of the NIC.
func (r *Restorer) isOnNICOf(wish *v2alpha1.Wish, d types.Device) bool {
	parent := device.ShareOf(d)
	if parent == "" {
		return d.Match(wishes.Devices(wish))
	}
	node, err := r.NICs(append([]string{wishes.PortOf(wish).NIC}, wish.OtherIfNames...))
	if err != nil {
		r.Logger.Warn("Cannot resolve the names of a network's NIC", "error", err)
	}
	return node.IsParentFor(wish, parent)
}

// otherBootError is the error for a record from before the node's last boot.
type otherBootError struct{}

func (otherBootError) Error() string { return "the record is from another boot" }

// errReleased means that the journal shows the record's device as released, or as prepared for another claim.
var errReleased = errors.New("it contradicts the node's journal")

// restore returns the prepared device that a valid record describes, without its pool and request.
func (r *Restorer) restore(c *podClaim, name string, data []byte) (*tables.DRAAllocation, error) {
	record, err := types.DecodeRecord(data)
	if err != nil {
		return nil, err
	}
	podName, former, err := c.user(record.PodUID)
	if err != nil {
		return nil, err
	}
	manager := r.managers[record.Manager]
	if manager == nil {
		return nil, fmt.Errorf("the record names device manager %.64q, which this agent does not have", record.Manager)
	}
	if record.BootID != r.BootID {
		return nil, otherBootError{}
	}
	if record.Journal != "" && record.Journal == r.Journal.ID() && !r.isQuarantined(name) {
		return nil, errReleased
	}
	prepared, err := manager.Decode(record.Device, device.ClaimStatus)
	if err != nil {
		return nil, fmt.Errorf("restore the device: %w", err)
	}
	if recorded := prepared.IfName(); recorded != name {
		return nil, fmt.Errorf("the record is for device %.64q", recorded)
	}
	if err := prepared.Validate(record.Config); err != nil {
		return nil, fmt.Errorf("the device cannot have been prepared for the record's configuration: %w", err)
	}
	state := tables.StateUnlocated
	if former {
		state = tables.StateReleasingUnlocated
	}
	return &tables.DRAAllocation{
		DeviceName:     name,
		Manager:        record.Manager,
		PreparedDevice: prepared,
		PodUID:         record.PodUID,
		ClaimUID:       c.object.UID,
		Config:         record.Config,
		ClaimNamespace: c.object.Namespace,
		ClaimName:      c.object.Name,
		PodName:        podName,
		State:          state,
		// Package services keeps only those that the pod's kernel confirms.
		ServiceAddresses: withoutOwn(record.ServiceAddresses, record.Config),
	}, nil
}

// withoutOwn drops the records that name one of the device's own addresses, which the kernel would confirm.
func withoutOwn(records types.ServiceAddresses, config types.DeviceConfig) types.ServiceAddresses {
	if config.Joined == nil {
		return nil
	}
	for _, record := range records {
		for _, own := range config.Joined.Addresses {
			if slices.Contains(record.Addresses, own) {
				records = records.Without(record.Object)
			}
		}
	}
	return records
}

// user returns the name of the pod with this UID if the claim is reserved for it. former is true if the claim is now
// reserved for another pod on this node. The device must then be released and reassigned, although kubelet does not
// request that. If the former pod is gone, its UID serves as the name. A pod that does not use the claim is rejected,
// because work on a claim blocks its pod.
func (c *podClaim) user(uid kubetypes.UID) (name string, former bool, err error) {
	uses := false
	name = string(uid)
	err = fmt.Errorf("the record is for a pod with uid %.64q, which does not use the claim on this node", uid)
	for _, use := range c.pods {
		if use.generated {
			if ownerErr := resourceclaim.IsForPod(use.pod, c.object, false); ownerErr != nil {
				if use.pod.UID == uid {
					return "", false, ownerErr
				}
				continue
			}
		}
		reserved := resourceclaim.IsReservedForPod(use.pod, c.object, false)
		switch {
		case use.pod.UID == uid && reserved:
			return use.pod.Name, false, nil
		case use.pod.UID == uid:
			uses = true
			name = use.pod.Name
			err = fmt.Errorf("the claim is not reserved for pod %s/%s (uid %s)", use.pod.Namespace, use.pod.Name, uid)
		case reserved:
			former = true
		}
	}
	if former && (uses || !c.live[uid]) {
		return name, true, nil
	}
	return "", false, err
}

// podClaim returns the name by which the pod refers to the device's claim, as [admission.Checker] determines it.
func (c *podClaim) podClaim(row *tables.DRAAllocation) string {
	if row.Config.Driver == "" && !row.Config.RDMA {
		return ""
	}
	for _, use := range c.pods {
		status := use.pod.Status.ExtendedResourceClaimStatus
		if status == nil || status.ResourceClaimName != c.name {
			continue
		}
		for _, m := range status.RequestMappings {
			if m.RequestName == resourceclaim.BaseRequestRef(row.Request) {
				return m.ResourceName
			}
		}
	}
	return c.object.Annotations[resourceapi.PodResourceClaimAnnotation]
}

func podNames(c *podClaim) []string {
	var names []string
	for _, use := range c.pods {
		names = append(names, use.pod.Namespace+"/"+use.pod.Name)
	}
	return names
}
