// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Names of the kind of GUID blocks.
const (
	GUIDBlockKind     = "CiliumNetworkDriverGUIDBlock"
	GUIDBlockResource = "ciliumnetworkdriverguidblocks"
)

// GUIDsPerBlock is the size of a block. Each block starts at a multiple of it, so that blocks cannot overlap even if
// the ranges of nodes do.
const GUIDsPerBlock = 256

// GUIDRange is a range of InfiniBand GUIDs.
type GUIDRange struct {
	// from is the first GUID, such as 02:00:00:00:00:00:00:00.
	//
	// +required
	// +kubebuilder:validation:Pattern=`^(0x)?[0-9a-fA-F]{2}([:-]?[0-9a-fA-F]{2}){7}$`
	From string `json:"from"`

	// to is the last GUID.
	//
	// +required
	// +kubebuilder:validation:Pattern=`^(0x)?[0-9a-fA-F]{2}([:-]?[0-9a-fA-F]{2}){7}$`
	To string `json:"to"`
}

var guidFormat = regexp.MustCompile(`^(0x)?[0-9a-fA-F]{2}([:-]?[0-9a-fA-F]{2}){7}$`)

func parseGUID(text string) (uint64, error) {
	if !guidFormat.MatchString(text) {
		return 0, fmt.Errorf("%.64q is not a GUID such as 02:00:00:00:00:00:00:00", text)
	}
	return strconv.ParseUint(strings.NewReplacer("0x", "", ":", "", "-", "").Replace(text), 16, 64)
}

// Blocks returns the first GUID of the range's first whole block, and the number of whole blocks. It leaves out the
// blocks of the two invalid GUIDs, which have only zeros or only ones.
func (r GUIDRange) Blocks() (first, count uint64, _ error) {
	from, fromErr := parseGUID(r.From)
	to, toErr := parseGUID(r.To)
	if err := errors.Join(fromErr, toErr); err != nil {
		return 0, 0, err
	}
	start := (max(from, 1)-1)/GUIDsPerBlock + 1
	end := (min(to, math.MaxUint64-1) + 1) / GUIDsPerBlock
	if end <= start {
		return 0, 0, fmt.Errorf("%s to %s has no whole block of GUIDs whose last byte runs from 00 to ff; "+
			"widen the range", r.From, r.To)
	}
	return start * GUIDsPerBlock, end - start, nil
}

// +kubebuilder:object:root=true
// +kubebuilder:resource:categories={cilium},scope=Cluster,path=ciliumnetworkdriverguidblocks,singular=ciliumnetworkdriverguidblock,shortName=ndguid
// +kubebuilder:storageversion
// +kubebuilder:selectablefield:JSONPath=`.spec.node`
// +kubebuilder:printcolumn:name="Node",type=string,JSONPath=`.spec.node`,description="Node of the PF"
// +kubebuilder:printcolumn:name="PF",type=string,JSONPath=`.spec.pf`,description="PCI address of the PF"
// +kubebuilder:printcolumn:name="First VF",type=integer,JSONPath=`.spec.firstVF`,description="VF that has the first GUID"
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:validation:XValidation:rule="self.metadata.name.matches('^[0-9a-f]{14}00$')",message="the name must be a GUID of 16 hexadecimal digits that ends with 00",fieldPath=".metadata"

// CiliumNetworkDriverGUIDBlock reserves 256 InfiniBand GUIDs for the VFs of one PF. Its name is the first GUID, so the
// API server guarantees uniqueness. The node's agent creates it. VFs keep their GUIDs when their Node is deleted, so
// nothing deletes a block. Delete it yourself once the machine has left the fabric.
type CiliumNetworkDriverGUIDBlock struct {
	metav1.TypeMeta `json:",inline"`
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec identifies the owner of the block.
	//
	// +required
	Spec CiliumNetworkDriverGUIDBlockSpec `json:"spec"`
}

// +kubebuilder:object:root=true

// CiliumNetworkDriverGUIDBlockList is a list of GUID blocks.
type CiliumNetworkDriverGUIDBlockList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`

	Items []CiliumNetworkDriverGUIDBlock `json:"items"`
}

// CiliumNetworkDriverGUIDBlockSpec identifies the owner of a block.
//
// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="the owner of a block is immutable"
type CiliumNetworkDriverGUIDBlockSpec struct {
	// node is the node of the PF.
	//
	// +required
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	Node string `json:"node"`

	// pf is the PF's PCI address, such as 0000:03:00.0.
	//
	// +required
	// +kubebuilder:validation:MaxLength=20
	PF string `json:"pf"`

	// firstVF is the index of the VF that has the first GUID. The following VFs have the following GUIDs.
	//
	// +required
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:MultipleOf=256
	FirstVF int32 `json:"firstVF"`
}
