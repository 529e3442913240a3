// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package device

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/api/v2alpha1"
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
	return slices.Contains(t.Parameters, parameter) || parameter == "clock" && IsHardware(t)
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
	if err := i.validateNetwork(cfg); err != nil {
		return err
	}
	if cfg.RDMA && i.ShareOf != "" && i.RDMAName == "" {
		return problem.Errorf("rdma: %s shares no RDMA device", i.ShareOf).
			Fix("ask an administrator to set parents[].rdma in the NodeConfig, or select devices whose rdma attribute " +
				"is true")
	}
	if cfg.RDMA && cfg.Driver == "" && i.RDMAName == "" {
		return problem.Errorf("rdma: %s has no RDMA device", i.Name).
			Fix("load the NIC's RDMA kernel module on the node, or select devices whose rdma attribute is true")
	}
	if _, set := cfg.TrafficClass(); set && i.LinkType == LinkInfiniBand {
		return problem.Errorf("network: %s sets rdma.trafficClass, which is for RoCE, but %s is an InfiniBand device",
			cfg.Network, i.Name).
			Fix("use a network without it")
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

// validateNetwork refuses the settings of the claim's network that the kind cannot enforce.
func (i Info) validateNetwork(cfg types.DeviceConfig) error {
	tag := cfg.Tag()
	// An application's own kind is not in the table.
	kind := devicekind.Kind{Name: i.Manager.String(), HasVLANs: i.Supports("vlan"), IsHardware: IsHardware(i.Traits)}
	if i.isVF() {
		kind.Name = devicekind.SRIOV
	} else if kind.Name == devicekind.SRIOV {
		kind.Name = ""
	}
	if misfit := kind.Check(devicekind.Needs{
		VLAN: tag.VLAN, HasVLANDetails: tag.Priority != 0 || tag.Protocol != "" && tag.Protocol != v2alpha1.VlanProtocol8021Q,
		HasPartitionKey: cfg.Joined != nil && cfg.Joined.PartitionKey != 0, HasVFSettings: !cfg.Rights().IsZero(),
		IsTuned:                   cfg.IsTuned(),
		IsPromiscuousWithoutTrust: cfg.LinkSettings().Promiscuous && !ptr.Deref(cfg.Rights().Trust, false),
	}, i.Noun); misfit != nil {
		return problem.Errorf("network: %s %s", cfg.Network, misfit.Cause).Fix("%s", misfit.ForClaim)
	}
	if tag.VLAN < 0 || tag.VLAN > types.MaxVLAN {
		return fmt.Errorf("vlan: %d is not in 0..%d", tag.VLAN, types.MaxVLAN)
	}
	return nil
}
