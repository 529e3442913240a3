// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

func (k *fakeKernel) Replug(indexes ...int) error {
	for _, index := range indexes {
		k.with(func() {
			l := k.links[index]
			l.Up = false
			k.links[index] = l
			k.changes = append(k.changes, "replug "+l.Name)
			k.learned = slices.DeleteFunc(k.learned, func(i int) bool { return i == index })
			delete(k.addressing, index)
		})
	}
	return nil
}

const firstVF, secondVF = "0000:03:10.0", "0000:03:10.2"

// managedNode has NetworkManager, an uplink, a PF, and a pool of that PF's first VF.
type managedNode struct {
	*tree
	m        *Manager
	managers *netmanager.Host
	pool     poolConfig
	held     bool
	pfIndex  int
}

func newManagedNode(t *testing.T) *managedNode {
	n := &managedNode{tree: newTree(t), pool: poolConfig{PoolName: "vfs", Unmanaged: new(true),
		Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{PfNames: []string{pfName + "#0-0"}, DeviceIDs: []string{"10ca"}}}}
	n.kernel.routes = []int{n.pf("0000:01:00.0", "eno1", 0)}
	n.kernel.addressing = map[int]nic.Addressing{}
	n.pfIndex = n.pf(pfAddr, pfName, 7)
	n.managers = netmanager.New(n.path("run"))
	for file, value := range map[string]string{"sriov_offset": "128", "sriov_stride": "2", "sriov_vf_device": "10ca"} {
		n.write(filepath.Join(bus, pfAddr, file), value)
	}
	for _, name := range []string{pfName, "vf0"} {
		n.mkdir("ipv6/conf/" + name)
		n.write("ipv6/conf/"+name+"/accept_ra", "1")
	}
	n.mkdir("run/NetworkManager/devices")
	n.m = n.manager(Params{
		Config: sriovConfig(v2alpha1.SRIOVDeviceConfig{IfName: pfName, VfCount: 2}), NodeIPs: knownNodeIPs,
		Prepared: func(name string) bool { return n.held && name == vf0 }, sysctls: n.root,
		managers: n.managers, pools: func() []poolConfig { return []poolConfig{n.pool} },
	})
	return n
}

// addVFs returns the index of the pool's VF.
func (n *managedNode) addVFs() int {
	n.kernelVF(pfAddr, 1, secondVF, "vf1")
	return n.kernelVF(pfAddr, 0, firstVF, "vf0")
}

// lease does what NetworkManager does with a new NIC.
func (n *managedNode) lease(index int) {
	l := n.kernel.links[index]
	l.Up = true
	n.kernel.links[index] = l
	n.kernel.learned = append(n.kernel.learned, index)
	n.kernel.addressing[index] = nic.Addressing{Addresses: []nic.Address{{Local: netip.MustParseAddr("10.0.0.9"), Valid: 60}}}
	n.write(fmt.Sprint("run/NetworkManager/devices/", index), "[device]\nmanaged=true")
}

// round scans as the manager's loop does, and returns the problems.
func (n *managedNode) round() string {
	n.scan(n.m)
	n.m.hider.replugPending(n.tb.Context())
	problems, _ := n.managers.Problems()
	return fmt.Sprint(problems)
}

func TestRulesPrecedeVFsAndOutlastTheirPool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newManagedNode(t)
		n.kernel.ports = map[int]PortState{n.pfIndex: {}}
		n.round()
		require.Equal(t, []string{firstVF}, n.managers.VFs())
		began := time.Now()
		var waited time.Duration
		n.m.provisioner.write = func(string, string) error { waited = time.Since(began); return nil }
		require.NoError(t, n.m.provisioner.makeVFs(t.Context(), &pfState{}, n.m.provisioner.targets()[0], 2))
		require.Greater(t, waited, 3*time.Second, "in virtual time")
		require.Equal(t, "0", n.read("ipv6/conf/"+pfName+"/accept_ra"))

		n.mkdir("run/systemd/netif/links")
		n.write(fmt.Sprint("run/systemd/netif/links/", n.addVFs()), "ADMIN_STATE=pending")
		require.Contains(t, n.round(), "Waiting systemd-networkd", "create must not say ready yet")
		n.held = true
		n.pool = poolConfig{}
		n.round()
		require.Equal(t, []string{firstVF}, n.managers.VFs())
		n.held = false
		n.round()
		require.Empty(t, n.managers.VFs())
	})
}

func TestDefaultHidesOnlyPreparedVFs(t *testing.T) {
	for unmanaged, hidden := range map[*bool][]string{nil: {firstVF}, new(false): nil} {
		n := newManagedNode(t)
		n.pool.Unmanaged = unmanaged
		n.addVFs()
		n.round()
		require.Empty(t, n.managers.VFs())
		n.held = true
		n.hideNetdev(firstVF, "vf0") // The VF has moved into its pod.
		n.round()
		require.Equal(t, hidden, n.managers.VFs())
		n.held = false
		n.round()
		require.Empty(t, n.managers.VFs())
	}
}

