// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1

import (
	"regexp"
	"slices"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/cilium/networkdriver/api/v2alpha1/ifsysctl"
)

var linkName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,14}$`)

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
	var errs field.ErrorList
	v4 := i.SysctlIPv4.Map()
	v6 := i.SysctlIPv6.Map()
	if err := ifsysctl.IPv4().Check(v4); err != nil {
		errs = append(errs, field.Invalid(path.Child("sysctlIPv4"), field.OmitValueType{}, err.Error()))
	}
	if err := ifsysctl.IPv6().Check(v6); err != nil {
		errs = append(errs, field.Invalid(path.Child("sysctlIPv6"), field.OmitValueType{}, err.Error()))
	}
	const twice = "sysctlIPv4 or sysctlIPv6 sets the same sysctl: remove one of them"
	for _, setting := range []struct {
		field string
		value *int32
		inMap string
	}{
		{"arpIgnore", i.ARPIgnore, v4["arp_ignore"]},
		{"arpAnnounce", i.ARPAnnounce, v4["arp_announce"]},
		{"rpFilter", i.RPFilter, v4["rp_filter"]},
		{"acceptRA", i.AcceptRA, v6["accept_ra"]},
	} {
		if setting.value != nil && setting.inMap != "" {
			errs = append(errs, field.Invalid(path.Child(setting.field), *setting.value, twice))
		}
	}
	if i.Forwarding != nil && (v4["forwarding"] != "" || v6["forwarding"] != "") {
		errs = append(errs, field.Invalid(path.Child("forwarding"), *i.Forwarding, twice))
	}
	if i.VRF != nil && !isPodLinkName(i.VRF.Name) {
		errs = append(errs, field.Invalid(path.Child("vrf", "name"), i.VRF.Name,
			"must be 1 to 15 letters, digits, '_', '.' and '-', and not lo, eth0, all or default"))
	}
	return errs
}

// isPodLinkName reports whether a network can give the name to an interface in a pod.
func isPodLinkName(name string) bool {
	return linkName.MatchString(name) && !slices.Contains([]string{"lo", "eth0", "all", "default"}, name)
}
