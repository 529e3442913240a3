// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package admission

import (
	"context"
	"fmt"
	"slices"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/classchange"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
)

// A pod with vfio-pci or RDMA sends and receives past its network's rules and policies, and the rules cannot
// check random IPv6 addresses. This file leaves those choices to the administrator.

// checkGrants checks the devices that are not prepared yet. Call it once the devices are known.
func (c *Checker) checkGrants(ctx context.Context, devices []*wanted) error {
	permission := newPermission(c.Pools, c.Classes, c.DriverName)
	for _, w := range devices {
		if w.row != nil {
			continue
		}
		parent := device.ShareOf(w.device)
		if err := permission.checkGrant(ctx, w.pool, w.asked, parent != "" && parent != w.device.IfName()); err != nil {
			return fmt.Errorf("request %q: %w", w.request, err)
		}
	}
	return nil
}

// checkGrant refuses such a choice on a network unless the DeviceClass has it. It reads the class, because the copy in
// the allocation can be forged. A parent has an RDMA device only if the administrator has set its field rdma.
func (p *permission) checkGrant(ctx context.Context, pool string, asked Asked, hasParent bool) error {
	rule, _ := p.pools.ClaimParameters(pool)
	granted := types.DeviceConfig{RDMA: hasParent}
	// In a restricted pool, check has confirmed that all of them come from the class.
	if name, _ := missingGrant(asked.DeviceConfig, granted); rule != v2alpha1.ClaimsAny || asked.Network == "" || name == "" {
		return nil
	}
	class, err := p.class(ctx, asked.Class)
	if err != nil {
		return err
	}
	granted = Asked{FromClass: classchange.Parameters(p.driver, class)}.byClass()
	granted.RDMA = granted.RDMA || hasParent
	name, field := missingGrant(asked.DeviceConfig, granted)
	if name == "" {
		return nil
	}
	return problem.Refusal(problem.Errorf("parameters: %s: only a device class may set it on network %s, because the "+
		"pod would bypass the network's rules and policies", name, asked.Network).
		Fix("remove it from the claim, and request a class that has it, or ask an administrator to set %s in the network", field))
}

// missingGrant returns a parameter that is not granted, and the field with which a network grants it.
func missingGrant(asked, granted types.DeviceConfig) (name, field string) {
	switch {
	case asked.Driver != "" && asked.Driver != granted.Driver:
		return "driver", "deviceClass.driver"
	case asked.RDMA && !granted.RDMA:
		return "rdma", "deviceClass.rdma"
	}
	for _, sysctl := range []struct {
		name     string
		harmless []string
	}{{"use_tempaddr", []string{"", "-1", "0"}}, {"addr_gen_mode", []string{"", "0", "1"}}} {
		value := asked.InterfaceSysctlIPv6[sysctl.name]
		if !slices.Contains(sysctl.harmless, value) && value != granted.InterfaceSysctlIPv6[sysctl.name] {
			return "interfaceSysctlIPv6." + sysctl.name, "interface.sysctlIPv6"
		}
	}
	return "", ""
}

// CheckGrant completes [CheckPermission] for a device that is about to be prepared. hasParent is true for a
// subinterface.
func CheckGrant(ctx context.Context, pools Pools, classes Classes, driver, pool string, asked Asked, hasParent bool,
) error {
	return newPermission(pools, classes, driver).checkGrant(ctx, pool, asked, hasParent)
}
