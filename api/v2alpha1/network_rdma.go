// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package v2alpha1

import (
	"math"

	"k8s.io/apimachinery/pkg/util/validation/field"
)

// NetworkRDMA holds the settings of devices whose claims request RDMA.
type NetworkRDMA struct {
	// trafficClass is the RoCE traffic class: four times the DSCP, plus the ECN bits. Programs can choose another.
	//
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=255
	TrafficClass *int32 `json:"trafficClass,omitempty"`
}

func (s *CiliumNetworkDriverNetworkSpec) validateRDMA(path *field.Path) (errs field.ErrorList) {
	if s.RDMA != nil && s.RDMA.TrafficClass != nil {
		errs = validateRange(path.Child("rdma", "trafficClass"), *s.RDMA.TrafficClass, 0, math.MaxUint8)
	}
	key := path.Child("partitionKey")
	if s.PartitionKey == 0x8000 {
		errs = append(errs,
			field.Invalid(key, s.PartitionKey, "0x8000 is only the membership bit: add the partition's number"))
	}
	return append(errs, validateRange(key, s.PartitionKey, 0, math.MaxUint16)...)
}
