// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

const adminsMAC = "02:aa:00:00:00:01"

// onCard runs a subtest in virtual time on a card with three VFs.
func onCard(t *testing.T, card cardmodel.Card, test func(*testing.T, *model)) {
	t.Run(card.Name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, newModel(t, card, 3)) })
	})
}

func inNetwork(n types.Network) types.DeviceConfig {
	return types.DeviceConfig{Network: "lan", Joined: &n}
}

func (m *model) rebindVF(t *testing.T, id int) {
	for _, file := range []string{"unbind", "bind"} {
		require.NoError(t, m.WriteAttribute(filepath.Join(m.Card.VFDriver, file), cardmodel.VFAddr(id)))
	}
}

func (m *model) drift(t *testing.T, d device.Extended, cfg types.DeviceConfig) error {
	return m.manager.Check(t.Context(), []types.Prepared{{Device: d, Config: cfg}})[0]
}

// restart returns the device as another agent reads it from the store.
func (m *model) restart(t *testing.T, d device.Extended, store device.Store) device.Extended {
	data, err := d.Encode(store)
	require.NoError(t, err)
	m.start(Params{Owners: m.manager.owners})
	d, err = devicetest.From(m.manager.Decode(data, store))
	require.NoError(t, err)
	return d
}

func TestSpoofCheckPassesFrames(t *testing.T) {
	for name, tc := range map[string]struct {
		foundOn  bool
		foundMAC string
		cfg      types.DeviceConfig
	}{
		"requested":                     {cfg: inNetwork(types.Network{VF: types.VFRights{SpoofCheck: new(true)}})},
		"found on":                      {foundOn: true},
		"found on with another address": {foundOn: true, foundMAC: adminsMAC},
	} {
		t.Run(name, func(t *testing.T) {
			onCard(t, cardmodel.MLX5(), func(t *testing.T, m *model) {
				require.NoError(t, m.SetSpoofCheck(0, tc.foundOn))
				require.NoError(t, m.SetMAC(0, tc.foundMAC))
				before := m.Node.State(0)
				m.claim(t, 1, types.DeviceConfig{})
				d := m.claim(t, 0, tc.cfg)
				require.NoError(t, m.Node.Send(0, 1))

				require.NoError(t, m.SetMAC(0, ""))
				require.ErrorContains(t, m.drift(t, d, tc.cfg), "the PF has it with address none")
				d, err := devicetest.From(m.restart(t, d, device.ClaimStatus).Setup(t.Context(), tc.cfg))
				require.NoError(t, err)
				require.NoError(t, m.Node.Send(0, 1), "Prepare repairs the entry while the VF is in its pod")

				require.NoError(t, m.release(t.Context(), d, tc.cfg))
				require.Equal(t, before, m.Node.State(0))
			})
		})
	}
	// Intel's PFs check by default and learn the address, so pods can still change theirs.
	onCard(t, cardmodel.ICE(), func(t *testing.T, m *model) {
		m.claim(t, 0, types.DeviceConfig{})
		require.NoError(t, m.ChooseMAC(0, adminsMAC))
	})
}

func TestSwitchdev(t *testing.T) {
	onCard(t, cardmodel.MLX5Switchdev(), func(t *testing.T, m *model) {
		var none types.DeviceConfig
		free := m.vf(t, 1)
		require.Empty(t, m.faults(t, free, none))
		attrs := plainAttrs(free.Info().Attributes())
		require.Equal(t, []any{"switchdev", "rep1"}, []any{attrs["eswitchMode"], attrs["representor"]})

		for _, cfg := range []types.DeviceConfig{
			withVLAN(5), inNetwork(types.Network{VF: types.VFRights{Trust: new(true)}}),
			inNetwork(types.Network{VF: types.VFRights{LinkState: v2alpha1.LinkStateDisable}}),
		} {
			_, err := free.Setup(t.Context(), cfg)
			require.ErrorContains(t, err, "the PF is in switchdev mode")
		}

		d := m.claim(t, 1, none)
		require.Empty(t, m.faults(t, d, none))
		m.SetRepresentorUp(1, false)
		require.Equal(t, []types.Fault{{Cause: types.CauseNoCarrier, Of: types.OfVF,
			Message: "its representor rep1 is down; to fix it: connect it to a switch, and run ip link set rep1 up"}}, m.faults(t, d, none))
		require.Empty(t, m.faults(t, d, types.DeviceConfig{AllocateOnly: true}), "the CNI plugin sets it up")
		require.Empty(t, m.faults(t, free, none))
	})
}

