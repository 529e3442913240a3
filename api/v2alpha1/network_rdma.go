// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

// NetworkRDMA holds the settings of devices whose claims request RDMA.
type NetworkRDMA struct {
	// trafficClass is the RoCE traffic class: four times the DSCP, plus the ECN bits. Programs can choose another.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=255
	TrafficClass *int32 `json:"trafficClass,omitempty"`
}
