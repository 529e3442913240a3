// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimstatus

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	kubetypes "k8s.io/apimachinery/pkg/types"
	metaapply "k8s.io/client-go/applyconfigurations/meta/v1"
	resourceapply "k8s.io/client-go/applyconfigurations/resource/v1"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

const (
	// conditionReady is true while the device's link is in the pod. For a device without a link, it is true once the
	// device is set up.
	conditionReady   = "Ready"
	conditionHealthy = claimdevices.ConditionHealthy
	// reasonAdvertised is the only reason of the condition LearnedAddresses.
	reasonAdvertised = "RouterAdvertisement"
	// reasonLeased is the only reason of the condition DNSServers.
	reasonLeased = "DHCPLease"
	// maxMessageLen keeps a condition's message readable; the API allows 32 KiB.
	maxMessageLen = 1024
)

// deviceStatus is the content of one entry in a claim's status.devices, without the conditions' transition times.
type deviceStatus struct {
	Pool   string // the pool's published name
	Device string
	Share  kubetypes.UID // empty if the device is not shared
	// Data is the record as JSON with sorted keys, which is how the API server returns it.
	Data     string
	Ready    metav1.ConditionStatus
	Reason   string
	Message  string
	Health   deviceHealth
	Policy   deviceHealth
	Spoofing deviceHealth
	Drops    deviceHealth
	// Conflicts is the message of the condition UniqueAddresses, or empty if the entry has no such condition.
	Conflicts string
	// Learned is the message of the condition LearnedAddresses, or empty if the entry has no such condition.
	Learned string
	// DNSServers is the same for the condition DNSServers.
	DNSServers string
	IfName     string
	MAC        string
	IPs        []string
}

// deviceHealth is the content of a condition such as Healthy. Without a Status, the entry has none.
type deviceHealth struct {
	Status  metav1.ConditionStatus
	Reason  string
	Message string
}

func healthOf(h *tables.DeviceHealth) deviceHealth {
	if h == nil {
		return deviceHealth{metav1.ConditionTrue, conditionHealthy, ""}
	}
	if h.Redundant {
		return stillHealthy(claimdevices.ReasonBondDegraded, h.Message())
	}
	return deviceHealth{metav1.ConditionFalse, h.Causes()[0], problem.Truncate(h.Message(), maxMessageLen)}
}

// stillHealthy reports something that leaves the traffic working.
func stillHealthy(reason, message string) deviceHealth {
	return deviceHealth{metav1.ConditionTrue, reason, problem.Truncate(message, maxMessageLen)}
}

// withNote puts a note, which may be empty, before the message. The end of a message is its fix.
func (h deviceHealth) withNote(note string) deviceHealth {
	if note != "" {
		h.Message = problem.Truncate(note+"; "+h.Message, maxMessageLen)
	}
	return h
}

// withLease says what a healthy device lacks of its lease, because the event expires long before many leases. The device
// stays healthy, since its pod may not need that part.
func (h deviceHealth) withLease(lease *types.Lease) deviceHealth {
	if lease == nil || lease.NotApplied == "" || h.Reason != conditionHealthy {
		return h
	}
	return stillHealthy(claimdevices.ReasonLeaseNotApplied, lease.NotApplied)
}

// withOverlap adds that the pod cannot reach a range of the cluster. The device stays healthy, because a new node can
// cause that at any time, and a Service would then lose all of its endpoints.
func (h deviceHealth) withOverlap(message string) deviceHealth {
	if message == "" || h.Reason != conditionHealthy && h.Reason != claimdevices.ReasonLeaseNotApplied {
		return h
	}
	return deviceHealth{metav1.ConditionTrue, claimdevices.ReasonClusterOverlap, message}
}

// withRemarks gives a device that has nothing else to report the first of its remarks.
func (h deviceHealth) withRemarks(remarks tables.Remarks) deviceHealth {
	if h.Reason != conditionHealthy {
		return h
	}
	for _, r := range claimdevices.Remarks() {
		if message := remarks[r.Reason]; message != "" {
			return stillHealthy(r.Reason, message)
		}
	}
	return h
}

// withLoss adds what the interface has lost in its pod. A condition of the device that stops all traffic comes first.
func (h deviceHealth) withLoss(a *types.Attachment) deviceHealth {
	mayWork := slices.Contains([]types.Cause{types.CauseSlowLink, types.CauseMTUChanged, types.CauseVLANMaybeFiltered},
		types.Cause(h.Reason))
	stopsAllTraffic := h.Status == metav1.ConditionFalse && !mayWork
	if a == nil || a.Loss.Reason == "" || stopsAllTraffic {
		return h
	}
	return deviceHealth{metav1.ConditionFalse, a.Loss.Reason, problem.Truncate(a.Loss.Message, maxMessageLen)}
}

func (s *deviceStatus) key() string { return s.Pool + "/" + types.ShareName(s.Device, s.Share) }

