// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

const claimsMAC = "02:bb:00:00:00:01"

// refusingKernel refuses a MAC address as igbvf does, with an error that can also mean that the PF does not answer.
type refusingKernel struct {
	modelKernel
	isPFSilent bool
}

func (k refusingKernel) Restore(index int, want nic.State) error {
	if now, _ := k.Link(index); k.isPFSilent && now.MAC != want.MAC {
		return unix.EADDRNOTAVAIL
	}
	err := k.modelKernel.Restore(index, want)
	if errors.Is(err, unix.EACCES) {
		return unix.EADDRNOTAVAIL
	}
	return err
}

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

func TestMACIsFixedAfterClaimOnlyIfItWasBefore(t *testing.T) {
	for name, cfg := range map[string]types.DeviceConfig{
		"pin": {KeepsMAC: true}, "mac": {MAC: claimsMAC}, "vfio-pci": onVFIO(0),
	} {
		for found, isFixed := range map[string]bool{"fixed": true, "a copy": false} {
			t.Run(name+"/"+found, func(t *testing.T) {
				onCardsThatPin(t, func(t *testing.T, m *model) {
					m.showOwnMAC(t, isFixed)
					before := m.Node.State(0)
					if m.Card.VFDriver != "iavf" {
						m.manager.kernel = refusingKernel{modelKernel: m.kernel}
					}
					d := m.restart(t, m.claim(t, 0, cfg), device.Journal)
					require.True(t, m.Entry(0).Pinned)
					require.NoError(t, m.release(t.Context(), d, cfg))
					require.Equal(t, before, m.Node.State(0))
				})
			})
		}
	}
}

func TestSilentPFIsNotTakenForFixedMAC(t *testing.T) {
	onCard(t, cardmodel.IGB(), func(t *testing.T, m *model) {
		m.showOwnMAC(t, false)
		before := m.Node.State(0)
		cfg := types.DeviceConfig{KeepsMAC: true}
		m.manager.kernel = refusingKernel{modelKernel: m.kernel, isPFSilent: true}
		d := m.restart(t, m.claim(t, 0, cfg), device.Journal)
		require.NoError(t, m.release(t.Context(), d, cfg))
		require.Equal(t, before, m.Node.State(0))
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
