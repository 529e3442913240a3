// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package v2alpha1

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1/ifsysctl"
)

// Limits from the CRD schema of a network's interface.
const (
	maxARPIgnore                   = 8
	maxARPAnnounce                 = 2
	maxRPFilter                    = 2
	maxAcceptRA                    = 2
	maxFeatures                    = 32
	minOffloadSize, maxOffloadSize = 1280, 524280
	maxVRFTable                    = 1<<20 - 1
)

var (
	featureName = regexp.MustCompile(`^[a-z0-9_-]{1,32}$`)
	linkName    = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,14}$`)
)

// Map returns the sysctls as plain strings, or nil if there are none.
func (s *Sysctls) Map() map[string]string {
	if s == nil || len(*s) == 0 {
		return nil
	}
	plain := make(map[string]string, len(*s))
	for name, value := range *s {
		plain[name] = string(value)
	}
	return plain
}

func (i *NetworkInterface) validate(path *field.Path) field.ErrorList {
	errs := append(i.validateSysctls(path), i.validateTuning(path)...)
	features := ptr.Deref(i.Features, nil)
	errs = append(errs, validateLength(path.Child("features"), len(features), maxFeatures)...)
	for _, name := range slices.Sorted(maps.Keys(features)) {
		if !featureName.MatchString(name) {
			errs = append(errs, field.Invalid(path.Child("features"), name,
				"a name must be a feature that ethtool -k lists, such as rx-gro"))
		}
	}
	for _, size := range []struct {
		field string
		bytes int32
	}{
		{"gsoMaxSize", i.GSOMaxSize}, {"groMaxSize", i.GROMaxSize},
		{"gsoIPv4MaxSize", i.GSOIPv4MaxSize}, {"groIPv4MaxSize", i.GROIPv4MaxSize},
	} {
		if size.bytes != 0 {
			errs = append(errs, validateRange(path.Child(size.field), size.bytes, minOffloadSize, maxOffloadSize)...)
		}
	}
	if i.VRF != nil {
		errs = append(errs, i.VRF.validate(path.Child("vrf"))...)
	}
	return errs
}

func (i *NetworkInterface) validateSysctls(path *field.Path) field.ErrorList {
	var errs field.ErrorList
	v4, v6 := i.SysctlIPv4.Map(), i.SysctlIPv6.Map()
	if err := ifsysctl.IPv4().Check(v4); err != nil {
		errs = append(errs, field.Invalid(path.Child("sysctlIPv4"), field.OmitValueType{}, err.Error()))
	}
	if err := ifsysctl.IPv6().Check(v6); err != nil {
		errs = append(errs, field.Invalid(path.Child("sysctlIPv6"), field.OmitValueType{}, err.Error()))
	}
	const twice = "sysctlIPv4 or sysctlIPv6 sets the same sysctl: remove one of them"
	for _, setting := range []struct {
		field   string
		value   *int32
		highest int32
		inMap   string
	}{
		{"arpIgnore", i.ARPIgnore, maxARPIgnore, v4["arp_ignore"]},
		{"arpAnnounce", i.ARPAnnounce, maxARPAnnounce, v4["arp_announce"]},
		{"rpFilter", i.RPFilter, maxRPFilter, v4["rp_filter"]},
		{"acceptRA", i.AcceptRA, maxAcceptRA, v6["accept_ra"]},
	} {
		errs = append(errs, validateRange(path.Child(setting.field), ptr.Deref(setting.value, 0), 0, setting.highest)...)
		if setting.value != nil && setting.inMap != "" {
			errs = append(errs, field.Invalid(path.Child(setting.field), *setting.value, twice))
		}
	}
	if i.Forwarding != nil && (v4["forwarding"] != "" || v6["forwarding"] != "") {
		errs = append(errs, field.Invalid(path.Child("forwarding"), *i.Forwarding, twice))
	}
	return errs
}

// isPodLinkName reports whether a network can give the name to an interface in a pod.
func isPodLinkName(name string) bool {
	return linkName.MatchString(name) && !slices.Contains([]string{"lo", "eth0", "all", "default"}, name)
}

func (v *NetworkVRF) validate(path *field.Path) field.ErrorList {
	errs := validateRange(path.Child("table"), v.Table, 0, maxVRFTable)
	if v.Table >= 253 && v.Table <= 255 {
		errs = append(errs, field.Invalid(path.Child("table"), v.Table, "tables 253 to 255 belong to the kernel"))
	}
	if !isPodLinkName(v.Name) {
		errs = append(errs, field.Invalid(path.Child("name"), v.Name,
			"must be 1 to 15 letters, digits, '_', '.' and '-', and not lo, eth0, all or default"))
	}
	return errs
}

// validateCombinations refuses settings that other fields would keep from working.
func (s *CiliumNetworkDriverNetworkSpec) validateCombinations(path *field.Path) field.ErrorList {
	var errs field.ErrorList
	isIPv4 := func(subnet NetworkSubnet) bool { return !strings.Contains(subnet.CIDR, ":") }
	if s.DHCP != nil && slices.ContainsFunc(s.Subnets, isIPv4) {
		errs = append(errs, field.Forbidden(path.Child("dhcp"), "dhcp replaces IPv4 subnets: remove one of them"))
	}
	if s.Interface != nil && cmp.Or(s.Interface.SysctlIPv6.Map()["disable_ipv6"], "0") != "0" &&
		slices.ContainsFunc(s.Subnets, func(subnet NetworkSubnet) bool { return !isIPv4(subnet) }) {
		errs = append(errs, field.Forbidden(path.Child("interface", "sysctlIPv6"),
			"disable_ipv6 excludes IPv6 subnets: remove one of them"))
	}
	hasOwnTable := s.PolicyRouting != nil
	for i, r := range s.Routes {
		hasOwnTable = hasOwnTable || r.Preferred
		if r.Preferred && !strings.HasSuffix(r.To, "/0") {
			errs = append(errs, field.Invalid(path.Child("routes").Index(i).Child("preferred"), r.To,
				"only a default route can be preferred"))
		}
	}
	if hasOwnTable && s.Interface != nil && s.Interface.VRF != nil {
		errs = append(errs, field.Forbidden(path.Child("interface", "vrf"),
			"a VRF has its own routing table: remove policyRouting and preferred routes"))
	}
	return errs
}
