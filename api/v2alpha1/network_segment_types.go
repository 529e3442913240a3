// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

// DuplicateAddressDetection specifies what the agent does when another host on the L2 segment has a pod's address.
//
// +kubebuilder:validation:Enum=Report;Prevent;Off
type DuplicateAddressDetection string

// Modes of duplicate address detection.
const (
	// DetectionReport probes while the pod starts, and only reports a conflict.
	DetectionReport DuplicateAddressDetection = "Report"
	// DetectionPrevent probes before containers start, and replaces an address that another host has.
	DetectionPrevent DuplicateAddressDetection = "Prevent"
	// DetectionOff sends no probes.
	DetectionOff DuplicateAddressDetection = "Off"
)

// NetworkDHCP configures the DHCP client.
type NetworkDHCP struct {
	// useRoutes adds the routes that the server sends.
	//
	// +optional
	UseRoutes bool `json:"useRoutes,omitempty"`

	// sendHostname sends the pod's host name to the server (option 12), so that the site's DNS can resolve it. The host
	// name is the pod's spec.hostname, or else its name.
	//
	// +optional
	SendHostname bool `json:"sendHostname,omitempty"`
}
