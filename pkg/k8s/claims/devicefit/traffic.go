// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package devicefit

import (
	"fmt"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimconfig"
	"github.com/cilium/networkdriver/pkg/k8s/configs/devicekind"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/problem"
)

// This file has the rules for what the agent does with the traffic of a device.

func checkAddressing(c *config, d *Facts) *Refusal {
	source := "DHCP"
	if !c.UsesDHCP() {
		source = "SLAAC"
	}
	var cause, fix string
	switch {
	case !c.UsesDHCP() && c.SLAAC() == nil:
		return nil
	case c.SLAAC() != nil && c.CNISettings().SourceRouting != nil:
		source = "SLAAC"
		cause, fix = "cni.sourceRouting needs addresses that do not change", "remove that parameter"
	case c.KeepAddresses:
		cause, fix = "the claim sets keepAddresses", "remove that parameter"
	case d.Kind != nil && d.Kind.Name == devicekind.Dummy:
		cause, fix = "a dummy interface reaches no server", "request another kind of device"
	case d.IsInfiniBand:
		cause, fix = "the driver supports "+source+" only on Ethernet", "use a network with subnets"
	default:
		return nil
	}
	return &Refusal{Err: problem.Errorf("network %s uses %s, but %s", c.Network, source, cause).Fix("%s", fix),
		Cause: fmt.Sprintf("the network uses %s, but %s", source, cause), Fix: fix}
}

func checkNodePath(c *config, d *Facts) *Refusal {
	var cause, fix string
	mark := problem.Refusal
	switch {
	case c.Joined == nil || !c.Joined.ReachableFromNode || d.Kind == nil:
		return nil
	case !d.Kind.IsSubinterface:
		cause, fix = "is only for macvlan and ipvlan", "use such a device"
		mark = Misconfiguration
	case d.Mode != "" && d.Mode != "bridge" && d.Mode != "L2":
		cause = fmt.Sprintf("does not work in %s mode %s", d.Kind.Name, d.Mode)
		fix = "use the mode bridge for macvlan and L2 for ipvlan"
		mark = Misconfiguration
	case c.Bond != nil:
		cause, fix = "does not work for a bond", "use one device"
	case c.Guest != claimconfig.NoGuest:
		cause, fix = "does not work for a virtual machine", "use a bridge"
	case c.AllocateOnly, c.KeepAddresses, c.BringsAddresses():
		cause, fix = "is only for addresses that the network assigns", "let it assign the pod's address"
	default:
		return nil
	}
	fix += ", or remove the network's spec.reachableFromNode"
	return &Refusal{
		Err: mark(problem.Errorf("network %s has reachableFromNode, which %s", c.Network, cause).
			Fix("%s", fix)),
		Cause: "reachableFromNode " + cause, Fix: fix,
	}
}

func checkBandwidth(c *config, d *Facts) *Refusal {
	var cause, forClaim string
	switch {
	case c.Bandwidth() == claimconfig.Bandwidth{}:
		return nil
	case c.RDMA:
		cause = "RDMA bypasses the kernel, which enforces the network's bandwidth limit"
		forClaim = "remove rdma from the claim or its class, or use a network without spec.bandwidth"
	case c.AllocateOnly || hasNoInterface(c, d):
		cause = "the agent gives the pod no kernel interface that could have the network's bandwidth limit"
		forClaim = "use a network without spec.bandwidth"
	default:
		return nil
	}
	return &Refusal{Err: problem.Errorf("%s", cause).Fix("%s", forClaim), Cause: cause,
		Fix: "remove the network's spec.bandwidth"}
}

// PolicyBypass returns how the device's traffic gets around network policy and how to prevent that, or "".
func PolicyBypass(c claimconfig.DeviceConfig, d Facts) string {
	switch {
	case hasNoInterface(&c, &d):
		return problem.Sprintf("a userspace driver (VFIO) does not use the kernel's network stack").
			Fix("use the device's kernel driver")
	case c.RDMA:
		return problem.Sprintf("RDMA does not use the kernel's network stack").Fix("remove the parameter rdma")
	}
	return ""
}

const useBestEffort = "set the network's spec.policy.mode to " + string(v2alpha1.PolicyBestEffort)

func checkPolicy(c *config, d *Facts) *Refusal {
	if !IsStrict(*c) {
		return nil
	}
	err := netpolicy.CheckStrict(c.Network, c.Joined.Policy, PolicyBypass(*c, *d))
	if err == nil {
		return nil
	}
	return &Refusal{Err: err, Cause: "a Strict policy refuses VFIO and RDMA", Fix: useBestEffort}
}

// IsStrict reports whether the device's network refuses pods that can bypass its policies.
func IsStrict(c claimconfig.DeviceConfig) bool {
	return c.Joined != nil && c.Joined.Policy != nil && c.Joined.Policy.Mode == v2alpha1.PolicyStrict
}