func TestInfiniBand(t *testing.T) {
	cfg := types.DeviceConfig{RDMA: true}
	bare := cardmodel.MLX5InfiniBand()
	bare.Name = "without IPoIB"
	bare.NoIPoIB = true
	for _, card := range []cardmodel.Card{cardmodel.MLX5InfiniBand(), bare} {
		onCard(t, card, func(t *testing.T, m *model) {
			free := m.vf(t, 0)
			before := m.Node.State(0)
			require.Equal(t, "infiniband", plainAttrs(free.Info().Attributes())["linkType"])
			require.ErrorContains(t, free.Validate(withVLAN(5)), "is an InfiniBand VF, which has no VLANs")
			require.Equal(t, card.NoIPoIB, free.Validate(types.DeviceConfig{}) != nil)

			d := m.restart(t, m.claim(t, 0, cfg), device.Journal)
			require.Equal(t, card.NoIPoIB, d.Link().IsZero())
			require.NoError(t, m.CheckRDMACM(0, m.pod.Path))
			require.NoError(t, m.drift(t, d, cfg))
			require.Empty(t, m.faults(t, d, cfg), "the table shows the PF's address for each VF, which is no duplicate")

			write := func(addr, rdmaFile, value string) {
				path := filepath.Join(m.Sysfs, "bus/pci/devices", addr, "infiniband", rdmaFile)
				require.NoError(t, os.WriteFile(path, []byte(value), 0))
			}
			write(cardmodel.PFAddr, "mlx5_0/ports/1/state", "2: INIT")
			require.Contains(t, fmt.Sprint(m.faults(t, d, cfg)), "check the cable and the subnet manager")

			require.NoError(t, m.release(t.Context(), d, cfg))
			require.Equal(t, before, m.Node.State(0))

			write(cardmodel.VFAddr(1), "mlx5_2/node_guid", "0000:0000:0000:0000")
			s, err := m.manager.scan()
			require.NoError(t, err)
			require.Len(t, s.Skipped, 1)
			require.Contains(t, s.Skipped[0].Reason, "it has no InfiniBand GUID")
		})
	}
}

func TestResetAffectsNoOtherVF(t *testing.T) {
	onCard(t, cardmodel.ICE(), func(t *testing.T, m *model) {
		stuck := m.vf(t, 1)
		m.Reset(1, time.Hour)
		var waiting sync.WaitGroup
		defer waiting.Wait()
		waiting.Go(func() {
			_, err := stuck.Setup(t.Context(), withVLAN(6))
			assert.ErrorContains(t, err, "the PF does not report the VF")
		})
		synctest.Wait()

		start := time.Now()
		d, err := devicetest.From(m.vf(t, 0).Setup(t.Context(), withVLAN(5)))
		require.NoError(t, err)
		require.NoError(t, m.drift(t, d, withVLAN(5)))
		require.Empty(t, m.faults(t, d, withVLAN(5)))
		require.NoError(t, m.release(t.Context(), d, withVLAN(5)))
		require.Zero(t, time.Since(start))
		require.Equal(t, types.CauseFailing, m.faults(t, stuck, types.DeviceConfig{})[0].Cause)
	})
}

// A table without any entry must not be taken for a PF without a table, whose VFs have no VLAN to restore.
func TestResetOfAllVFsKeepsTheirVLANs(t *testing.T) {
	onCard(t, cardmodel.Ionic(), func(t *testing.T, m *model) {
		require.NoError(t, m.SetVLAN(0, 9, 0, false))
		resetAll := func() {
			for id := range 3 {
				m.Reset(id, time.Second)
			}
		}
		resetAll()
		d := m.claim(t, 0, withVLAN(5))
		require.Equal(t, 5, m.Entry(0).VLAN)
		resetAll()
		assert.Error(t, m.drift(t, d, withVLAN(5)), "the VLAN cannot be verified")
		require.NoError(t, m.release(t.Context(), d, withVLAN(5)))
		require.Equal(t, 9, m.Entry(0).VLAN)
	})
}

// resettingKernel starts a reset of the VF just before its next VLAN request.
type resettingKernel struct {
	modelKernel
	once *sync.Once
}

func (k resettingKernel) SetVFVLAN(pf, vf int, s VFSettings) error {
	k.once.Do(func() { k.node.Reset(vf, time.Second) })
	return k.modelKernel.SetVFVLAN(pf, vf, s)
}

func TestInvalidArgumentDuringResetIsRetried(t *testing.T) {
	onCard(t, cardmodel.I40E(), func(t *testing.T, m *model) {
		m.manager.kernel = resettingKernel{m.kernel, &sync.Once{}}
		m.claim(t, 0, withVLAN(5))
		require.Equal(t, 5, m.Entry(0).VLAN)
	})
}

