// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

// NetworkTuning holds the settings that only a VF or a physical NIC can have. An unset field keeps the device's value.
type NetworkTuning struct {
	// rings is like ethtool -G. It needs a VF or a physical NIC, like the next four.
	//
	// +optional
	Rings NetworkRings `json:"rings,omitzero"`

	// channels is like ethtool -L.
	//
	// +optional
	Channels NetworkChannels `json:"channels,omitzero"`

	// coalescing is like ethtool -C.
	//
	// +optional
	Coalescing NetworkCoalescing `json:"coalescing,omitzero"`

	// napiDeferHardIRQs sets napi_defer_hard_irqs, the number of empty polls before interrupts resume.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	NAPIDeferHardIRQs *int32 `json:"napiDeferHardIRQs,omitempty"`

	// groFlushTimeout sets gro_flush_timeout, the nanoseconds between those polls.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	GROFlushTimeout *int32 `json:"groFlushTimeout,omitempty"`
}

// NetworkRings holds the number of descriptors in each queue.
type NetworkRings struct {
	// rx is the size of a receive ring.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	Rx *int32 `json:"rx,omitempty"`

	// tx is the size of a transmit ring.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	Tx *int32 `json:"tx,omitempty"`
}

// NetworkChannels holds the numbers of queues.
type NetworkChannels struct {
	// rx counts channels that only receive.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Rx *int32 `json:"rx,omitempty"`

	// tx counts channels that only transmit.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Tx *int32 `json:"tx,omitempty"`

	// combined counts channels that do both.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	Combined *int32 `json:"combined,omitempty"`
}

// NetworkCoalescing holds how long a device delays an interrupt.
//
// +kubebuilder:validation:XValidation:rule="!self.?adaptiveRx.orValue(false) || !has(self.rxUsecs) && !has(self.rxFrames)",message="the card then chooses the delay: remove the usecs and frames of this direction",fieldPath=".adaptiveRx"
// +kubebuilder:validation:XValidation:rule="!self.?adaptiveTx.orValue(false) || !has(self.txUsecs) && !has(self.txFrames)",message="the card then chooses the delay: remove the usecs and frames of this direction",fieldPath=".adaptiveTx"
type NetworkCoalescing struct {
	// adaptiveRx lets the card choose the delay. It is off if rxUsecs or rxFrames is set.
	//
	// +optional
	AdaptiveRx *bool `json:"adaptiveRx,omitempty"`

	// rxUsecs is the delay in microseconds.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	RxUsecs *int32 `json:"rxUsecs,omitempty"`

	// rxFrames is the delay in frames.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	RxFrames *int32 `json:"rxFrames,omitempty"`

	// adaptiveTx is like adaptiveRx, for sent frames.
	//
	// +optional
	AdaptiveTx *bool `json:"adaptiveTx,omitempty"`

	// txUsecs is like rxUsecs.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	TxUsecs *int32 `json:"txUsecs,omitempty"`

	// txFrames is like rxFrames.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	TxFrames *int32 `json:"txFrames,omitempty"`
}
