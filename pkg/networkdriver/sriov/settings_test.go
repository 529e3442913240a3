// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	"k8s.io/utils/ptr"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

func joined(n types.Network) types.DeviceConfig {
	return types.DeviceConfig{Network: "storage", Joined: &n}
}

func asFound() types.VFRights {
	return types.VFRights{Trust: ptr.To(false), SpoofCheck: ptr.To(true), LinkState: "Auto", MinTxRate: ptr.To(0), MaxTxRate: ptr.To(0)}
}

// everything is a network that sets every field of the VF table.
var everything = types.Network{VLAN: 7, VLANPriority: 3, VLANProtocol: "802.1ad",
	VF: types.VFRights{Trust: ptr.To(true), SpoofCheck: ptr.To(false), LinkState: "Enable", MaxTxRate: ptr.To(100)}}

// Setup applies the network's VF settings, and Free restores exactly those.
func TestRights(t *testing.T) {
	node := newNode(t)
	m, d, pf := discovered(t, node, Params{})
	node.kernel.vfs[pf][0] = VFSettings{VLAN: 9, Rights: asFound()}
	prepared, err := devicetest.From(d.Setup(t.Context(), joined(everything)))
	require.NoError(t, err)
	require.Equal(t, []string{"vf 0 vlan 7 qos 3 proto 34984", "vf 0 trust true", "vf 0 spoofchk false", "vf 0 state Enable", "vf 0 rates 0 100"},
		node.kernel.changes, "the VLAN first")
	require.Equal(t, make([]error, 1), m.Check(t.Context(), []types.Prepared{{Device: prepared, Config: joined(everything)}}))

	// Another program changes a VF setting while the pod runs, and the agent restores it.
	_ = node.kernel.SetVFTrust(pf, 0, false)
	require.EqualError(t, m.Check(t.Context(), []types.Prepared{{Device: prepared, Config: joined(everything)}})[0],
		"the PF has it with trust off instead of trust on")
	node.kernel.changes = nil
	_, err = prepared.Setup(t.Context(), joined(everything))
	require.NoError(t, err)
	require.Equal(t, []string{"vf 0 trust true"}, node.kernel.changes)

	// The settings in the record are restored, also after a restart.
	data, err := prepared.Encode(device.ClaimStatus)
	require.NoError(t, err)
	restored, err := devicetest.From(m.Decode(data, device.ClaimStatus))
	require.NoError(t, err)
	require.NoError(t, release(t.Context(), restored, joined(everything)))
	require.Equal(t, VFSettings{VLAN: 9, Rights: asFound()}, node.kernel.vfs[pf][0])
}

// Rates that the PF rounded are accepted, also after a restart. Other differences are not.
func TestRatesInSteps(t *testing.T) {
	node := newNode(t)
	m, d, pf := discovered(t, node, Params{})
	node.kernel.vfs[pf][0] = VFSettings{Rights: asFound()}
	node.kernel.round = func(mbits int) int { return mbits / 50 * 50 }
	cfg := joined(types.Network{VF: types.VFRights{MaxTxRate: ptr.To(120)}})
	prepared, err := devicetest.From(d.Setup(t.Context(), cfg))
	require.NoError(t, err)
	require.Equal(t, 100, *node.kernel.vfs[pf][0].Rights.MaxTxRate)
	data, err := prepared.Encode(device.ClaimStatus)
	require.NoError(t, err)
	restored, err := devicetest.From(m.Decode(data, device.ClaimStatus))
	require.NoError(t, err)
	require.Equal(t, make([]error, 2), m.Check(t.Context(), []types.Prepared{{Device: prepared, Config: cfg}, {Device: restored, Config: cfg}}))
	again, err := devicetest.From(prepared.Setup(t.Context(), cfg))
	require.NoError(t, err)
	require.Equal(t, prepared, again)

	// An outside change counts as drift, and so does a recorded rate that rounding does not explain.
	changed := 90
	node.kernel.vfs[pf][0] = VFSettings{Rights: types.VFRights{MinTxRate: ptr.To(0), MaxTxRate: &changed}}
	require.EqualError(t, m.Check(t.Context(), []types.Prepared{{Device: restored, Config: cfg}})[0],
		"the PF has it with minTxRate 0 Mbit/s and maxTxRate 90 Mbit/s instead of minTxRate as it is and maxTxRate 100 Mbit/s")
	forged := *restored.(*VFDevice)
	for _, rate := range []int{0, 4000} {
		forged.Rates = &Rates{MaxTx: rate}
		changed = rate
		require.ErrorContains(t, m.Check(t.Context(), []types.Prepared{{Device: &forged, Config: cfg}})[0], "maxTxRate 120 Mbit/s")
	}

	// If the PF ignores a rate limit, Setup fails and undoes all settings.
	node.kernel.vfs[pf][0] = VFSettings{VLAN: 9, Rights: asFound()}
	node.kernel.round = func(int) int { return 0 }
	_, err = d.Setup(t.Context(), cfg)
	require.ErrorContains(t, err, "set minTxRate as it is and maxTxRate 120 Mbit/s of VF 0 on PF ens1f0: the PF set it to minTxRate 0 Mbit/s and maxTxRate 0 Mbit/s")
	require.Equal(t, VFSettings{VLAN: 9, Rights: asFound()}, node.kernel.vfs[pf][0])
}