func TestRefusalNamesItsCause(t *testing.T) {
	onCard(t, cardmodel.Ionic(), func(t *testing.T, m *model) {
		start := time.Now()
		_, err := m.vf(t, 0).Setup(t.Context(), inNetwork(types.Network{VLAN: 5, VLANPriority: 3}))
		require.ErrorIs(t, err, unix.EINVAL)
		require.ErrorContains(t, err, "the card or its driver ionic does not support this setting or value")
		require.Zero(t, time.Since(start), "an invalid value is not retried")
	})
}

// DPDK on ConnectX uses the RDMA device. An agent that crashes at any write leaves what the next one can release.
func TestRoCEGetsNodeGUID(t *testing.T) {
	cfg := types.DeviceConfig{RDMA: true, Vlan: new(5)}
	onCard(t, cardmodel.MLX5(), func(t *testing.T, m *model) {
		l := m.LinkOf(0)
		l.MTU = 9000
		require.NoError(t, m.SetLink(l))
		before := m.Node.State(0)
		d := m.claim(t, 0, cfg)
		require.NoError(t, m.CheckRDMACM(0, m.pod.Path))
		inPod := m.LinkOf(0)
		require.Equal(t, []any{l.MAC, 9000}, []any{inPod.MAC, inPod.MTU})
		d, err := devicetest.From(m.restart(t, d, device.Journal).Setup(t.Context(), cfg))
		require.NoError(t, err)
		require.Equal(t, inPod, m.LinkOf(0), "the driver is rebound only once")
		require.NoError(t, m.release(t.Context(), d, cfg))
		require.Equal(t, before, m.Node.State(0))

		for _, failing := range []string{"unbind", "bind"} {
			snapshot, err := devicetest.From(m.vf(t, 0).Remember(t.Context(), cfg))
			require.NoError(t, err)
			m.manager.sysfs.write = func(path, value string) error {
				if filepath.Base(path) == failing {
					return unix.EIO
				}
				return m.WriteAttribute(path, value)
			}
			_, err = snapshot.Setup(t.Context(), cfg)
			require.ErrorIs(t, err, unix.EIO)
			require.NoError(t, m.release(t.Context(), m.restart(t, snapshot, device.UncommittedJournal), cfg))
			require.Equal(t, before, m.Node.State(0))
		}
	})
}

func TestVhostWithRDMA(t *testing.T) {
	onCard(t, cardmodel.MLX5(), func(t *testing.T, m *model) {
		cfg := types.DeviceConfig{RDMA: true, Vhost: true}
		exposure, err := device.ExposureOf(m.claim(t, 0, cfg), cfg)
		require.NoError(t, err)
		require.Equal(t, []string{"/dev/infiniband/uverbs1", "/dev/infiniband/rdma_cm", "/dev/vhost-net", "/dev/net/tun"},
			exposure.Nodes)
	})
}

func TestVFIOKeepsAdminMAC(t *testing.T) {
	for _, card := range []cardmodel.Card{cardmodel.MLX5(), cardmodel.Ionic(), cardmodel.SFC()} {
		onCard(t, card, func(t *testing.T, m *model) {
			require.NoError(t, m.SetMAC(0, adminsMAC))
			m.rebindVF(t, 0)
			before := m.Node.State(0)
			require.NoError(t, m.release(t.Context(), m.claim(t, 0, onVFIO(5)), onVFIO(5)))
			require.Equal(t, before, m.Node.State(0))
		})
	}
}

func TestVFIOPinsMAC(t *testing.T) {
	for _, card := range []cardmodel.Card{cardmodel.ICE(), cardmodel.I40E(), cardmodel.IGB(), cardmodel.BNXT()} {
		onCard(t, card, func(t *testing.T, m *model) {
			require.NoError(t, m.kernel.SetUp(m.LinkOf(0).Index)) // the table now shows the interface's address
			mac := m.LinkOf(0).MAC
			d := m.claim(t, 0, onVFIO(0))
			require.Error(t, m.ChooseMAC(0, adminsMAC))
			require.Equal(t, mac, m.Entry(0).MAC)
			require.NoError(t, m.release(t.Context(), d, onVFIO(0)))
			m.claim(t, 0, types.DeviceConfig{})
			require.NoError(t, m.ChooseMAC(0, adminsMAC), "a later pod with the right can choose its address")
		})
	}
}

func TestVFIOUnbindsConcurrently(t *testing.T) {
	onCard(t, cardmodel.MLX5(), func(t *testing.T, m *model) {
		// The model has no VFIO groups, so each VF gets one whose minor number differs.
		for id := range 3 {
			dir := filepath.Join(m.Sysfs, "devices/virtual/vfio", fmt.Sprint(1001+id))
			require.NoError(t, os.MkdirAll(dir, 0o755))
			require.NoError(t, os.WriteFile(filepath.Join(dir, "dev"), fmt.Append(nil, "240:", id), 0o644))
		}
		start := time.Now()
		var all sync.WaitGroup
		for _, d := range []*VFDevice{m.vf(t, 0), m.vf(t, 1), m.vf(t, 2)} {
			all.Go(func() {
				_, err := d.Setup(t.Context(), onVFIO(5))
				assert.NoError(t, err)
			})
		}
		all.Wait()
		require.Equal(t, m.Card.BindTime, time.Since(start))
	})
}

