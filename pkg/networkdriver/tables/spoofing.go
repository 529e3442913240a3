// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package tables

// SpoofingState is what the agent has done to keep a pod from forging the sources of an interface's frames. It is zero
// until this run of the agent has looked.
type SpoofingState struct {
	// Digest identifies everything that the rules depend on.
	Digest uint64 `json:"-"`
	// AllowsXDP is true if a container can send past the rules.
	AllowsXDP bool `json:"-"`
	// Exempt is true if the pod or its network may forge.
	Exempt bool `json:",omitempty"`
	// Reason and Message are those of the claim's condition SpoofingPossible. They are empty if nothing is open. They
	// name no tenant, because the node's status has them too.
	Reason  string `json:",omitempty"`
	Message string `json:",omitempty"`
}
