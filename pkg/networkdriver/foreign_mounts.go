// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package networkdriver

import (
	"context"
	"path/filepath"

	"github.com/cilium/hive/cell"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/kernel/mounts"
	"github.com/cilium/networkdriver/pkg/networkdriver/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/nodestatus"
	"github.com/cilium/networkdriver/pkg/problem"
)

// reportForeignMounts reports the mounts of other programs that the agent's container keeps alive. The container got
// them when it started, so the job ends with the last of them. It unmounts none, because the last unmount writes to a
// disk that another node may be using by then.
func (a *agent) reportForeignMounts(ctx context.Context, _ cell.Health) error {
	for {
		table, err := mounts.Read()
		if err != nil {
			return err
		}
		message := a.Config.describeForeignMounts(table)
		if previous, _ := a.foreignMounts.Get(); message != previous {
			a.foreignMounts.Set(message)
			if message != "" {
				a.Logger.Warn("The agent keeps a mount of another program alive", "reason", message)
				a.events.WarnNode(nodestatus.ReasonForeignMount, message)
			}
		}
		if message == "" || !concurrency.Sleep(ctx, repairInterval) {
			return nil
		}
	}
}

// describeForeignMounts returns the problem of the first volume that has mounts of other programs, or "".
func (c Config) describeForeignMounts(table mounts.Table) string {
	narrow := "mount only " + dra.PluginDir(c.KubeletRootDir, v2alpha1.DefaultDriverName) +
		" among kubelet's plugins, as the chart does for each name in the Helm value driverNames"
	volumes := []struct{ dir, fix string }{
		{c.KubeletRootDir, narrow},
		{filepath.Join(c.KubeletRootDir, "plugins"), narrow},
		{filepath.Dir(c.NRISocketPath),
			"give the runtime's NRI socket a directory of its own, and set the Helm value agent.nriSocketPath"},
		{c.CDISpecDir, "set the Helm value agent.cdiSpecDir to a directory that has only CDI spec files"},
		{filepath.Dir(c.GateHookPath), "set the Helm value agent.gateHook.hostDir to a directory of its own"},
	}
	own := []string{
		filepath.Join(c.KubeletRootDir, "plugins_registry"), filepath.Dir(c.JournalDir), c.JournalDir, c.JournalBackupDir,
	}
	for _, v := range volumes {
		own = append(own, v.dir)
	}
	for _, v := range volumes {
		if held := table.Held(v.dir, own); len(held) > 0 {
			return problem.Sprintf("the agent's container keeps the mount %s in use even if the node unmounts it, "+
				"so a volume can lose its last writes", someOf(held[0], len(held))).
				Fix("if the node has unmounted it, first stop that volume's pod wherever it runs, because the agent's "+
					"restart writes to it; then %s; inside Cilium, the values are below networkDriver", v.fix)
		}
	}
	return ""
}