// VF settings that the claim does not request are not restored, even if they change meanwhile.
func TestRightsThatAreNotAskedFor(t *testing.T) {
	node := newNode(t)
	_, d, pf := discovered(t, node, Params{})
	node.kernel.vfs[pf][0] = VFSettings{Rights: asFound()}
	cfg := joined(types.Network{VF: types.VFRights{Trust: ptr.To(true)}})
	prepared, err := devicetest.From(d.Setup(t.Context(), cfg))
	require.NoError(t, err)
	_ = node.kernel.SetVFSpoofCheck(pf, 0, false)
	require.NoError(t, release(t.Context(), prepared, cfg))
	want := asFound()
	want.SpoofCheck = ptr.To(false)
	require.Equal(t, VFSettings{Rights: want}, node.kernel.vfs[pf][0])
}

// All VF settings that a CNI plugin changed are restored, but only from the journal, because the claim status may be
// forged.
func TestRightsThatAPluginLeaves(t *testing.T) {
	node := newNode(t)
	m, d, pf := discovered(t, node, Params{})
	found := VFSettings{VLAN: 9, Rights: asFound()}
	left := VFSettings{VLAN: 5, Rights: everything.VF}
	left.Rights.MinTxRate = ptr.To(50)
	node.kernel.vfs[pf][0] = found
	cfg := types.DeviceConfig{AllocateOnly: true}
	dev, err := devicetest.From(d.Remember(t.Context(), cfg))
	require.NoError(t, err)
	require.Empty(t, node.kernel.changes)
	record, err := dev.Encode(device.ClaimStatus)
	require.NoError(t, err)
	note, err := dev.Encode(device.Journal)
	require.NoError(t, err)

	node.kernel.vfs[pf][0] = left
	recorded, err := devicetest.From(m.Decode(record, device.ClaimStatus))
	require.NoError(t, err)
	require.NoError(t, release(t.Context(), recorded, cfg))
	require.Equal(t, VFSettings{VLAN: 9, Rights: left.Rights}, node.kernel.vfs[pf][0])
	node.kernel.vfs[pf][0] = left
	updated, err := recorded.(*VFDevice).withJournalData(note)
	require.NoError(t, err)
	require.NoError(t, release(t.Context(), device.From(updated), cfg))
	require.Equal(t, found, node.kernel.vfs[pf][0])
}

// A forged record cannot restore a VF setting that the configuration does not change. Such a setting would persist for
// later pods.
func TestForgedRights(t *testing.T) {
	for _, cfg := range []types.DeviceConfig{{}, joined(types.Network{VF: types.VFRights{MaxTxRate: ptr.To(100)}})} {
		node := newNode(t)
		m, d, pf := discovered(t, node, Params{})
		node.kernel.vfs[pf][0] = VFSettings{Rights: asFound()}
		prepared, err := devicetest.From(d.Setup(t.Context(), cfg))
		require.NoError(t, err)
		forged := *prepared.(*VFDevice)
		original := *forged.Original
		original.VF.Rights.Trust = ptr.To(true)
		original.VF.Rights.SpoofCheck = ptr.To(false)
		original.VF.Rights.LinkState = "Disable"
		forged.Original = &original
		data, err := forged.Encode(device.ClaimStatus)
		require.NoError(t, err)
		restored, err := devicetest.From(m.Decode(data, device.ClaimStatus))
		require.NoError(t, err)
		require.NoError(t, release(t.Context(), restored, cfg))
		require.Equal(t, VFSettings{Rights: asFound()}, node.kernel.vfs[pf][0])
	}
}

// If the PF refuses one setting, all are undone.
func TestRightsFail(t *testing.T) {
	for _, what := range []string{"trust true", "spoofchk false", "state Enable", "rates 0 100"} {
		t.Run(what, func(t *testing.T) {
			node := newNode(t)
			_, d, pf := discovered(t, node, Params{})
			before := VFSettings{VLAN: 9, QoS: 1, Rights: asFound()}
			node.kernel.vfs[pf][0] = before
			node.kernel.refuseRights = func(w string) error {
				if w == what {
					return unix.EOPNOTSUPP
				}
				return nil
			}
			_, err := d.Setup(t.Context(), joined(everything))
			require.ErrorIs(t, err, unix.EOPNOTSUPP)
			require.ErrorContains(t, err, "of VF 0 on PF ens1f0")
			require.Equal(t, before, node.kernel.vfs[pf][0])
		})
	}
}

// VF settings that cannot be restored are refused before anything is changed. So is an MTU above that of the PF.
func TestSettingsThatCannotBeRestored(t *testing.T) {
	node := newNode(t)
	_, d, pf := discovered(t, node, Params{})
	node.kernel.vfs[pf][0] = VFSettings{VLAN: 9}
	refused := func(n types.Network, want string) {
		t.Helper()
		_, err := d.Setup(t.Context(), joined(n))
		require.ErrorContains(t, err, want)
		require.Empty(t, node.kernel.changes)
	}
	refused(everything, "vf: the PF does not report the VF settings [trust spoofCheck linkState minTxRate and maxTxRate]")
	refused(types.Network{MTU: 1501}, "mtu: 1501 is more than the MTU of its PF ens1f0, 1500")
	node.kernel.noTable = true
	refused(types.Network{VF: types.VFRights{Trust: ptr.To(true)}}, "vf: ")

	_, err := d.Setup(t.Context(), joined(types.Network{MTU: 1500}))
	require.NoError(t, err)
}