func TestPFInBond(t *testing.T) {
	var none types.DeviceConfig
	onCard(t, cardmodel.MLX5Switchdev(), func(t *testing.T, m *model) {
		m.SetBond(true)
		m.PullCable()
		require.Empty(t, m.faults(t, m.vf(t, 0), none))
		m.SetBond(false)
		require.Contains(t, fmt.Sprint(m.faults(t, m.vf(t, 0), none)), "the bond bond0 of its physical function has no carrier")
	})
	// In legacy mode, a VF uses only its own PF's port.
	onCard(t, cardmodel.MLX5(), func(t *testing.T, m *model) {
		m.SetBond(true)
		m.PullCable()
		require.Contains(t, fmt.Sprint(m.faults(t, m.vf(t, 0), none)), "ens1f0 has no carrier")
		forced := inNetwork(types.Network{VF: types.VFRights{LinkState: v2alpha1.LinkStateEnable}})
		require.Empty(t, m.faults(t, m.claim(t, 1, forced), forced))
	})
}

func TestHostIsNeverUpInClaimsVLAN(t *testing.T) {
	onCard(t, cardmodel.ICE(), func(t *testing.T, m *model) {
		require.NoError(t, m.kernel.SetUp(m.LinkOf(0).Index))
		d, err := devicetest.From(m.vf(t, 0).Setup(t.Context(), withVLAN(5)))
		require.NoError(t, err)
		assert.False(t, m.LinkOf(0).Up, "before the pod")
		require.NoError(t, m.Attach(t.Context(), d, withVLAN(5)))
		require.NoError(t, m.Detach(t.Context(), d))
		assert.False(t, m.LinkOf(0).Up, "after the pod")

		m.Reset(0, time.Minute)
		require.Error(t, m.release(t.Context(), d, withVLAN(5)))
		assert.False(t, m.LinkOf(0).Up, "the VLAN could not be restored")
		time.Sleep(time.Minute)
		require.NoError(t, m.release(t.Context(), d, withVLAN(5)))
		require.True(t, m.LinkOf(0).Up)
	})
}

// Without a VF table, the VF's VLAN is unknown, so Setup always sets it.
func TestVLANIsSetWithoutVFTable(t *testing.T) {
	for _, vlan := range []int{0, 5} {
		node := newNode(t)
		_, d, pf := discovered(t, node, Params{})
		node.kernel.noTable = true
		node.kernel.vfs[pf][0] = VFSettings{VLAN: 9}
		prepared, err := devicetest.From(d.Setup(t.Context(), withVLAN(vlan)))
		require.NoError(t, err)
		require.Equal(t, vlan, node.kernel.vfs[pf][0].VLAN)
		require.NoError(t, prepared.Free(t.Context(), withVLAN(vlan)))
		require.Zero(t, node.kernel.vfs[pf][0].VLAN)
	}
}

func TestForcedLinkDoesNotHideAPulledCable(t *testing.T) {
	const noCarrier = "ens1f0 has no carrier"
	switchdev := cardmodel.ICE()
	switchdev.Switchdev = true
	onCard(t, switchdev, func(t *testing.T, m *model) {
		var none types.DeviceConfig
		d := m.claim(t, 0, none)
		require.NoError(t, m.SetLinkState(0, nl.IFLA_VF_LINK_STATE_ENABLE)) // as ice_repr_open does
		require.Empty(t, m.faults(t, d, none))
		m.PullCable()
		require.Contains(t, fmt.Sprint(m.faults(t, d, none)), noCarrier)
	})
	onCard(t, cardmodel.MLX5(), func(t *testing.T, m *model) {
		member := inNetwork(types.Network{VF: types.VFRights{LinkState: v2alpha1.LinkStateEnable}})
		d := m.claim(t, 0, member)
		member.Bond = &types.Bond{}
		m.PullCable()
		require.Contains(t, fmt.Sprint(m.faults(t, d, member)), noCarrier)
	})
}

func TestUsedVFGetsNodeGUID(t *testing.T) {
	cfg := types.DeviceConfig{RDMA: true}
	onCard(t, cardmodel.MLX5(), func(t *testing.T, m *model) {
		for range 2 {
			d := m.claim(t, 0, cfg)
			require.NoError(t, m.CheckRDMACM(0, m.pod.Path))
			require.NoError(t, m.release(t.Context(), d, cfg))
		}
	})
}
