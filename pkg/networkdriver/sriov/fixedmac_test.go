// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

const claimsMAC = "02:bb:00:00:00:01"

// showOwnMAC makes the VF table show the address of the first VF's interface, either as a fixed address or as a copy.
func (m *model) showOwnMAC(t *testing.T, isFixed bool) {
	if isFixed {
		require.NoError(t, m.SetMAC(0, adminsMAC))
		m.rebindVF(t, 0)
	}
	require.NoError(t, m.manager.setUp(t.Context(), cardmodel.VFAddr(0)))
	require.Equal(t, m.LinkOf(0).MAC, m.Entry(0).MAC)
	require.Equal(t, isFixed, m.Entry(0).Pinned)
}

// onFixedAndCopiedMAC runs a test on each card that pins, for both origins of an address in the VF table.
func onFixedAndCopiedMAC(t *testing.T, test func(t *testing.T, m *model, mac string)) {
	for origin, isFixed := range map[string]bool{"fixed": true, "a copy": false} {
		t.Run(origin, func(t *testing.T) {
			onCardsThatPin(t, func(t *testing.T, m *model) {
				m.showOwnMAC(t, isFixed)
				test(t, m, m.LinkOf(0).MAC)
			})
		})
	}
}

func (m *model) requireFixed(t *testing.T, mac string) {
	t.Helper()
	require.Equal(t, mac, m.LinkOf(0).MAC)
	require.Equal(t, mac, m.Entry(0).MAC)
	require.True(t, m.Entry(0).Pinned)
}

func (m *model) runDefaultPod(t *testing.T) {
	require.NoError(t, m.release(t.Context(), m.claim(t, 0, defaultPod()), defaultPod()))
}

func TestReleaseLeavesPossiblyFixedMAC(t *testing.T) {
	for name, cfg := range map[string]types.DeviceConfig{
		"pin": defaultPod(), "mac": {MAC: claimsMAC}, "vfio-pci": onVFIO(0),
	} {
		t.Run(name, func(t *testing.T) {
			onFixedAndCopiedMAC(t, func(t *testing.T, m *model, mac string) {
				d := m.restart(t, m.claim(t, 0, cfg), device.Journal)
				require.True(t, m.Entry(0).Pinned)
				require.NoError(t, m.release(t.Context(), d, cfg))
				m.requireFixed(t, mac)
			})
		})
	}
}

func TestPodGetsAnotherMACAfterDefaultPod(t *testing.T) {
	onFixedAndCopiedMAC(t, func(t *testing.T, m *model, mac string) {
		m.runDefaultPod(t)
		m.requireFixed(t, mac)
		cfg := types.DeviceConfig{MAC: claimsMAC, MACIsDerived: true}
		d := m.restart(t, m.claim(t, 0, cfg), device.Journal)
		require.Equal(t, claimsMAC, m.LinkOf(0).MAC)
		require.NoError(t, m.release(t.Context(), d, types.DeviceConfig{}))
		m.requireFixed(t, mac)
	})
}

func TestPodMayChangeMACAfterDefaultPod(t *testing.T) {
	spoofing := inNetwork(types.Network{AllowSpoofing: true})
	spoofing.KeepsMAC = true
	for name, cfg := range map[string]types.DeviceConfig{"NET_ADMIN": {}, "allowSpoofing": spoofing} {
		t.Run(name, func(t *testing.T) {
			onFixedAndCopiedMAC(t, func(t *testing.T, m *model, mac string) {
				m.runDefaultPod(t)
				require.Error(t, m.ChooseMAC(0, claimsMAC))
				peer := m.claim(t, 1, types.DeviceConfig{})
				d := m.restart(t, m.claim(t, 0, cfg), device.ClaimStatus) // The journal is lost.
				require.NoError(t, m.Send(t.Context(), peer, cfg, d), "the VF still gets its own frames")
				require.NoError(t, m.ChooseMAC(0, claimsMAC))
				require.NoError(t, m.drift(t, d, cfg))
				require.NoError(t, m.release(t.Context(), d, cfg))
				m.requireFixed(t, mac)
			})
		})
	}
}

