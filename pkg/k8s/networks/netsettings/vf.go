// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netsettings

import (
	"fmt"
	"math"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

// VFRights are the settings that a PF applies to a VF: its permissions and limits. An unset field is left unchanged.
type VFRights struct {
	Trust      *bool  `json:"trust,omitempty"`
	SpoofCheck *bool  `json:"spoofCheck,omitempty"`
	LinkState  string `json:"linkState,omitempty"` // one of v2alpha1.LinkState...
	// MinTxRate and MaxTxRate are in Mbit/s, 0 for none.
	MinTxRate *int `json:"minTxRate,omitempty"`
	MaxTxRate *int `json:"maxTxRate,omitempty"`
}

// IsZero reports whether no field is set.
func (r VFRights) IsZero() bool { return r == VFRights{} }

// Of returns r with only the fields that are set in wanted. For example, if r holds a VF's current settings and a claim
// sets only Trust, the result is the Trust to restore later. The two rates count as one, because they are set together.
func (r VFRights) Of(wanted VFRights) VFRights {
	if wanted.Trust == nil {
		r.Trust = nil
	}
	if wanted.SpoofCheck == nil {
		r.SpoofCheck = nil
	}
	if wanted.LinkState == "" {
		r.LinkState = ""
	}
	if wanted.MinTxRate == nil && wanted.MaxTxRate == nil {
		r.MinTxRate = nil
		r.MaxTxRate = nil
	}
	return r
}

// Check refuses values that no PF accepts. The error starts with the field's name.
func (r VFRights) Check() error {
	switch r.LinkState {
	case "", v2alpha1.LinkStateAuto, v2alpha1.LinkStateEnable, v2alpha1.LinkStateDisable:
	default:
		return fmt.Errorf("linkState: %.64q is not a VF link state", r.LinkState)
	}
	for _, rate := range []struct {
		field string
		mbits *int
	}{{"minTxRate", r.MinTxRate}, {"maxTxRate", r.MaxTxRate}} {
		if rate.mbits != nil && (*rate.mbits < 0 || *rate.mbits > math.MaxInt32) {
			return fmt.Errorf("%s: %d is not in 0..%d", rate.field, *rate.mbits, math.MaxInt32)
		}
	}
	return nil
}
