// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package checkreport defines the requests and reports of "cilium-dbg networkdriver check", which the agent, cilium-dbg
// and kubectl ndev share. It must build on every operating system.
package checkreport

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimparams"
)

// Agent runs the checks.
type Agent interface {
	// CheckNode changes nothing.
	CheckNode() Report
	// CheckDevice returns an error if it could not test the device.
	CheckDevice(context.Context, DeviceRequest) (DeviceReport, error)
}

// Report describes a node. Its texts are for people.
type Report struct {
	// Version is the agent's.
	Version  string    `json:"version,omitempty"`
	Kernel   string    `json:"kernel"`
	IOMMU    string    `json:"iommu"`
	NRI      string    `json:"nri"`
	CDI      string    `json:"cdi"`
	RDMAMode string    `json:"rdmaMode"`
	PFs      []PF      `json:"pfs"`
	Findings []Finding `json:"findings"`
}

// PF is a PCI network function that is not a VF. An empty field is unknown or does not apply.
type PF struct {
	Address string `json:"address"`
	// ID is the PCI vendor and device, as in 8086:10c9.
	ID        string `json:"id,omitempty"`
	Interface string `json:"interface,omitempty"`
	Driver    string `json:"driver,omitempty"`
	Firmware  string `json:"firmware,omitempty"`
	// Mode is legacy, switchdev or infiniband.
	Mode string `json:"mode,omitempty"`
	// Link is up, down or no-carrier.
	Link string `json:"link,omitempty"`
	VFs  int    `json:"vfs"`
	// MaxVFs is 0 without SR-IOV.
	MaxVFs int `json:"maxVFs"`
}

// Severity is the weight of a [Finding].
type Severity string

const (
	// Error means that the node does not work as it is configured.
	Error Severity = "Error"
	// Warning means that some features or devices are unavailable.
	Warning Severity = "Warning"
)

// Finding is one problem of a node.
type Finding struct {
	Severity Severity `json:"severity"`
	// Subject is the component, the device or the reason of a NodeConfig condition.
	Subject string `json:"subject"`
	// Message states the cause and the fix.
	Message string `json:"message"`
}

// Add adds a finding.
func (r *Report) Add(severity Severity, subject, message string) {
	r.Findings = append(r.Findings, Finding{severity, subject, message})
}

// Failed reports whether any finding is an [Error].
func (r Report) Failed() bool {
	return slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Severity == Error })
}

// DeviceRequest asks for the conformance suite on one device.
type DeviceRequest struct {
	// Device is the name in ResourceSlices.
	Device string `json:"device"`
	// VLAN is an unused VLAN for the features that need one.
	VLAN int `json:"vlan"`
}

// DeviceTimeout limits how long a check keeps devices out of service. A card that resets and trains its links for each
// feature needs most of it.
const DeviceTimeout = 30 * time.Minute

// DefaultVLAN is the least likely to be in use.
const DefaultVLAN = claimparams.MaxVLAN

// CheckVLAN returns an error unless the VLAN can be that of a [DeviceRequest].
func CheckVLAN(vlan int) error {
	if vlan < 1 || vlan > claimparams.MaxVLAN {
		return fmt.Errorf("vlan: %d is not in 1..%d", vlan, claimparams.MaxVLAN)
	}
	return nil
}

// DeviceReport is the result of the conformance suite.
type DeviceReport struct {
	Device string `json:"device"`
	Driver string `json:"driver"`
	// Peer is the VF that received the test frames. It is empty if there was none.
	Peer    string   `json:"peer,omitempty"`
	Results []Result `json:"results"`
}

// Restored reports whether the device and its peer are as they were before the check.
func (r DeviceReport) Restored() bool {
	return !slices.ContainsFunc(r.Results, func(result Result) bool { return !result.Restored })
}

// Failed reports whether any feature has [Failed].
func (r DeviceReport) Failed() bool {
	failed := func(result Result) bool { return result.Outcome == Failed }
	return slices.ContainsFunc(r.Results, failed)
}
