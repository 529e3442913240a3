// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import "fmt"

// AnnotationBandwidthLimits is the annotation of a NodeConfig in which the operator lists the limits of the node's
// networks.
const AnnotationBandwidthLimits = "networkdriver.cilium.io/bandwidth-limits"

// LiveSettings returns the settings that running pods follow, by the annotation of the NodeConfig in which the operator
// announces each. The result always has all keys. A value has no spaces, and is empty if the network lacks the setting.
func (s *CiliumNetworkDriverNetworkSpec) LiveSettings() map[string]string {
	return map[string]string{
		AnnotationBandwidthLimits: FormatRates(s.Bandwidth.Rates()),
	}
}

const ratesFormat = "%d/%d"

// FormatRates returns a bandwidth limit as [AnnotationBandwidthLimits] lists it, or "" if there is none.
func FormatRates(egress, ingress uint64) string {
	if egress == 0 && ingress == 0 {
		return ""
	}
	return fmt.Sprintf(ratesFormat, egress, ingress)
}

// ParseRates is the reverse of [FormatRates]. A text that it cannot read stands for no limit.
func ParseRates(text string) (egress, ingress uint64) {
	if _, err := fmt.Sscanf(text, ratesFormat, &egress, &ingress); err != nil {
		return 0, 0
	}
	return egress, ingress
}
