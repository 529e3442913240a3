// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package claim

import (
	"log/slog"

	"github.com/cilium/statedb"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/admission/consumers"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimstatus"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/dra"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/journal"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicehealth"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/metadata"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/drops"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/ptp"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/wiring"
	"github.com/cilium/networkdriver/pkg/nic/rdma/rdmaport"
)

// JournalFor returns a journal in the node's directories. Without a driver's name, it can only hold the node's lock,
// and read the entries and the saved NodeConfig.
func JournalFor(log *slog.Logger, config wiring.Config, driver wiring.Driver, db *statedb.DB,
	table statedb.RWTable[*journal.Entry],
) *journal.Journal {
	return journal.New(journal.Params{
		Logger: log, DB: db, Table: table, Dir: config.JournalDir, Backup: config.JournalBackupDir,
		DriverName: driver.Name(), NodeName: config.NodeName, BootID: driver.BootID,
	})
}

// newJournal returns the session's journal, which also keeps the pending renames of links.
func newJournal(s shared, table statedb.RWTable[*journal.Entry]) (*journal.Journal, links.RenameStore) {
	records := JournalFor(s.Logger, s.Config, s.Driver, s.Tables.DB, table)
	return records, records
}

func writerParams(s shared, records *journal.Journal, dropped *drops.Monitor, pods *consumers.Checker,
) claimstatus.WriterParams {
	missedEviction := func(row *tables.DRAAllocation, health *tables.DeviceHealth) string {
		if health == nil || !pods.IsClaimOfLimits(row.PodUID, row.ClaimName) {
			return ""
		}
		for _, pool := range s.Usage.Pools.Get() {
			if pool.PoolName == row.Pool {
				return devicehealth.MissedEviction(health, pool, s.Watched.Kubernetes())
			}
		}
		return ""
	}
	return claimstatus.WriterParams{
		Logger: s.Logger, DB: s.Tables.DB, Allocations: s.Tables.Allocations, Faults: s.Tables.Faults,
		Client: s.API.PriorityClaims, Background: s.API.Claims, Cache: s.API.ClaimCache,
		DriverName: s.Driver.Name(), NodeName: s.Config.NodeName, BootID: s.Driver.BootID, JournalID: records.ID,
		Drops: dropped.Describe, Overlap: s.Cluster.Overlap, MissedEviction: missedEviction,
	}
}

func metadataParams(s shared, records *journal.Journal, gate *cdi.Files, pods *consumers.Checker, clocks ptp.Clocks,
) metadata.Params {
	return metadata.Params{
		Logger: s.Logger, Driver: s.Driver.Name(), Node: s.Config.NodeName, Client: s.API.Client,
		PluginDir: dra.PluginDir(s.Config.KubeletRootDir, s.Driver.Name()), CDIDir: s.Config.CDISpecDir,
		DB: s.Tables.DB, Devices: s.Tables.Devices, Allocations: s.Tables.Allocations,
		ClaimsToReprepare: records.ClaimsToReprepare, GateOpened: gate.WasOpened,
		Attributes: s.Usage.Pools.Attributes, Governing: s.Usage.Governing,
		RDMADevices: rdmaport.In, VMOf: consumers.VMs{Checker: pods}.Of, FindClock: clocks.Find,
	}
}

func newReports(exec *executor.Executor, writer *claimstatus.Writer) pod.Reports {
	return pod.Reports{Remark: exec.Remark, DropsChanged: writer.DropsChanged}
}
