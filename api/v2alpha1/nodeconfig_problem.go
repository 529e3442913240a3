// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

// MaxProblems limits the length of status.problems.
const MaxProblems = 64

// Problem is something that an agent reports about its node. Programs decide by all fields except the message.
type Problem struct {
	// reason identifies the kind of problem, such as ConfigNotMet.
	//
	// +required
	// +kubebuilder:validation:MaxLength=63
	Reason string `json:"reason"`

	// impact is NotReady or Degraded, like the conditions. It is Waiting for a change that is under way, and Notice for
	// anything else.
	//
	// +required
	Impact ProblemImpact `json:"impact"`

	// message gives the cause, and the fix if it is known.
	//
	// +required
	// +kubebuilder:validation:MaxLength=1024
	Message string `json:"message"`

	// field is the path of the setting under deviceManagerConfigs, such as macvlan.parents[0].ifName.
	//
	// +optional
	Field string `json:"field,omitempty"`

	// manager is the device manager that the problem concerns.
	//
	// +optional
	Manager string `json:"manager,omitempty"`

	// interface is the PF or parent that the problem concerns, as the config names it.
	//
	// +optional
	Interface string `json:"interface,omitempty"`

	// pools are the pools that the problem concerns.
	//
	// +optional
	// +listType=atomic
	Pools []string `json:"pools,omitempty"`

	// vlans are the VLANs on the interface that the problem concerns.
	//
	// +optional
	// +listType=atomic
	VLANs []VLANRange `json:"vlans,omitempty"`
}

// VLANRange is a range of VLAN IDs.
type VLANRange struct {
	// from is the first ID. 0 stands for untagged frames.
	//
	// +required
	From int32 `json:"from"`

	// to is the last ID.
	//
	// +required
	To int32 `json:"to"`
}

// ProblemImpact is what a problem means for its node.
type ProblemImpact string

// The impacts of a problem, the most severe first.
const (
	// ImpactNotReady makes the condition Ready False.
	ImpactNotReady ProblemImpact = "NotReady"
	// ImpactDegraded makes the condition Degraded True.
	ImpactDegraded ProblemImpact = "Degraded"
	// ImpactWaiting is a change that the agent has not finished. It gives Degraded the reason InProgress.
	ImpactWaiting ProblemImpact = "Waiting"
	// ImpactNotice changes no condition of the node config.
	ImpactNotice ProblemImpact = "Notice"
)
