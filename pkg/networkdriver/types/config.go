// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package types

import (
	"errors"
	"net/netip"

	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
)

// These are the agent's names for a device's configuration and its record. Package claimconfig defines and documents
// them, because the operator and the kubectl plugin need them too.
type (
	Address           = claimconfig.Address
	Annotated         = claimconfig.Annotated
	Bond              = claimconfig.Bond
	BridgePort        = claimconfig.BridgePort
	CNIConfig         = claimconfig.CNIConfig
	DeviceConfig      = claimconfig.DeviceConfig
	DeviceManagerType = claimconfig.DeviceManagerType
	Guest             = claimconfig.Guest
	Numbered          = claimconfig.Numbered
	PFShare           = claimconfig.PFShare
	Record            = claimconfig.Record
	ServiceAddress    = claimconfig.ServiceAddress
	ServiceAddresses  = claimconfig.ServiceAddresses
	SourceRouting     = claimconfig.SourceRouting
	VLANRange         = claimconfig.VLANRange
)

// These constants come from package claimconfig too.
const (
	Bond8023AD             = claimconfig.Bond8023AD
	BondActiveBackup       = claimconfig.BondActiveBackup
	BondBalanceXOR         = claimconfig.BondBalanceXOR
	GuestWithoutPodNetwork = claimconfig.GuestWithoutPodNetwork
	GuestWithPodNetwork    = claimconfig.GuestWithPodNetwork
	MaxAddresses           = claimconfig.MaxAddresses
	MaxBondMembers         = claimconfig.MaxBondMembers
	MaxRoutes              = claimconfig.MaxRoutes
	MaxVLAN                = claimconfig.MaxVLAN
	NoGuest                = claimconfig.NoGuest
	PluginAMDHostDevice    = claimconfig.PluginAMDHostDevice
	RecordVersion          = claimconfig.RecordVersion
)

// ErrUnusableRenewal means that a server has renewed a lease with values that a new pod would refuse.
var ErrUnusableRenewal = errors.New("the renewal is unusable")

// ParseDeviceConfig calls [claimconfig.ParseDeviceConfig].
func ParseDeviceConfig(raw []byte) (DeviceConfig, error) { return claimconfig.ParseDeviceConfig(raw) }

// DecodeRecord calls [claimconfig.DecodeRecord].
func DecodeRecord(raw []byte) (Record, error) { return claimconfig.DecodeRecord(raw) }

// ParameterNames calls [claimconfig.ParameterNames].
func ParameterNames() []string { return claimconfig.ParameterNames() }

// ValidatePodIfName calls [claimconfig.ValidatePodIfName].
func ValidatePodIfName(name string) error { return claimconfig.ValidatePodIfName(name) }

// ValidateNetworkName calls [claimconfig.ValidateNetworkName].
func ValidateNetworkName(name string) error { return claimconfig.ValidateNetworkName(name) }

// CanonicalMAC calls [claimconfig.CanonicalMAC].
func CanonicalMAC(text string) (string, error) { return claimconfig.CanonicalMAC(text) }

// InterfaceIDOf calls [claimconfig.InterfaceIDOf].
func InterfaceIDOf(seed string) netip.Addr { return claimconfig.InterfaceIDOf(seed) }
