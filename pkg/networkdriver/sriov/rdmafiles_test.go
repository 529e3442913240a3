// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/rdmafiles"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

// rdmaPods are pods with RDMA on a card model, whose RDMA devices stay on the host as in the kernel's shared mode.
type rdmaPods struct {
	*model
	db          *statedb.DB
	allocations statedb.RWTable[*tables.DRAAllocation]
	dir, mode   string
	holders     *rdmafiles.Holders
}

func newRDMAPods(t *testing.T, m *model) *rdmaPods {
	p := &rdmaPods{model: m, db: statedb.New(), dir: filepath.Join(t.TempDir(), "rdma"), mode: rdma.ModeShared}
	var err error
	p.allocations, err = tables.NewAllocationTable(p.db)
	require.NoError(t, err)
	p.restartAgent()
	return p
}

func (p *rdmaPods) restartAgent() {
	p.holders = &rdmafiles.Holders{
		Logger: slog.New(slog.DiscardHandler), Dir: p.dir, DB: p.db, Allocations: p.allocations,
		Mode: func() (string, error) { return p.mode, nil },
	}
}

func (p *rdmaPods) rowOf(t *testing.T, vf int, pod string, cfg types.DeviceConfig) *tables.DRAAllocation {
	d := p.vf(t, vf)
	return &tables.DRAAllocation{
		DeviceName: d.IfName(), PreparedDevice: d, Config: cfg, ClaimNamespace: "tenant", ClaimUID: kubetypes.UID(pod),
		PodName: pod, PodUID: kubetypes.UID(pod),
	}
}

// run gives a pod's containers the present files of a VF.
func (p *rdmaPods) run(t *testing.T, vf int, pod, sandbox string) *tables.DRAAllocation {
	row := p.rowOf(t, vf, pod, types.DeviceConfig{RDMA: true})
	require.NoError(t, p.holders.Check(row))
	txn := p.db.WriteTxn(p.allocations)
	_, _, err := p.allocations.Insert(txn, row)
	require.NoError(t, err)
	txn.Commit()
	p.openGate(t, row, sandbox)
	return row
}

func (p *rdmaPods) openGate(t *testing.T, row *tables.DRAAllocation, sandbox string) {
	given, err := device.ExposureOf(device.From(row.PreparedDevice), row.Config)
	require.NoError(t, err)
	require.NoError(t, p.holders.Hold(row, sandbox, given))
}

// exchange rebinds two VFs in the other order, so that each gets the other's number.
func (p *rdmaPods) exchange(t *testing.T, first, second int) {
	driver := filepath.Join(p.Sysfs, "bus/pci/drivers", p.Card.VFDriver)
	for _, step := range []struct {
		file string
		vf   int
	}{{"unbind", first}, {"unbind", second}, {"bind", second}, {"bind", first}} {
		require.NoError(t, p.WriteAttribute(filepath.Join(driver, step.file), cardmodel.VFAddr(step.vf)))
	}
}

// report returns the message of the VF's condition RDMAFilesChanged, or "".
func (p *rdmaPods) report(t *testing.T, row *tables.DRAAllocation) string {
	examiner := p.holders.Examining(map[types.DeviceManagerType]types.Examiner{"": p.manager})[""]
	faults, errs := examiner.Examine(t.Context(), []types.Prepared{{Device: row.PreparedDevice, Config: row.Config}}, true)
	require.NoError(t, errs[0])
	for _, f := range faults[0] {
		if f.Cause == types.CauseRDMAFilesChanged {
			return f.Message
		}
	}
	return ""
}

func TestExchangedRDMANumbersAreReported(t *testing.T) {
	onCard(t, cardmodel.MLX5(), func(t *testing.T, m *model) {
		p := newRDMAPods(t, m)
		a, b := p.run(t, 0, "a", "s1"), p.run(t, 1, "b", "s2")
		require.Empty(t, p.report(t, a)+p.report(t, b))
		stored, err := os.ReadFile(filepath.Join(p.dir, a.DeviceName+".json"))
		require.NoError(t, err)
		require.Equal(t, `{"pod":"a","sandbox":"s1","address":"0000:03:01.0","files":["/dev/infiniband/uverbs1"]}`,
			string(stored), "later releases must read this format")

		p.exchange(t, 0, 1)
		p.restartAgent()
		p.openGate(t, a, "s1") // The repair of the VF rewrites the gate, but not the running container.
		require.Contains(t, p.report(t, a), "/dev/infiniband/uverbs1 in the pod's containers can belong to another device")
		require.Contains(t, p.report(t, b), "/dev/infiniband/uverbs2 in the pod's containers")

		p.mode = rdma.ModeExclusive
		require.Empty(t, p.report(t, a), "the kernel refuses the other pod's device")

		p.mode = rdma.ModeShared
		p.openGate(t, a, "s3")
		require.Contains(t, p.report(t, a), "which a running container got for another device")
		p.openGate(t, b, "s4")
		require.Empty(t, p.report(t, a)+p.report(t, b), "new sandboxes have the right numbers")
	})
}

func TestVFWithAHeldRDMANumberIsRefused(t *testing.T) {
	onCard(t, cardmodel.MLX5(), func(t *testing.T, m *model) {
		p := newRDMAPods(t, m)
		a := p.run(t, 0, "a", "s1")
		require.NoError(t, p.holders.Check(p.rowOf(t, 1, "b", types.DeviceConfig{RDMA: true})), "the control")

		p.exchange(t, 0, 1)
		for _, cfg := range []types.DeviceConfig{{RDMA: true}, {}} {
			free := p.rowOf(t, 1, "b", cfg)
			err := p.holders.Check(free)
			require.ErrorContains(t, err, "now has the file /dev/infiniband/uverbs1")
			require.NotContains(t, err.Error(), "tenant/a")
			require.Contains(t, problem.Confidential(err), "tenant/a")
			require.NotEmpty(t, p.report(t, free), "the taint keeps the scheduler from the VF")
		}

		txn := p.db.WriteTxn(p.allocations)
		_, _, err := p.allocations.Delete(txn, a)
		require.NoError(t, err)
		txn.Commit()
		require.NoError(t, p.holders.Check(p.rowOf(t, 1, "b", types.DeviceConfig{RDMA: true})), "the pod is gone")
		require.NoFileExists(t, filepath.Join(p.dir, a.DeviceName+".json"))
	})
}
