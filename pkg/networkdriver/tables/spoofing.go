// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package tables

// SpoofingState is what the agent has done to keep a pod from forging the sources of an interface's frames. It is zero
// until this run of the agent has looked.
type SpoofingState struct {
	// Digest identifies everything that the rules depend on.
	Digest uint64 `json:"-"`
	// Exempt is true if the interface has no rules, because its pod may forge.
	Exempt bool `json:",omitempty"`
	// Reason and Message are those of the claim's condition SpoofingPossible. They are empty if nothing is open.
	Reason  string `json:",omitempty"`
	Message string `json:",omitempty"`
	// OnlyReceives is true if the pod can get the frames of others, but cannot forge any.
	OnlyReceives bool `json:",omitempty"`
	// NeedsFix is true if no administrator has chosen what is open. The node's status then has the message too, so such
	// a message names no tenant.
	NeedsFix bool `json:",omitempty"`
}