func TestVFThatAManagerHas(t *testing.T) {
	for name, tc := range map[string]struct {
		change  func(n *managedNode, vf int)
		problem string
	}{
		"without the field": {func(n *managedNode, _ int) { n.pool.Unmanaged = nil },
			"Degraded NetworkManager has given .* set unmanaged: true in the pool vfs"},
		"for a CNI plugin":       {func(n *managedNode, _ int) { n.pool.Mode = v2alpha1.ModeAllocateOnly }, `^\[\]$`},
		"the only default route": {func(n *managedNode, _ int) { n.kernel.routes = nil }, "leave it out of the pool"},
		"a static address": {func(n *managedNode, vf int) { n.kernel.addressing[vf].Addresses[0].Valid = nic.Forever },
			"leave it out of the pool"},
		"the Node's address": {func(n *managedNode, vf int) {
			n.kernel.addresses = []hostnet.Address{{Index: vf, Addr: netip.MustParseAddr("192.0.2.1")}}
		}, "Notice the node uses the VF vf0"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newManagedNode(t)
			vf := n.addVFs()
			n.lease(vf)
			tc.change(n, vf)
			require.Regexp(t, tc.problem, n.round())
			require.Empty(t, n.managers.VFs())
			require.Empty(t, n.kernel.changes)
		})
	}
	synctest.Test(t, func(t *testing.T) {
		n := newManagedNode(t)
		vf := n.addVFs()
		n.lease(vf)
		n.lease(n.indexOf(secondVF))
		require.Contains(t, n.round(), "taking it back")
		require.Equal(t, "[]", n.round())
		devices, _ := n.scan(n.m)
		require.Contains(t, devices, vf0)
		n.lease(vf)
		require.Contains(t, n.round(), "nmcli device set vf0 managed no")
		require.Equal(t, []string{"replug vf0"}, n.kernel.changes)
	})
}

func (n *managedNode) prepare(cfg types.DeviceConfig) device.Extended {
	devices, _ := n.scan(n.m)
	dev, err := devicetest.From(devices[vf0].Setup(n.tb.Context(), cfg))
	require.NoError(n.tb, err)
	n.held = true
	n.kernel.changes = nil
	return dev
}

func TestVFLeavesItsVLANUntilTheNextAttach(t *testing.T) {
	n := newManagedNode(t)
	cfg := withVLAN(100)
	vf := n.addVFs()
	dev := n.prepare(cfg)
	drift := func() error {
		return n.m.Check(t.Context(), []types.Prepared{{Device: dev, Config: cfg}})[0]
	}
	require.Error(t, LeaveVLAN(t.Context(), dev, cfg, func() error { return errors.New("it is still up") }))
	require.NoError(t, drift())
	require.NoError(t, LeaveVLAN(t.Context(), dev, cfg, func() error { return nil }))
	require.ErrorAs(t, drift(), &device.IdleDrift{})
	n.hideNetdev(firstVF, "vf0")
	require.IsType(t, types.WrongVLANError{}, drift(), "a VF in a pod is never idle")
	n.showNetdev(n.kernel.links[vf])

	n.lease(vf)
	_, err := dev.Setup(t.Context(), cfg)
	require.NoError(t, err)
	require.NoError(t, drift())
	require.False(t, n.kernel.links[vf].Up)
}

func TestReleaseRemovesWhatTheHostHasLearned(t *testing.T) {
	n := newManagedNode(t)
	cfg := withVLAN(100)
	vf := n.addVFs()
	n.write("ipv6/conf/vf0/accept_ra", "0")
	stored, err := n.prepare(cfg).Encode(device.Journal)
	require.NoError(t, err)
	dev, err := devicetest.From(n.m.Decode(stored, device.Journal))
	require.NoError(t, err)
	n.write("ipv6/conf/vf0/accept_ra", "1")
	n.lease(vf)
	dev.(*VFDevice).Original.Addresses = n.kernel.addressing[vf] // as after a rebind
	n.kernel.settings[vf] = nic.Settings{}
	dev.(*VFDevice).Original.Settings = nic.Settings{}
	require.NoError(t, dev.Free(t.Context(), cfg))
	require.Equal(t, []string{"vf 0 vlan 0 qos 0 proto 0", "replug vf0"}, n.kernel.changes)
	require.Empty(t, n.kernel.addressing[vf].Addresses)
	require.Equal(t, "0", n.read("ipv6/conf/vf0/accept_ra"))
}

// A VF that has returned in its claim's VLAN may still be down when the release begins.
func TestReleaseRemovesALeaseThatArrivesMeanwhile(t *testing.T) {
	n := newManagedNode(t)
	cfg := withVLAN(100)
	vf := n.addVFs()
	n.write("ipv6/conf/vf0/accept_ra", "0")
	dev := n.prepare(cfg)
	n.kernel.settings[vf] = nic.Settings{}
	dev.(*VFDevice).Original.Settings = nic.Settings{}
	n.kernel.setVLAN = func(int, int, VFSettings) error {
		n.lease(vf)
		n.write("ipv6/conf/vf0/accept_ra", "1") // as after the replug
		return nil
	}
	require.NoError(t, dev.Free(t.Context(), cfg))
	require.Empty(t, n.kernel.addressing[vf].Addresses)
	require.Equal(t, []string{"vf 0 vlan 0 qos 0 proto 0", "replug vf0"}, n.kernel.changes)
	require.Equal(t, "0", n.read("ipv6/conf/vf0/accept_ra"))
}
