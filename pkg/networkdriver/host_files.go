// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"slices"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/dra"
)

// repairUdevRules writes the rules for links again if they have changed. While no SR-IOV manager keeps the rules for VFs,
// it removes those of the VFs that no claim has.
func (a *agent) repairUdevRules(context.Context) error {
	a.NetManagers.CoverLinks()
	applied, _ := a.applied.Get()
	s := a.startedSession()
	if s == nil {
		if applied != nil { // The node has neither a config nor a prepared device.
			a.NetManagers.CoverVFs(nil)
		}
		return nil
	}
	configs, _ := s.configs.Get()
	restored, _ := s.allocations.Initialized(s.db.ReadTxn())
	if restored && (configs == nil || configs.SRIOV == nil || !configs.SRIOV.Enabled) {
		a.NetManagers.CoverVFs(slices.DeleteFunc(a.NetManagers.VFs(),
			func(addr string) bool { return !s.prepared(device.PCIName(addr)) }))
	}
	return nil
}

func (a *agent) removeStaleSocket(driver string) {
	if err := dra.RemoveStaleSocket(a.Config.KubeletRootDir, driver); err != nil {
		a.Logger.Warn("Cannot remove the registration socket of a previous run, so kubelet may register the driver late",
			"error", err)
	}
}
