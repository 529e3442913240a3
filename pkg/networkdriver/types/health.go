// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package types

import "context"

// Cause is a kind of health condition. It is the reason in the claim's condition and in events, and the value of a
// metric label.
type Cause string

// The causes, from the most severe to the least severe.
const (
	// CauseQuarantined means that the device has a journal entry that the agent can neither use nor undo.
	CauseQuarantined Cause = "Quarantined"
	// CauseLinkMissing means that the interface of the device or of its PF is missing.
	CauseLinkMissing Cause = "LinkMissing"
	// CauseDriverGone means that the device has lost its kernel driver.
	CauseDriverGone Cause = "DriverGone"
	// CausePFDown means that an administrator has set down a VF's PF, or a subinterface's parent or VLAN interface.
	CausePFDown Cause = "PFDown"
	// CauseNoCarrier means that the device has no link: its PF has no carrier, or the PF keeps the VF's link down.
	CauseNoCarrier Cause = "NoCarrier"
	// CauseDuplicateMAC means that the VF has the same MAC address as its PF or another VF of that PF.
	CauseDuplicateMAC Cause = "DuplicateMAC"
	// CauseFailing means that attaching or releasing the device keeps failing.
	CauseFailing Cause = "Failing"
	// CauseLeaseLost means that the device's DHCP lease has ended and no server has granted a new one.
	CauseLeaseLost Cause = "LeaseLost"
	// CauseVLANFiltered means that Cilium's program on a parent or on a bridge's uplink drops the device's VLAN, or
	// that no uplink of a bridge carries the VLAN.
	CauseVLANFiltered Cause = "VLANFiltered"
	// CauseBridgeFiltered means that the node's firewall or a setting of the uplinks drops the frames of a bridge port.
	CauseBridgeFiltered Cause = "BridgeFiltered"
	// CauseWrongMode means that another interface has changed the mode that all ipvlan interfaces of a parent share.
	CauseWrongMode Cause = "WrongMode"
	// CauseWrongParent means that a subinterface of the parent default is not on the NIC of the node's default route.
	CauseWrongParent Cause = "WrongParent"
	// CauseMTUTooSmall means that a subinterface's parent or VLAN interface has a smaller MTU than its claim.
	CauseMTUTooSmall Cause = "MTUTooSmall"
	// CauseRDMAFilesChanged means that a running container has the number of an RDMA device file that no longer belongs
	// to its device. Both that device and the one that has the number now get this condition.
	CauseRDMAFilesChanged Cause = "RDMAFilesChanged"
	// CauseSlowLink means that the PF's link is slower than its highest speed since the agent started.
	CauseSlowLink Cause = "SlowLink"
	// CauseMTUChanged means that the interface of a bridge port has got the MTU of its pod's eth0 in place of its own.
	CauseMTUChanged Cause = "MTUChanged"
	// CauseVLANMaybeFiltered is [CauseVLANFiltered] as a guess: the agent cannot read Cilium's settings, or cannot
	// tell whether Cilium has found the VLAN's interface.
	CauseVLANMaybeFiltered Cause = "VLANMaybeFiltered"
)

// Causes returns all causes, the most severe first.
func Causes() []Cause {
	return []Cause{
		CauseQuarantined, CauseLinkMissing, CauseDriverGone, CausePFDown, CauseNoCarrier, CauseDuplicateMAC,
		CauseFailing, CauseLeaseLost, CauseVLANFiltered, CauseBridgeFiltered, CauseWrongMode, CauseWrongParent,
		CauseMTUTooSmall, CauseRDMAFilesChanged, CauseSlowLink, CauseMTUChanged, CauseVLANMaybeFiltered,
	}
}

// The subjects of a health condition. The subject is the value of the device's taint.
const (
	OfPF = "pf"
	OfVF = "vf"
	// OfAttach and OfFree name the operation that fails.
	OfAttach = "attach"
	OfFree   = "free"
)

// Fault is a health condition: something that stops a device from working, or from working fully.
type Fault struct {
	Cause Cause
	// Of is the subject of the condition: [OfPF], [OfVF], [OfAttach] or [OfFree].
	Of string
	// Message tells the user what is wrong and what to do. It does not change while the condition lasts.
	Message string
}

// Examiner is the part of a device manager that reports the health of its devices.
type Examiner interface {
	// Examine returns the current health conditions of each device, or the error that occurred while checking it. It
	// queries a shared resource, such as a PF, only once. Unless fresh is true, it may reuse earlier answers that are
	// expensive to get.
	Examine(ctx context.Context, devices []Prepared, fresh bool) ([][]Fault, []error)
	// WatchLinks calls notify once it is subscribed to link events, and for each event that may change the result of
	// Examine. It returns when the context ends or events were lost.
	WatchLinks(ctx context.Context, notify func()) error
}
