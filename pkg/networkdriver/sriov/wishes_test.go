// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

func TestWishedCountRemovesNoVF(t *testing.T) {
	for _, wished := range []int32{2, 4, 6} {
		synctest.Test(t, func(t *testing.T) {
			node := newNode(t)
			numVFs := filepath.Join(bus, pfAddr, "sriov_numvfs")
			node.write(numVFs, "4")
			config := sriovConfig()
			config.Wished = []v2alpha1.SRIOVDeviceConfig{{IfName: pfName, VfCount: wished}}
			r := run(t, node.manager(Params{Config: config, NodeIPs: knownNodeIPs}))
			after(2 * hangLimit)
			require.Equal(t, "4", node.read(numVFs))
			for _, s := range r.published() {
				require.Len(t, s.Devices, 2, "no VF is unpublished even for a moment")
			}
			if wished <= 4 {
				require.Empty(t, r.last().Problems)
				return
			}
			require.Len(t, r.last().Problems, 1)
			require.Equal(t, "wishes.vfCount", r.last().Problems[0].Field)
			require.Regexp(t, "6 VFs are wanted and it has 4, .* create --resize", r.last().Problems[0].Message)
		})
	}
}

func TestWishedResizeWaits(t *testing.T) {
	for _, wished := range []int32{2, 6} {
		synctest.Test(t, func(t *testing.T) {
			m := newModel(t, cardmodel.I40E(), 4)
			w := &workloads{}
			params := w.params(v2alpha1.SRIOVDeviceConfig{})
			params.Config.Ifaces = nil
			params.Config.Wished = []v2alpha1.SRIOVDeviceConfig{
				{IfName: pfName, VfCount: wished, Resize: v2alpha1.ResizeWhenFree},
			}
			params.Owners = m.manager.owners
			m.start(params)
			held := m.claim(t, 0, types.DeviceConfig{})
			w.byDevice.Store(held.Info().Name, "a/app")
			r := run(t, m.manager)
			after(hangLimit)
			require.Empty(t, r.last().Problems)
			require.Len(t, r.last().Devices, 4, "the PF keeps serving while a pod uses it")

			require.NoError(t, m.release(t.Context(), held, types.DeviceConfig{}))
			w.byDevice.Clear()
			after(2 * hangLimit)
			require.Equal(t, v2alpha1.PFConfigured, r.last().PFs[0].State)
			require.Len(t, r.last().Devices, int(wished))
		})
	}
}

func TestWrittenEntriesWinOverWishes(t *testing.T) {
	node := newTree(t)
	const unset, tooSmall = "0000:0a:00.0", "0000:0b:00.0"
	node.pf(pfAddr, pfName, 7)
	node.pf(unset, "ens2f0", 7)
	node.pf(tooSmall, "ens3f0", 1)
	config := sriovConfig(v2alpha1.SRIOVDeviceConfig{IfName: "ens2f0"}, v2alpha1.SRIOVDeviceConfig{IfName: "ens3f0"})
	config.PFSelectors = []v2alpha1.SRIOVPFSelector{{Drivers: []string{"igb"}, VfCount: 2}}
	for _, name := range []string{pfName, "ens2f0", "ens3f0", "typo"} {
		config.Wished = append(config.Wished, v2alpha1.SRIOVDeviceConfig{IfName: name, VfCount: 5})
	}
	var fields []string
	for _, p := range provision(t, node.manager(Params{Config: config, NodeIPs: knownNodeIPs})) {
		fields = append(fields, p.Field)
	}
	require.ElementsMatch(t, []string{"wishes.vfCount", "wishes.ifName"}, fields, "no written entry is blamed")
	for addr, want := range map[string]string{pfAddr: "2", unset: "5"} {
		require.Equal(t, want, node.read(filepath.Join(bus, addr, "sriov_numvfs")), addr)
	}
}
