// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

func knownNodeIPs() ([]netip.Addr, <-chan struct{}) {
	return []netip.Addr{netip.MustParseAddr("192.0.2.1")}, nil
}

func (r *running) last() types.Snapshot {
	all := r.published()
	return all[len(all)-1]
}

// pfStates provisions the PFs and returns their states.
func pfStates(t *testing.T, m *Manager) []v2alpha1.PFStatus {
	t.Helper()
	provision(t, m)
	pfs, _ := m.provisioner.provision(t.Context())
	m.provisioner.await(t)
	return pfs
}

// Creation that takes longer than the limit for a hang is progress as long as VFs appear.
func TestSlowCreationShowsProgress(t *testing.T) {
	for _, card := range []cardmodel.Card{cardmodel.MLX5(), cardmodel.I40E()} {
		t.Run(card.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const count = 12
				card.CreateTime *= 20 // as long as for 240 VFs
				m := newModel(t, card, 0)
				m.start(Params{Config: sriovConfig(v2alpha1.SRIOVDeviceConfig{IfName: cardmodel.PFName, VfCount: count})})
				r := run(t, m.manager)
				after(count*card.CreateTime + time.Second)

				progress := map[int32]bool{}
				for _, s := range r.published() {
					require.Empty(t, s.Problems)
					if len(s.PFs) == 1 && s.PFs[0].State == v2alpha1.PFChanging {
						require.Equal(t, fmt.Sprintf("PF ens1f0: creating 12 VFs; %d exist", s.PFs[0].VFs), s.PFs[0].Message)
						progress[s.PFs[0].VFs] = true
					}
				}
				require.Greater(t, len(progress), int(hangLimit/rescan.PollInterval))
				require.Len(t, r.last().Devices, count)
				require.Equal(t, []v2alpha1.PFStatus{
					{Entry: "sriov.ifaces[0]", Name: cardmodel.PFName, VFs: count, State: v2alpha1.PFConfigured},
				}, r.last().PFs)
			})
		})
	}
}

func TestPFSelectorWithNames(t *testing.T) {
	node := newTree(t)
	const otherName, otherDriver = "0000:0a:00.0", "0000:0b:00.0"
	node.pf(pfAddr, pfName, 7)
	node.pf(otherName, "ens2f0", 7)
	node.pf(otherDriver, "ens3f0", 7)
	node.bind(otherDriver, "ice")
	config := sriovConfig()
	config.PFSelectors = []v2alpha1.SRIOVPFSelector{{Drivers: []string{"igb"}, IfNames: []string{pfName, "ens3f0"}, VfCount: 2}}
	provision(t, node.manager(Params{Config: config}))
	for addr, want := range map[string]string{pfAddr: "2", otherName: "0", otherDriver: "0"} {
		require.Equal(t, want, node.read(filepath.Join(bus, addr, "sriov_numvfs")), addr)
	}
}

func TestPFSelectors(t *testing.T) {
	node := newTree(t)
	const uplink, other, named, passed = "0000:01:00.0", "0000:0a:00.0", "0000:0b:00.0", "0000:0c:00.0"
	node.kernel.routes = []int{node.pf(uplink, "eno1", 7)}
	node.pf(pfAddr, pfName, 7)
	node.pf(other, "ens2f0", 7)
	node.bind(other, "ice")
	node.pf(named, "ens3f0", 7)
	node.pf(passed, "ens4f0", 7)
	_, err := node.owners.Claim(nic.PCI(passed).Key(), nicowner.Owner{Program: "other", For: "a pod"})
	require.NoError(t, err)
	config := sriovConfig(v2alpha1.SRIOVDeviceConfig{IfName: "altens3f0", VfCount: 1},
		v2alpha1.SRIOVDeviceConfig{IfName: "ens3f0", VfCount: 5})
	config.PFSelectors = []v2alpha1.SRIOVPFSelector{
		{PciAddrs: []string{"0A:00.0"}, Drivers: []string{"ice"}, VfCount: 2},
		{VendorIDs: []string{"8086"}, DeviceIDs: []string{"0x10C9"}, VfCount: 3, MTU: 9000},
		{VendorIDs: []string{"8086"}, Drivers: []string{"i40e"}, VfCount: 4},
	}

	counts := func() (counts string) {
		for _, addr := range []string{uplink, pfAddr, other, named, passed} {
			counts += node.read(filepath.Join(bus, addr, "sriov_numvfs"))
		}
		return counts
	}
	provision(t, node.manager(Params{Config: config}))
	require.Equal(t, "00010", counts(), "selectors wait for the node's addresses")

	pfs := pfStates(t, node.manager(Params{Config: config, NodeIPs: knownNodeIPs}))
	require.Equal(t, "03210", counts())
	require.Len(t, pfs, 7)
	for i, want := range []struct{ state, message string }{
		{"sriov.ifaces[0] ens3f0 Configured", ""},
		{"sriov.ifaces[1] ens3f0 Failed", "sriov.ifaces[0] already configures this PF"},
		{"sriov.pfSelectors[0] ens2f0 Configured", ""},
		{"sriov.pfSelectors[1] eno1 Skipped", "own network: it carries a default route"},
		{"sriov.pfSelectors[1] ens1f0 Configured", ""},
		{"sriov.pfSelectors[1] ens4f0 Waiting", "other has it for a pod"},
		{"sriov.pfSelectors[2]  Skipped", `0000:0a:00.0 (vendor 0x8086, device 0x10c9, driver "ice")`},
	} {
		require.Equal(t, want.state, fmt.Sprintf("%s %s %s", pfs[i].Entry, pfs[i].Name, pfs[i].State))
		require.Contains(t, pfs[i].Message, want.message)
	}
	require.Equal(t, 1500, node.kernel.links[node.indexOf(uplink)].MTU)
	require.Equal(t, 9000, node.kernel.links[node.indexOf(pfAddr)].MTU)
}

