// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package v2alpha1

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"
)

// Limits from the CRD schema of networks.
const (
	maxVLAN          = 4094
	maxVLANPriority  = 7
	minMTU, maxMTU   = 68, 65535
	minMTUWithIPv6   = 1280
	maxSubnets       = 256
	maxRanges        = 16
	maxExcluded      = 64
	maxRoutes        = 32
	maxDerivedPrefix = 32
	maxNextHopOffset = math.MaxUint32
	minRetain        = time.Second
	maxRetain        = 8760 * time.Hour
)

// These messages match those of the CEL rules in the CRD schema of networks.
const (
	networkNameMessage = "the name of a network must have at most 63 characters and no dot"
	priorityMessage    = "vlanPriority requires a VLAN: set vlan or remove vlanPriority"
	protocolMessage    = "vlanProtocol requires a VLAN: set vlan or remove vlanProtocol"
	rateMessage        = "must not be more than maxTxRate"
	mtuMessage         = "must be at least 1280 in a network with IPv6"
	noReuseMessage     = "addressReuse requires subnets or slaac"
	noSubnetsMessage   = "policyRouting requires subnets or derive"
)

// Allowed values of a network's enum fields.
var (
	vlanProtocols = []string{VlanProtocol8021Q, VlanProtocol8021ad}
	linkStates    = []string{LinkStateAuto, LinkStateEnable, LinkStateDisable}
	reuseModes    = []string{AddressReuseNone, AddressReusePodName}
	addressOwners = []string{AddressOwnerPod, AddressOwnerVirtualMachine}
)

// Validate returns an error that names every invalid field of the network and its allowed values, or nil. It also
// checks what the CRD schema cannot, such as overlapping subnets and subnets without allocatable addresses.
func (n *CiliumNetworkDriverNetwork) Validate() error {
	var errs field.ErrorList
	if utf8.RuneCountInString(n.Name) > maxDomainLength || strings.Contains(n.Name, ".") {
		errs = append(errs, field.Invalid(field.NewPath("metadata", "name"), n.Name, networkNameMessage))
	}
	errs = append(errs, n.validateDeviceClass()...)
	return append(errs, n.Spec.validate(field.NewPath("spec"))...).ToAggregate()
}

func (s *CiliumNetworkDriverNetworkSpec) validate(path *field.Path) field.ErrorList {
	var errs field.ErrorList
	if s.NamespaceSelector == nil {
		errs = append(errs, field.Required(path.Child("namespaceSelector"), ""))
	} else {
		errs = s.NamespaceSelector.validate(path.Child("namespaceSelector"))
	}
	errs = append(errs, validateSet(path.Child("pools"), s.Pools, maxPools, domainFormat.validate)...)
	errs = append(errs, s.validateDevice(path)...)
	errs = append(errs, validateRange(path.Child("vlan"), s.Vlan, 0, maxVLAN)...)
	errs = append(errs, validateRange(path.Child("vlanPriority"), s.VlanPriority, 0, maxVLANPriority)...)
	if s.VlanPriority > 0 && s.Vlan == 0 {
		errs = append(errs, field.Invalid(path.Child("vlanPriority"), s.VlanPriority, priorityMessage))
	}
	switch s.VlanProtocol {
	case "", VlanProtocol8021Q:
	case VlanProtocol8021ad:
		if s.Vlan == 0 {
			errs = append(errs, field.Invalid(path.Child("vlanProtocol"), s.VlanProtocol, protocolMessage))
		}
	default:
		errs = append(errs, field.NotSupported(path.Child("vlanProtocol"), s.VlanProtocol, vlanProtocols))
	}
	if s.MTU != 0 {
		errs = append(errs, validateRange(path.Child("mtu"), s.MTU, minMTU, maxMTU)...)
	}
	errs = append(errs, s.Policy.validate(path.Child("policy"))...)
	if s.VF != nil {
		errs = append(errs, s.VF.validate(path.Child("vf"))...)
	}
	errs = append(errs, s.validateRDMA(path)...)
	if s.Interface != nil {
		errs = append(errs, s.Interface.validate(path.Child("interface"))...)
	}
	errs = append(errs, s.validateCombinations(path)...)
	errs = append(errs, s.validateLAN(path)...)
	return append(errs, s.validateAddressing(path)...)
}

