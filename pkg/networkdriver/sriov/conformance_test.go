// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"text/tabwriter"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/networkdriver/conformance"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/podnet"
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
	"bnxt":           {"802.1ad"},
	"ionic":          {"vlanPriority", "802.1ad", "minTxRate", "macFilter", "rdma"},
	"sfc":            {"vlanPriority", "802.1ad", "spoofCheck", "trust", "maxTxRate", "minTxRate", "macFilter", "rdma"},
}

// conformanceOf runs the suite on a model whose VF is down or up on the host.
func conformanceOf(t *testing.T, card cardmodel.Card, up bool) (results []checkreport.Result) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, card, 2)
		if up {
			require.NoError(t, m.kernel.SetUp(m.LinkOf(0).Index))
		}
		require.Empty(t, m.faults(t, m.vf(t, 0), withVLAN(0)), "a free VF is healthy")
		suite := conformance.Suite{Node: m, Manager: m.manager, Device: m.vf(t, 0), Peer: m.vf(t, 1), VLAN: conformanceVLAN}
		results = suite.Run(t.Context())
	})
	return results
}

// TestConformance prints the table of cards and features with -v.
func TestConformance(t *testing.T) {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 1, ' ', 0)
	var features []string
	for _, r := range conformanceOf(t, cardmodel.All()[0], false) {
		features = append(features, r.Feature)
	}
	require.Contains(t, features, "vlan")
	fmt.Fprintln(table, "model\t"+strings.Join(features, "\t"))
	for _, card := range cardmodel.All() {
		for _, up := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/up=%t", card.Name, up), func(t *testing.T) {
				results := conformanceOf(t, card, up)
				row := []string{card.Name}
				for _, r := range results {
					want := checkreport.Works
					if slices.Contains(refusedFeatures[card.Name], r.Feature) {
						want = checkreport.Refused
					}
					assert.Equal(t, want, r.Outcome, "%s: %s", r.Feature, r.Reason)
					assert.Equal(t, r.Outcome == checkreport.Works, r.FramePassed, r.Feature)
					row = append(row, string(r.Outcome))
				}
				assert.Len(t, results, len(features))
				if !up {
					fmt.Fprintln(table, strings.Join(row, "\t"))
				}
			})
		}
	}
	require.NoError(t, table.Flush())
	t.Log("\n" + text.String())
}

// tamperingNode changes the card after each attach of VF 0.
type tamperingNode struct {
	*model
	tamper func(*model) error
}

func (n tamperingNode) Attach(ctx context.Context, d device.Device, cfg types.DeviceConfig) error {
	if err := n.model.Attach(ctx, d, cfg); err != nil || d.Info().VF.Index != 0 {
		return err
	}
	return n.tamper(n.model)
}

func TestConformanceFindsViolations(t *testing.T) {
	run := func(t *testing.T, m *model, tamper func(*model) error) (results []checkreport.Result, journaled int) {
		suite := conformance.Suite{
			Node: tamperingNode{m, tamper}, Manager: m.manager, Device: m.vf(t, 0), Peer: m.vf(t, 1), VLAN: conformanceVLAN,
			Journal: func(device.Device, types.DeviceConfig) (func() error, error) {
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
		require.Contains(t, results[0].Reason, "the VFs are in VLANs 7 and 0")
		require.Greater(t, len(results), 1, "the VF is restored, so the suite continues")
		require.Zero(t, journaled)

		results, _ = run(t, m, func(m *model) error { return m.SetTrust(0, true) })
		require.Contains(t, results[0].Reason, "is not restored: VF table was")
		require.Len(t, results, 1)
	})
}

// TestLabConformance runs the suite on the real igb driver, and checks the igb model against the results.
func TestLabConformance(t *testing.T) {
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	l := startLab(t, log.Handler())
	host, err := conformance.NewHost(log, "/sys", podnet.New(log, podnet.Config{}))
	require.NoError(t, err)
	defer host.Close()
	suite := conformance.Suite{Node: host, Manager: l.Manager, Device: l.device(t, 2), Peer: l.device(t, 3), VLAN: conformanceVLAN}
	results := suite.Run(t.Context())
	modeled := conformanceOf(t, cardmodel.IGB(), false)
	for i, r := range results {
		t.Logf("conformance: %+v", r)
		assert.Equal(t, modeled[i].Outcome, r.Outcome, "%s: %s", r.Feature, r.Reason)
		assert.Equal(t, modeled[i].FramePassed && r.Feature != "vfio-pci", r.FramePassed, r.Feature)
	}
	require.Len(t, results, len(modeled))
}
