// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// InterfaceParameters returns the claim parameters that every kind with an interface supports, and the given ones.
func InterfaceParameters(more ...string) []string {
	names := append([]string{
		"addresses", "interfaceSysctlIPv4", "interfaceSysctlIPv6", "ipv4Addr", "ipv6Addr", "mtu", "network", "podIfName",
		"routes", "cni",
	}, more...)
	slices.Sort(names)
	return names
}

// Supports reports whether the kind lists the claim parameter. All hardware can have a clock.
func (t Traits) Supports(parameter string) bool {
	if parameter == "rdmaEnv" { // it needs nothing more from the kind
		parameter = "rdma"
	}
	return slices.Contains(t.Parameters, parameter) || (parameter == "clock" && IsHardware(t))
}

// IsHardware reports whether the kind's devices have their own driver, queues and clock. An application's own kind
// has no such trait, so it counts as hardware if its driver can be rebound.
func IsHardware(t Traits) bool {
	if kind := devicekind.Of(t.Manager); kind.IsBuiltIn() {
		return kind.IsHardware
	}
	return t.Rebindable
}

// Validate refuses a configuration that the device cannot apply. It changes nothing. The error starts with the name
// of the parameter.
func (i Info) Validate(cfg types.DeviceConfig) error {
	if i.IsShared() {
		return fmt.Errorf("%s is a shared device and cannot be allocated exclusively", i.Name)
	}
	for _, name := range cfg.Parameters() {
		if !i.Supports(name) {
			return problem.Errorf("%s: %s does not support this parameter, only %s",
				name, i.Noun, strings.Join(i.Parameters, ", ")).
				Fix("remove it or request another kind of device")
		}
	}
	if err := devicefit.Check(cfg, i.Fit()).About(devicefit.Link, devicefit.Addressing).Err(); err != nil {
		return err
	}
	if vlan := cfg.VLAN(); vlan < 0 || vlan > types.MaxVLAN {
		return fmt.Errorf("vlan: %d is not in 0..%d", vlan, types.MaxVLAN)
	}
	if i.CheckConfig != nil {
		if err := i.CheckConfig(cfg); err != nil {
			return err
		}
	}
	if cfg.PodIfName != "" {
		if err := types.ValidatePodIfName(cfg.PodIfName); err != nil {
			return fmt.Errorf("podIfName: %w", err)
		}
	}
	return nil
}

// Fit describes the device for [devicefit.Check].
func (i Info) Fit() devicefit.Facts {
	// An application's own kind is not in the table.
	kind := devicekind.Of(i.Manager)
	kind.Name = i.Manager.String()
	kind.HasVLANs = i.Supports("vlan")
	kind.IsHardware = IsHardware(i.Traits)
	d := i.Limits
	d.Kind = &kind
	d.Noun = i.Noun
	d.Name = i.Name
	d.ShareOf = i.ShareOf
	d.NoRDMA = i.RDMAName == ""
	d.IsInfiniBand = i.LinkType == LinkInfiniBand
	return d
}