// statusesOf returns the sorted status entries for the prepared devices.
func statusesOf(rows []*tables.DRAAllocation, nodeName, bootID, journal string) ([]deviceStatus, error) {
	statuses := make([]deviceStatus, 0, len(rows))
	for _, row := range rows {
		s, err := statusOf(row, nodeName, bootID, journal)
		if err != nil {
			return nil, fmt.Errorf("device %s: %w", row.DeviceName, err)
		}
		if i := podinterface.Containing(row, rows); i.Stored() == row {
			s.describeInterface(i)
		}
		statuses = append(statuses, s)
	}
	sortStatuses(statuses)
	return statuses, nil
}

func sortStatuses(statuses []deviceStatus) {
	slices.SortFunc(statuses, func(a, b deviceStatus) int { return cmp.Compare(a.key(), b.key()) })
}

func statusOf(row *tables.DRAAllocation, nodeName, bootID, journal string) (deviceStatus, error) {
	device, err := row.PreparedDevice.MarshalJSON()
	if err != nil {
		return deviceStatus{}, fmt.Errorf("encode the device for its record: %w", err)
	}
	record, err := json.Marshal(types.Record{
		Version: types.RecordVersion,
		Manager: row.Manager,
		PodUID:  row.PodUID,
		BootID:  bootID,
		Journal: journal,
		Config:  publicConfig(row).WithLease(nil), // otherwise, every renewal would write the claim
		Device:  device,

		ServiceAddresses: row.ServiceAddresses,
	})
	if err != nil {
		return deviceStatus{}, fmt.Errorf("encode the record: %w", err)
	}
	if len(record) > resourceapi.AllocatedDeviceStatusDataMaxLength {
		return deviceStatus{}, fmt.Errorf("the record has %d bytes, a claim's status holds at most %d for a device",
			len(record), resourceapi.AllocatedDeviceStatusDataMaxLength)
	}
	s := deviceStatus{
		Pool:   pools.Name(nodeName, row.Pool),
		Device: row.Published(),
		Share:  row.ShareID,
		Data:   sortedKeys(record),
		Ready:  metav1.ConditionFalse,
		Reason: row.Summary(),
	}
	switch a := row.Attachment; {
	case a != nil && a.Moved:
		s.Ready = metav1.ConditionTrue
		s.Message = "the pod has moved the interface into a network namespace of its own"
	case a != nil && a.IfName != "":
		s.Ready = metav1.ConditionTrue
		s.Message = fmt.Sprintf("interface %s is in the pod", a.IfName)
		s.Learned = strings.Join(a.Learned, " ")
		if a.Again {
			s.Message += " again, after it was gone from there: addresses and routes that it had are lost"
		}
		if n := row.Config.Joined; n != nil && n.Lacks != "" {
			s.Message += fmt.Sprintf(", without an %s address: network %s has no subnet of that family for this node", n.Lacks, row.Config.Network)
		}
		if lease := row.Config.Lease(); lease != nil {
			s.Message += fmt.Sprintf("; DHCP server %s has leased %s to it", lease.Server, lease.Address)
			s.DNSServers = strings.Trim(fmt.Sprint(lease.DNSServers), "[]")
		}
	case row.PreparedDevice.Link().IsZero():
		s.Ready = metav1.ConditionTrue
		s.Message = "set up; the device has no network interface that could be moved into the pod"
	case row.Config.AllocateOnly:
		s.Message = "allocated, and waiting for a CNI plugin to bring it into the pod"
	case row.Progress.AttachingTo != "":
		s.Message = problem.Attaching.Mark("set up, and being attached to the pod's sandbox")
	default:
		s.Message = "set up, and waiting for the pod's sandbox"
	}
	s.Message += unprobed(row)
	s.Policy = policyOf(row)
	if row.Attachment != nil && row.Spoofing.Reason != "" {
		s.Spoofing = deviceHealth{metav1.ConditionTrue, row.Spoofing.Reason, problem.Truncate(row.Spoofing.Message, maxMessageLen)}
	}
	s.Conflicts = problem.Truncate(row.Probe.Conflicts, maxMessageLen)
	if row.Error != "" {
		s.Ready = metav1.ConditionFalse
		s.Message = row.Error
	}
	s.Message = problem.Truncate(s.Message, maxMessageLen)
	s.setNetworkData(row.NetworkData())
	return s, nil
}

// sortedKeys normalizes JSON for comparison: it sorts the keys and removes whitespace. Invalid JSON is returned
// unchanged.
func sortedKeys(raw []byte) string {
	var v any
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.UseNumber()
	if err := dec.Decode(&v); err != nil {
		return string(raw)
	}
	sorted, err := json.Marshal(v)
	if err != nil {
		return string(raw)
	}
	return string(sorted)
}

