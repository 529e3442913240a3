// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/tuning"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

func TestTuningIsRestoredOnlyIfItMayHaveChanged(t *testing.T) {
	withTuning := func(tuned v2alpha1.NetworkTuning) types.DeviceConfig {
		cfg := inNetwork(types.Network{Link: &types.LinkSettings{Tuning: tuned}})
		cfg.KeepsSettings = true
		return cfg
	}
	rings := v2alpha1.NetworkTuning{Rings: v2alpha1.NetworkRings{Rx: new(int32(64))}}
	coalescing := v2alpha1.NetworkTuning{Coalescing: v2alpha1.NetworkCoalescing{RxUsecs: new(int32(8))}}
	for name, c := range map[string]struct {
		cfg        types.DeviceConfig
		isRestored bool
	}{
		"default pod":           {defaultPod(), false},
		"claim sets coalescing": {withTuning(coalescing), false},
		"claim sets rings":      {withTuning(rings), true},
		"NET_ADMIN":             {types.DeviceConfig{}, true},
		"driver rebind":         {types.DeviceConfig{MAC: claimsMAC, KeepsSettings: true}, true},
	} {
		t.Run(name, func(t *testing.T) {
			onCard(t, cardmodel.BNXT(), func(t *testing.T, m *model) {
				m.keepVF(t, vfFixed)
				before := m.Node.State(0)["rings"]
				d := m.claim(t, 0, c.cfg)
				m.SetRingSize(0, 64)
				require.NoError(t, m.release(t.Context(), d, c.cfg))
				require.Equal(t, c.isRestored, before == m.Node.State(0)["rings"])
			})
		})
	}
}

// stubbornKernel does not restore one setting.
type stubbornKernel struct {
	modelKernel
	setting string
}

func (k stubbornKernel) RestoreSettings(index int, want nic.Settings) error {
	if _, isWanted := want[k.setting]; isWanted {
		return errors.New("the card keeps its " + k.setting)
	}
	return k.modelKernel.RestoreSettings(index, want)
}

func TestLeftTuningIsReportedWhileVFIsPublished(t *testing.T) {
	onCard(t, cardmodel.BNXT(), func(t *testing.T, m *model) {
		leftovers := &tuning.Leftovers{}
		go leftovers.Run(t.Context())
		m.manager.drivers.leftovers = leftovers
		reported := func() []v2alpha1.Problem {
			time.Sleep(time.Minute)
			synctest.Wait()
			problems, _ := leftovers.Problems()
			return problems
		}
		m.keepVF(t, vfFixed)
		cfg := types.DeviceConfig{Vlan: new(5)}
		d := m.claim(t, 0, cfg)
		m.SetRingSize(0, 64)

		m.manager.kernel = stubbornKernel{m.kernel, nic.Features}
		require.ErrorContains(t, m.release(t.Context(), d, cfg), "keeps its features", "offloads are no tuning")
		require.Empty(t, reported())

		m.manager.kernel = stubbornKernel{m.kernel, nic.RingSizes}
		require.NoError(t, m.release(t.Context(), d, cfg))
		require.Zero(t, m.Entry(0).VLAN)
		problems := reported()
		require.Len(t, problems, 1)
		require.Equal(t, v2alpha1.ImpactNotice, problems[0].Impact)
		require.Contains(t, problems[0].Message, d.IfName()+" is published without its original tuning: the card keeps")

		next := m.claim(t, 0, defaultPod())
		require.Equal(t, problems, reported(), "the next pod has the same tuning")
		require.NoError(t, m.release(t.Context(), next, defaultPod()))
		require.Equal(t, problems, reported())

		_, changed := leftovers.Problems()
		m.SetRingSize(0, 2048)
		require.Empty(t, reported())
		<-changed
	})
}
