// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claimconfig

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/api/v2alpha1/ifsysctl"
	"github.com/cilium/networkdriver/api/v2alpha1/ipspec"
)

// minMTUWithIPv6 is the lowest MTU with which the kernel runs IPv6 on an interface.
const minMTUWithIPv6 = 1280

// LinkSettings returns the settings that the device's network has for the interface, or zero.
func (c DeviceConfig) LinkSettings() LinkSettings {
	if c.Joined == nil || c.Joined.Link == nil {
		return LinkSettings{}
	}
	return *c.Joined.Link
}

// IsTuned reports whether the device's network sets a field of [LinkSettings.Tuning].
func (c DeviceConfig) IsTuned() bool { return c.LinkSettings().Tuning != v2alpha1.NetworkTuning{} }

// hasSysctls reports whether the claim's own parameters set a sysctl.
func (c DeviceConfig) hasSysctls() bool {
	return len(c.InterfaceSysctlIPv4)+len(c.InterfaceSysctlIPv6) > 0
}

// checkLink checks the stored values of mac and the sysctls. The names of sysctls become parts of paths.
func (c DeviceConfig) checkLink() error {
	if c.MAC != "" {
		if _, err := CanonicalMAC(c.MAC); err != nil {
			return fmt.Errorf("mac: %w", err)
		}
	}
	link := c.LinkSettings()
	if err := errors.Join(ifsysctl.IPv4().Check(c.InterfaceSysctlIPv4), ifsysctl.IPv4().Check(link.SysctlIPv4),
		ifsysctl.IPv6().Check(c.InterfaceSysctlIPv6), ifsysctl.IPv6().Check(link.SysctlIPv6)); err != nil {
		return fmt.Errorf("sysctls: %w", err)
	}
	return nil
}

// CheckLink refuses parameters that conflict with the device's addresses or network. Call it after the network
// has been looked up.
func (c DeviceConfig) CheckLink() error {
	if n := c.Joined; n != nil && n.MTU != 0 && c.PodMTU > n.MTU {
		return fmt.Errorf("mtu: %d is more than the %d of network %s; lower it or leave it out", c.PodMTU, n.MTU, c.Network)
	}
	if vrf := c.LinkSettings().VRF.Name; vrf != "" && (c.KeepAddresses || len(c.Routes) > 0) {
		return fmt.Errorf("network: %s uses VRF %s, which has its own routing table; remove keepAddresses and routes",
			c.Network, vrf)
	}
	if vrf := c.LinkSettings().VRF.Name; vrf != "" && c.CNISettings().SourceRouting != nil {
		return fmt.Errorf("cni.sourceRouting: network %s uses VRF %s, which has its own table; remove it", c.Network, vrf)
	}
	return c.checkIPv6()
}

// checkIPv6 refuses settings with which the kernel turns IPv6 off, if the device needs IPv6.
func (c DeviceConfig) checkIPv6() error {
	disabled, set := c.InterfaceSysctlIPv6["disable_ipv6"]
	if !set {
		disabled = c.LinkSettings().SysctlIPv6["disable_ipv6"]
	}
	switch against := ifsysctl.AgainstSLAAC(c.InterfaceSysctlIPv6); {
	case c.SLAAC() != nil && against != "":
		return fmt.Errorf("interfaceSysctlIPv6: network %s uses SLAAC, which sets %s itself; remove it", c.Network, against)
	case !c.getsIPv6():
	case c.PodMTU != 0 && c.PodMTU < minMTUWithIPv6:
		return fmt.Errorf("mtu: %d is too low for the device's IPv6 address; use at least %d", c.PodMTU, minMTUWithIPv6)
	case disabled != "" && disabled != "0":
		return errors.New("interfaceSysctlIPv6: disable_ipv6 is set, but the device gets an IPv6 address; remove one of them")
	}
	return nil
}

func (c DeviceConfig) getsIPv6() bool {
	if slices.ContainsFunc(c.Addresses, func(a Address) bool { return a.Addr.Is6() }) ||
		slices.ContainsFunc(c.Routes, func(r Route) bool { return r.To.Addr().Is6() }) {
		return true
	}
	n := c.Joined
	return n != nil && (n.SLAAC != nil ||
		slices.ContainsFunc(n.Addresses, func(a netip.Prefix) bool { return a.Addr().Is6() }) ||
		(n.Offer != nil && slices.ContainsFunc(n.Offer.Subnets, func(s Subnet) bool { return s.Prefix.Addr().Is6() })))
}

// CanonicalMAC returns a unicast Ethernet address in lower-case colon notation. It accepts colons, hyphens, dots or no
// separator, in upper or lower case. Between colons, a byte may lack its leading zero, as BSD tools print it.
func CanonicalMAC(text string) (string, error) { return ipspec.CanonicalMAC(text) }

func parseMAC(raw json.RawMessage) (string, error) {
	text, err := parseString(raw)
	if err != nil {
		return "", err
	}
	return CanonicalMAC(text)
}

// parseSysctls decodes sysctls and their values. A value is a string, as in upstream Cilium, or a number.
func parseSysctls(raw json.RawMessage, allowed ifsysctl.Names) (map[string]string, error) {
	var values map[string]json.RawMessage
	if err := json.Unmarshal(raw, &values); err != nil || len(values) == 0 {
		return nil, err
	}
	sysctls := make(map[string]string, len(values))
	for sysctl, value := range values {
		sysctls[sysctl] = strings.Trim(string(value), `"`)
	}
	return sysctls, allowed.Check(sysctls)
}