// statusesIn returns the owner's entries in a claim's status, and the transition times of their conditions.
func statusesIn(entries []resourceapi.AllocatedDeviceStatus, owner Owner) ([]deviceStatus, transitions) {
	var statuses []deviceStatus
	since := transitions{}
	for _, entry := range entries {
		if !owner.owns(entry) {
			continue
		}
		s := deviceStatus{Pool: entry.Pool, Device: entry.Device, Share: kubetypes.UID(ptr.Deref(entry.ShareID, ""))}
		if entry.Data != nil {
			s.Data = string(entry.Data.Raw)
		}
		for _, c := range entry.Conditions {
			switch c.Type {
			case conditionReady:
				s.Ready = c.Status
				s.Reason = c.Reason
				s.Message = c.Message
			case conditionHealthy:
				s.Health = deviceHealth{c.Status, c.Reason, c.Message}
			case netpolicy.ConditionPolicyEnforced:
				s.Policy = deviceHealth{c.Status, c.Reason, c.Message}
			case claimdevices.ConditionSpoofingPossible:
				s.Spoofing = deviceHealth{c.Status, c.Reason, c.Message}
			case claimdevices.ConditionFramesDropped:
				s.Drops = deviceHealth{c.Status, c.Reason, c.Message}
			case conditionUniqueAddresses:
				s.Conflicts = c.Message
			case claimdevices.ConditionLearnedAddresses:
				s.Learned = c.Message
			case claimdevices.ConditionDNSServers:
				s.DNSServers = c.Message
			default:
				continue
			}
			since[s.key()+"/"+c.Type] = transition{c.Status, c.LastTransitionTime}
		}
		s.setNetworkData(entry.NetworkData)
		statuses = append(statuses, s)
	}
	sortStatuses(statuses)
	return statuses, since
}

// transition is the last change of a device's condition.
type transition struct {
	status metav1.ConditionStatus
	at     metav1.Time
}

// transitions is keyed by the device's key and the condition's type.
type transitions map[string]transition

// namedCondition is a condition without its transition time.
type namedCondition struct {
	kind string
	deviceHealth
}

// conditions returns a device's conditions.
func (s *deviceStatus) conditions() []namedCondition {
	all := []namedCondition{{conditionReady, deviceHealth{s.Ready, s.Reason, s.Message}}}
	add := func(isPresent bool, kind string, content deviceHealth) {
		if isPresent {
			all = append(all, namedCondition{kind, content})
		}
	}
	add(s.Health.Status != "", conditionHealthy, s.Health)
	add(s.Conflicts != "", conditionUniqueAddresses,
		deviceHealth{metav1.ConditionFalse, reasonDuplicateAddress, s.Conflicts})
	add(s.Policy.Status != "", netpolicy.ConditionPolicyEnforced, s.Policy)
	add(s.Spoofing.Status != "", claimdevices.ConditionSpoofingPossible, s.Spoofing)
	add(s.Drops.Status != "", claimdevices.ConditionFramesDropped, s.Drops)
	add(s.Learned != "", claimdevices.ConditionLearnedAddresses,
		deviceHealth{metav1.ConditionTrue, reasonAdvertised, s.Learned})
	add(s.DNSServers != "", claimdevices.ConditionDNSServers, deviceHealth{metav1.ConditionTrue, reasonLeased, s.DNSServers})
	return all
}

// transitionsOf returns the transition time of each condition. A condition whose status is unchanged keeps its time.
func transitionsOf(statuses []deviceStatus, before transitions, now time.Time) transitions {
	after := make(transitions, 2*len(statuses))
	for _, s := range statuses {
		for _, c := range s.conditions() {
			t, known := before[s.key()+"/"+c.kind]
			if !known || t.status != c.Status {
				t = transition{c.Status, metav1.NewTime(now.Truncate(time.Second))}
			}
			after[s.key()+"/"+c.kind] = t
		}
	}
	return after
}

// applyConfigOf builds the server-side apply configuration for the statuses. It includes the claim's UID, so that a new
// claim with the same name is never written.
func applyConfigOf(claim tables.ClaimRef, driver string, statuses []deviceStatus, since transitions) *resourceapply.ResourceClaimApplyConfiguration {
	status := resourceapply.ResourceClaimStatus()
	for _, s := range statuses {
		entry := resourceapply.AllocatedDeviceStatus().
			WithDriver(driver).
			WithPool(s.Pool).
			WithDevice(s.Device).
			WithData(runtime.RawExtension{Raw: []byte(s.Data)})
		if s.Share != "" {
			entry.WithShareID(string(s.Share))
		}
		for _, c := range s.conditions() {
			entry.WithConditions(metaapply.Condition().
				WithType(c.kind).
				WithStatus(c.Status).
				WithReason(c.Reason).
				WithMessage(c.Message).
				WithLastTransitionTime(since[s.key()+"/"+c.kind].at))
		}
		if s.IfName != "" || s.MAC != "" || len(s.IPs) > 0 {
			network := resourceapply.NetworkDeviceData()
			if s.IfName != "" {
				network.WithInterfaceName(s.IfName)
			}
			if s.MAC != "" {
				network.WithHardwareAddress(s.MAC)
			}
			entry.WithNetworkData(network.WithIPs(s.IPs...))
		}
		status.WithDevices(entry)
	}
	return resourceapply.ResourceClaim(claim.Name, claim.Namespace).WithUID(claim.UID).WithStatus(status)
}