// Release 0.13.0 stored the result of its experiment, and cleared no entry.
func TestFixedMACOfEarlierRelease(t *testing.T) {
	for name, cfg := range map[string]types.DeviceConfig{"pin": defaultPod(), "mac": {MAC: claimsMAC}} {
		t.Run(name, func(t *testing.T) {
			onCardsThatPin(t, func(t *testing.T, m *model) {
				m.showOwnMAC(t, true)
				before := m.Node.State(0)
				data, err := m.claim(t, 0, cfg).Encode(device.Journal)
				require.NoError(t, err)
				require.NotContains(t, string(data), "clearedMAC")
				m.start(Params{Owners: m.manager.owners})
				d, err := m.manager.Decode(append([]byte(`{"fixedMAC":true,`), data[1:]...), device.Journal)
				require.NoError(t, err)
				require.NoError(t, m.release(t.Context(), device.From(d), cfg))
				require.Equal(t, before, m.Node.State(0))
			})
		})
	}
}

// The executor releases nothing after such a failure.
func TestFailedPinKeepsFixedMAC(t *testing.T) {
	onCard(t, cardmodel.ICE(), func(t *testing.T, m *model) {
		m.showOwnMAC(t, true)
		before := m.Node.State(0)
		m.manager.kernel = pinRefusingKernel{m.kernel, new(1)}
		_, err := m.vf(t, 0).Setup(t.Context(), defaultPod())
		require.ErrorIs(t, err, unix.EIO)
		require.Equal(t, before, m.Node.State(0))
	})
}

// The caller gives up while the pin waits for the reset that the VLAN has caused.
func TestInterruptedSetupIsUndone(t *testing.T) {
	onCard(t, cardmodel.ICE(), func(t *testing.T, m *model) {
		m.showOwnMAC(t, true)
		before := m.Node.State(0)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		_, err := m.vf(t, 0).Setup(ctx, defaultPod())
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.False(t, device.IsNotUndone(err))
		time.Sleep(settleTime)
		require.Equal(t, before, m.Node.State(0))
	})
}

// stickyVLANKernel fails to clear a VLAN.
type stickyVLANKernel struct{ pinRefusingKernel }

func (k stickyVLANKernel) SetVFVLAN(pf, vf int, s VFSettings) error {
	if s.VLAN == 0 {
		return unix.EIO
	}
	return k.pinRefusingKernel.SetVFVLAN(pf, vf, s)
}

func TestFailedUndoKeepsHostOutOfVLAN(t *testing.T) {
	onCard(t, cardmodel.ICE(), func(t *testing.T, m *model) {
		m.showOwnMAC(t, true)
		require.True(t, m.LinkOf(0).Up)
		m.manager.kernel = stickyVLANKernel{pinRefusingKernel{m.kernel, new(1)}}
		_, err := m.vf(t, 0).Setup(t.Context(), defaultPod())
		require.True(t, device.IsNotUndone(err), err)
		require.False(t, m.LinkOf(0).Up)
	})
}

func TestFailedSetupKeepsFixedMAC(t *testing.T) {
	onCardsThatPin(t, func(t *testing.T, m *model) {
		m.showOwnMAC(t, true)
		before := m.Node.State(0)
		cfg := types.DeviceConfig{MAC: claimsMAC}
		snapshot, err := devicetest.From(m.vf(t, 0).Remember(t.Context(), cfg))
		require.NoError(t, err)
		m.manager.sysfs.write = func(path, value string) error {
			if filepath.Base(path) == "bind" {
				return unix.EIO
			}
			return m.WriteAttribute(path, value)
		}
		_, err = snapshot.Setup(t.Context(), cfg)
		require.ErrorIs(t, err, unix.EIO)
		m.manager.sysfs.write = m.WriteAttribute
		require.NoError(t, m.release(t.Context(), snapshot, cfg))
		require.Equal(t, before, m.Node.State(0))
	})
}

func TestTrustedVFWithFixedMACIsOpen(t *testing.T) {
	onCardsThatPin(t, func(t *testing.T, m *model) {
		require.NoError(t, errors.Join(m.SetTrust(0, true), m.SetTrust(1, true)))
		untrusting := inNetwork(types.Network{VF: types.VFRights{Trust: new(false)}})
		for id, cfg := range []types.DeviceConfig{{}, untrusting, {}} {
			cfg.MAC = randomMAC()
			d := m.restart(t, m.claim(t, id, cfg), device.Journal)
			require.Equal(t, id == 0, m.AcceptsMACFilter(id))
			require.Equal(t, id == 0, overhears(d, cfg) != "", id)
		}
	})
}
