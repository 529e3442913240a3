// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"text/tabwriter"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/conformance"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

const conformanceVLAN = 1001

// refusedFeatures lists what each card cannot do. Everything else must work.
var refusedFeatures = map[string][]string{
	"igb":            {"802.1ad", "linkState", "minTxRate", "rdma"},
	"mlx5":           {"802.1ad", "macFilter"},
	"mlx5-switchdev": {"vlan", "vlanPriority", "802.1ad", "spoofCheck", "trust", "linkState"},
	"mlx5-ib":        {"vlan", "vlanPriority", "802.1ad", "spoofCheck", "trust", "maxTxRate", "minTxRate"},
	"ice":            {"rdma"},
	"i40e":           {"802.1ad", "minTxRate", "rdma"},
	"bnxt":           {},
	"bnxt-6.8":       {"802.1ad"},
	"mlx5-rdma-core": {"802.1ad", "macFilter"},
	"ionic":          {"vlanPriority", "802.1ad", "minTxRate", "macFilter", "rdma"},
	"sfc":            {"vlanPriority", "802.1ad", "spoofCheck", "trust", "maxTxRate", "minTxRate", "macFilter", "rdma"},
}

// check runs the suite on the first VF.
func (m *model) check(t *testing.T) []checkreport.Result {
	require.Empty(t, m.faults(t, m.vf(t, 0), withVLAN(0)), "a free VF is healthy")
	suite := conformance.Suite{
		Node: m.host, Manager: m.manager, Device: m.vf(t, 0), Peer: m.vf(t, 1), VLAN: conformanceVLAN,
	}
	ctx, cancel := context.WithTimeout(t.Context(), checkreport.DeviceTimeout)
	defer cancel()
	return suite.Run(ctx)
}

func resultOf(t *testing.T, results []checkreport.Result, feature string) checkreport.Result {
	t.Helper()
	i := slices.IndexFunc(results, func(r checkreport.Result) bool { return r.Feature == feature })
	require.GreaterOrEqual(t, i, 0, "the suite has stopped before %s: %+v", feature, results[len(results)-1])
	return results[i]
}

func conformanceOf(t *testing.T, card cardmodel.Card) (results []checkreport.Result) {
	synctest.Test(t, func(t *testing.T) { results = newModel(t, card, 2).check(t) })
	return results
}

// TestConformance prints the table of cards and features with -v.
func TestConformance(t *testing.T) {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 1, ' ', 0)
	for i, card := range cardmodel.All() {
		header := []string{"model"}
		row := []string{card.Name}
		results := conformanceOf(t, card)
		assertSound(t, card, results)
		for _, r := range results {
			header = append(header, r.Feature)
			row = append(row, r.Verdict())
		}
		if i == 0 {
			fmt.Fprintln(table, strings.Join(header, "\t"))
		}
		fmt.Fprintln(table, strings.Join(row, "\t"))
	}
	require.NoError(t, table.Flush())
	t.Log("\n" + text.String())
}

// assertSound asserts the verdicts on a card that has no defect.
func assertSound(t *testing.T, card cardmodel.Card, results []checkreport.Result) {
	t.Helper()
	for _, r := range results {
		want := checkreport.Works
		if slices.Contains(refusedFeatures[card.Name], r.Feature) ||
			r.Feature == "spoofCheck" && card.Refuses[cardmodel.SpoofCheck] != 0 {
			want = checkreport.Refused
		}
		canSend := !card.InfiniBand && r.Feature != "vfio-pci"
		if assert.Equal(t, want, r.Outcome, "%s: %s: %s", card.Name, r.Feature, r.Reason) {
			assert.Equal(t, want == checkreport.Works && canSend, r.FramePassed, "%s: %s", card.Name, r.Feature)
			isProvable := slices.Contains([]string{"attach", "vlan", "defaultPod"}, r.Feature) ||
				r.Feature == "macFilter" && !card.Switchdev
			assert.Equal(t, r.FramePassed && isProvable, r.Proved, "%s: %s", card.Name, r.Feature)
		}
		assert.Empty(t, r.Notes, "%s: %s", card.Name, r.Feature)
	}
	assert.Equal(t, "vfio-pci", results[len(results)-1].Feature, "the suite has reached its last feature")
}

// tamperingNode changes the card after each attach of VF 0.
type tamperingNode struct {
	*conformance.Host
	model  *model
	tamper func(*model) error
}

func (n tamperingNode) Attach(ctx context.Context, d device.Extended, cfg types.DeviceConfig) error {
	if err := n.Host.Attach(ctx, d, cfg); err != nil || d.Info().VF.Index != 0 {
		return err
	}
	return n.tamper(n.model)
}