func (v *NetworkVF) validate(path *field.Path) field.ErrorList {
	var errs field.ErrorList
	if v.LinkState != "" && !slices.Contains(linkStates, v.LinkState) {
		errs = append(errs, field.NotSupported(path.Child("linkState"), v.LinkState, linkStates))
	}
	minRate, maxRate := ptr.Deref(v.MinTxRate, 0), ptr.Deref(v.MaxTxRate, 0)
	errs = append(errs, validateRange(path.Child("minTxRate"), minRate, 0, math.MaxInt32)...)
	errs = append(errs, validateRange(path.Child("maxTxRate"), maxRate, 0, math.MaxInt32)...)
	if maxRate > 0 && minRate > maxRate {
		errs = append(errs, field.Invalid(path.Child("minTxRate"), minRate, rateMessage))
	}
	return errs
}

// validateAddressing validates the subnets, address reuse, routes and policy routing.
func (s *CiliumNetworkDriverNetworkSpec) validateAddressing(path *field.Path) field.ErrorList {
	errs := append(s.validateSubnets(path), s.validateRails(path)...)
	if s.AddressOwner != "" && !slices.Contains(addressOwners, s.AddressOwner) {
		errs = append(errs, field.NotSupported(path.Child("addressOwner"), s.AddressOwner, addressOwners))
	}
	if r := s.AddressReuse; r != nil {
		reuse := path.Child("addressReuse")
		if !slices.Contains(reuseModes, r.Mode) {
			errs = append(errs, field.NotSupported(reuse.Child("mode"), r.Mode, reuseModes))
		} else if r.Mode != AddressReuseNone && len(s.Subnets) == 0 && s.SLAAC == nil {
			errs = append(errs, field.Invalid(reuse, r.Mode, noReuseMessage))
		}
		if retain, err := time.ParseDuration(r.Retain); r.Retain != "" && (err != nil || retain < minRetain || retain > maxRetain) {
			errs = append(errs, field.Invalid(reuse.Child("retain"), r.Retain, "must be 1s to 8760h"))
		}
		if r.MaxPerNamespace < 0 {
			errs = append(errs, field.Invalid(reuse.Child("maxPerNamespace"), r.MaxPerNamespace, "must not be negative"))
		}
	}
	errs = append(errs, s.validateRoutes(path.Child("routes"))...)
	errs = append(errs, s.validateKeepOnEth0(path.Child("keepOnEth0"))...)
	if p := s.PolicyRouting; p != nil {
		policy := path.Child("policyRouting")
		if len(s.Subnets) == 0 && p.Derive == nil {
			errs = append(errs, field.Invalid(policy, "", noSubnetsMessage))
		}
		if d := p.Derive; d != nil {
			if d.NexthopNetAddrOffset < 0 || d.NexthopNetAddrOffset > maxNextHopOffset {
				errs = append(errs, field.Invalid(policy.Child("derive", "nexthopNetAddrOffset"), d.NexthopNetAddrOffset, fmt.Sprintf("must be 0 to %d", int64(maxNextHopOffset))))
			}
			errs = append(errs, validateRange(policy.Child("derive", "routeDstPrefixLen"), d.RouteDstPrefixLen, 0, maxDerivedPrefix)...)
		}
	}
	return errs
}

// KeepFor returns how long a valid network reserves a released address for its pod, or 0 if it reserves none.
func (s *CiliumNetworkDriverNetworkSpec) KeepFor() time.Duration {
	if s.AddressReuse == nil || s.AddressReuse.Mode != AddressReusePodName {
		return 0
	}
	retain, err := time.ParseDuration(s.AddressReuse.Retain)
	if err != nil {
		return DefaultAddressRetain // retain is unset.
	}
	return retain
}