func TestPFMTU(t *testing.T) {
	for name, test := range map[string]struct {
		mtu, want int
		uplink    bool
		shared    string
		problem   string
	}{
		"raised":            {mtu: 9000, want: 9000},
		"with ipvlan pods":  {mtu: 9000, want: 1500, shared: "ipvlan-ens1f0"},
		"never lowered":     {mtu: 1400, want: 1500},
		"above the maximum": {mtu: 65535, want: 1500, problem: "raising its MTU from 1500 to 65535 failed"},
		"the node's own":    {mtu: 9000, want: 1500, uplink: true, problem: "part of the node's own network"},
	} {
		t.Run(name, func(t *testing.T) {
			node := newTree(t)
			pf := node.pf(pfAddr, pfName, 7)
			if test.uplink {
				node.kernel.routes = []int{pf}
			}
			problems := provision(t, node.manager(Params{NodeIPs: knownNodeIPs,
				Shared: func(name string) bool { return name == test.shared },
				Config: sriovConfig(v2alpha1.SRIOVDeviceConfig{IfName: pfName, VfCount: 2, MTU: int32(test.mtu)})}))
			require.Equal(t, test.want, node.kernel.links[pf].MTU)
			require.Equal(t, "2", node.read(filepath.Join(bus, pfAddr, "sriov_numvfs")))
			if test.problem == "" {
				require.Empty(t, problems)
				return
			}
			require.Len(t, problems, 1)
			require.Equal(t, "sriov.ifaces[0].mtu", problems[0].Field)
			require.Contains(t, problems[0].Message, test.problem)
		})
	}
}

// A program that keeps lowering the MTU causes a report, and no reset of the link at every scan.
func TestPFMTULoweredAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newTree(t)
		pf := node.pf(pfAddr, pfName, 7)
		r := run(t, node.manager(Params{NodeIPs: knownNodeIPs,
			Config: sriovConfig(v2alpha1.SRIOVDeviceConfig{IfName: pfName, MTU: 9000})}))
		require.NoError(t, node.kernel.SetMTU(pf, 1500))
		after(rescan.PollInterval + time.Second)
		require.Contains(t, r.last().Problems[0].Message, "something else lowered its MTU")
		after(retryInterval)
		require.Empty(t, r.last().Problems)
		l, _ := node.kernel.Link(pf)
		require.Equal(t, 9000, l.MTU)
	})
}

func TestFiltersAsPeopleTypeThem(t *testing.T) {
	node := newNode(t)
	m := node.manager(Params{Prepared: func(string) bool { return true }})
	devices, _ := node.scan(m)
	first, second := devices["0000-03-10-0"], devices["0000-03-10-2"]
	prepared, err := devicetest.From(second.Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	node.hideNetdev(second.Addr, second.KernelIfaceName)
	devices, _ = node.scan(m)
	inPod := device.From(devices["0000-03-10-2"].Merge(prepared))

	for _, f := range []v2alpha1.CiliumNetworkDriverDeviceFilter{
		{PfNames: []string{"ens1f0#1-3"}},
		{PfNames: []string{"ens1f1#0", "altens1f0#5,1"}},
		{PfPciAddrs: []string{"03:00.0#1"}, PfDeviceIDs: []string{"10C9"}},
		{IfNames: []string{"altens1f0v1"}},
		{PciAddrs: []string{"03:10.2"}, VendorIDs: []string{"8086"}, DeviceIDs: []string{"0X10CA"}},
	} {
		require.False(t, first.Info().Match(&f), "%+v", f)
		require.True(t, second.Info().Match(&f), "%+v", f)
		require.True(t, inPod.Info().Match(&f), "%+v", f)
	}
	require.False(t, second.Info().Match(&v2alpha1.CiliumNetworkDriverDeviceFilter{PfDeviceIDs: []string{"10ca"}}))
}

func TestNoVFsWhereTalosRunsDHCPOnThem(t *testing.T) {
	for leases, want := range map[bool]string{true: "0", false: "2"} {
		synctest.Test(t, func(t *testing.T) {
			node := newTree(t)
			node.pf(pfAddr, pfName, 7)
			m := node.manager(Params{NodeIPs: knownNodeIPs, talosLeasesVFs: leases,
				Config: sriovConfig(v2alpha1.SRIOVDeviceConfig{IfName: pfName, VfCount: 2})})
			r := run(t, m)
			after(rescan.PollInterval)
			count, err := os.ReadFile(m.sysfs.path(pfAddr, "sriov_numvfs"))
			require.NoError(t, err)
			require.Equal(t, want, strings.TrimSpace(string(count)))
			problems := fmt.Sprintf("%+v", r.last().Problems)
			require.Equal(t, leases, strings.Contains(problems, "agent.talosDefaultDHCPOff=true"), problems)
			// Without its default DHCP, Talos leaves the other NICs down, and it has no shell to set them up.
			require.Equal(t, leases, strings.Contains(problems, "a LinkConfig with up: true"), problems)
		})
	}
}