func TestConformanceFindsViolations(t *testing.T) {
	run := func(t *testing.T, m *model, tamper func(*model) error) (results []checkreport.Result, journaled int) {
		suite := conformance.Suite{
			Node: tamperingNode{m.host, m, tamper}, Manager: m.manager,
			Device: m.vf(t, 0), Peer: m.vf(t, 1), VLAN: conformanceVLAN,
			Journal: func(device.Extended, types.DeviceConfig) (func() error, error) {
				journaled++
				return func() error { journaled--; return nil }, nil
			},
		}
		results = suite.Run(t.Context())
		require.Equal(t, checkreport.Failed, results[0].Outcome)
		return results, journaled
	}
	onCard(t, cardmodel.IGB(), func(t *testing.T, m *model) {
		results, journaled := run(t, m, func(m *model) error { return m.SetVLAN(0, 7, 0, false) })
		require.Contains(t, results[0].Reason, "no frame from ens1f0v0 reached ens1f0v1")
		require.Greater(t, len(results), 1, "the VF is restored, so the suite continues")
		require.Zero(t, journaled)

		results, _ = run(t, m, func(m *model) error { return m.SetTrust(0, true) })
		require.Contains(t, results[0].Reason, "is not restored: VF trust was")
		require.Len(t, results, 1)
	})
}

// retuningNode changes the rings of VF 0 after the suite has first read them, where the agent does not notice.
type retuningNode struct {
	*conformance.Host
	retune func()
}

func (n retuningNode) State(ctx context.Context, d device.Extended) (conformance.State, error) {
	defer n.retune()
	return n.Host.State(ctx, d)
}

func TestConformanceOnlyNotesTuning(t *testing.T) {
	onCard(t, cardmodel.IGB(), func(t *testing.T, m *model) {
		node := retuningNode{m.host, sync.OnceFunc(func() { m.SetRingSize(0, 64) })}
		results := conformance.Suite{Node: node, Manager: m.manager, Device: m.vf(t, 0), VLAN: 5}.Run(t.Context())
		require.Equal(t, checkreport.Accepted, results[0].Verdict(), "without a peer, nothing is proved")
		require.True(t, results[0].Restored)
		require.Contains(t, fmt.Sprint(results[0].Notes), "tuning differs: ring sizes: [64 0 0 512] instead of [512")
		require.Empty(t, results[1].Notes)
	})
}

func TestConformanceWithUnconnectedRepresentors(t *testing.T) {
	for name, disconnect := range map[string]func(*model){
		"its own is down":            func(m *model) { m.SetRepresentorUp(0, false) },
		"the peer's is down":         func(m *model) { m.SetRepresentorUp(1, false) },
		"the peer's is in no switch": func(m *model) { m.DisconnectRepresentor(1) },
		"neither is in a switch":     func(m *model) { m.DisconnectRepresentor(0); m.DisconnectRepresentor(1) },
	} {
		t.Run(name, func(t *testing.T) {
			onCard(t, cardmodel.MLX5Switchdev(), func(t *testing.T, m *model) {
				disconnect(m)
				results := m.check(t)
				for _, r := range results {
					assert.NotEqual(t, checkreport.Failed, r.Outcome, "%s: %s", r.Feature, r.Reason)
					assert.False(t, r.FramePassed, r.Feature)
				}
				assert.Equal(t, checkreport.Accepted, resultOf(t, results, "defaultPod").Verdict())
			})
		})
	}
}

func TestConformanceWithoutModules(t *testing.T) {
	onCard(t, cardmodel.MLX5(), func(t *testing.T, m *model) {
		for _, dir := range []string{"bus/pci/drivers/vfio-pci", "devices/virtual/misc/rdma_cm"} {
			require.NoError(t, os.Remove(filepath.Join(m.Sysfs, dir)))
		}
		results := m.check(t)
		for _, feature := range []string{"vfio-pci", "rdma"} {
			r := resultOf(t, results, feature)
			assert.Equal(t, checkreport.Refused, r.Outcome, r.Reason)
			assert.Contains(t, r.Reason, "modprobe")
		}
	})
}

// TestLabConformance runs the suite on the real igb driver, and checks the igb model against the results.
func TestLabConformance(t *testing.T) {
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	l := startLab(t, log.Handler())
	host, err := conformance.NewHost(log, "/sys", links.New(log, links.Config{}))
	require.NoError(t, err)
	defer host.Close()
	suite := conformance.Suite{Node: host, Manager: l.Manager, Device: l.device(t, 2), Peer: l.device(t, 3), VLAN: conformanceVLAN}
	results := suite.Run(t.Context())
	modeled := conformanceOf(t, cardmodel.IGB())
	for i, r := range results {
		t.Logf("conformance: %+v", r)
		assert.Equal(t, modeled[i].Outcome, r.Outcome, "%s: %s", r.Feature, r.Reason)
		assert.Equal(t, modeled[i].FramePassed, r.FramePassed, r.Feature)
		assert.Equal(t, modeled[i].Proved, r.Proved, r.Feature)
	}
	require.Len(t, results, len(modeled))
}
