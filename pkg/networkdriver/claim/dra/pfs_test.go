// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"fmt"
	"slices"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/kubeletplugin"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/scheduling"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/discovery/discoverytest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/pools"
	"github.com/cilium/networkdriver/pkg/networkdriver/sriov"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const publishedPF = "pf-ens1f0"

// pfNode has VFs of one PF in the pool "fast", which evicts pods.
type pfNode struct {
	publish string
	// withoutSharing is true if the cluster lacks consumable capacity.
	withoutSharing bool
	// vfs is the number of VFs in the inventory. shares and exclusive list those that are prepared.
	vfs               int
	shares, exclusive []int
	// stuck lists the shares whose release fails, and bonded those whose bond has another member that works.
	stuck, bonded []int
	// leaving lists the shares that are being released.
	leaving []int
	// reserved has the PF, or "", of the claim that had a VF before a boot.
	reserved map[int]string
	// faults has the subject of a VF's health condition.
	faults map[int]string
}

func (n pfNode) start(t *testing.T) *fixture {
	f := newFixture(t, fakeClaims{}, nil)
	f.SetPools([]v2alpha1.CiliumNetworkDriverDevicePoolConfig{{
		PoolName: "fast", Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{}, Publish: n.publish,
		FaultEffect: v2alpha1.FaultEffectNoExecute,
	}})
	f.publisher.describer.Shares = !n.withoutSharing
	devices := f.publisher.devices.(statedb.RWTable[*tables.DRADevice])
	txn := f.db.WriteTxn(devices, f.allocations, f.faults)
	defer txn.Commit()
	for i := range 8 {
		vf := discoverytest.VF(i)
		var err error
		if i < n.vfs {
			_, _, err = devices.Insert(txn, &tables.DRADevice{Name: vf.Name, Manager: vf.Manager, Dev: vf})
			require.NoError(t, err)
		}
		row := &tables.DRAAllocation{DeviceName: vf.Name, Pool: "fast", Manager: vf.Manager, PreparedDevice: vf}
		if slices.Contains(n.shares, i) {
			row.ShareID = kubetypes.UID(fmt.Sprint(i))
			row.Config.PFShare = &types.PFShare{Device: publishedPF, VF: vf.Name}
		}
		if slices.Contains(n.leaving, i) {
			row.Advance(tables.BeginRelease)
		}
		if pf, found := n.reserved[i]; found {
			f.publisher.reservations.Make(vf.Name, pools.Reservation{Pool: "fast", PF: pf, InPod: true})
		}
		if slices.Contains(n.stuck, i) {
			row.Advance(tables.BeginRelease)
			row.Error = "busy"
		}
		if row.ShareID != "" || slices.Contains(n.exclusive, i) {
			_, _, err = f.allocations.Insert(txn, row)
			require.NoError(t, err)
		}
		if of := n.faults[i]; of != "" {
			_, _, err = f.faults.Insert(txn, &tables.DeviceHealth{
				Device: vf.Name, Redundant: slices.Contains(n.bonded, i),
				Faults: []tables.DeviceFault{{Fault: types.Fault{Cause: types.CauseNoCarrier, Of: of}}},
			})
			require.NoError(t, err)
		}
	}
	return f
}

func (f *fixture) built() (devices []resourceapi.Device) {
	resources, _, _ := f.publisher.build(f.db.ReadTxn(), nil, statedb.NewWatchSet())
	for _, s := range resources.Pools[testNode+"/fast"].Slices {
		devices = append(devices, s.Devices...)
	}
	return devices
}

func TestPoolPublishesPFs(t *testing.T) {
	const pfs, vf0, vf1 = v2alpha1.PublishPFs, "0000-00-00-0", "0000-00-00-1"
	down := map[int]string{0: types.OfPF, 1: types.OfPF}
	for name, c := range map[string]struct {
		node pfNode
		want []string
		// unhealthy is true if kubelet is told so.
		unhealthy bool
	}{
		"by default, VFs":            {node: pfNode{vfs: 2}, want: []string{vf0, vf1}},
		"free VFs":                   {node: pfNode{publish: pfs, vfs: 3}, want: []string{"3"}},
		"shares keep the capacity":   {node: pfNode{publish: pfs, vfs: 3, shares: []int{1, 2}}, want: []string{"3"}},
		"also if their VF is gone":   {node: pfNode{publish: pfs, vfs: 1, shares: []int{2}, faults: map[int]string{2: types.OfVF}}, want: []string{"2"}},
		"not if its release fails":   {node: pfNode{publish: pfs, vfs: 3, shares: []int{2}, stuck: []int{2}}, want: []string{"2"}},
		"an unhealthy free VF":       {node: pfNode{publish: pfs, vfs: 3, faults: map[int]string{0: types.OfVF}}, want: []string{"2"}},
		"no usable VF":               {node: pfNode{publish: pfs, vfs: 1, faults: map[int]string{0: types.OfVF}}},
		"changed to PFs":             {node: pfNode{publish: pfs, vfs: 3, exclusive: []int{0}}, want: []string{vf0, "2"}},
		"changed to VFs":             {node: pfNode{vfs: 3, shares: []int{2}}, want: []string{vf0, vf1, "1"}},
		"a named VF after a boot":    {node: pfNode{publish: pfs, vfs: 2, reserved: map[int]string{0: ""}}, want: []string{vf0, "1"}},
		"a share after a boot":       {node: pfNode{vfs: 2, reserved: map[int]string{1: publishedPF}}, want: []string{vf0, "1"}},
		"a record for another PF":    {node: pfNode{vfs: 2, reserved: map[int]string{1: "pf-other"}}, want: []string{vf0, vf1}},
		"a bonded pod leaves":        {pfNode{publish: pfs, vfs: 2, shares: []int{0, 1}, bonded: []int{0}, leaving: []int{1}, faults: down}, []string{"2 NoSchedule"}, false},
		"no consumable capacity":     {node: pfNode{publish: pfs, withoutSharing: true, vfs: 3, shares: []int{2}}, want: []string{vf0, vf1}},
		"the PF is down":             {pfNode{publish: pfs, vfs: 2, shares: []int{1}, faults: down}, []string{"2 NoExecute"}, true},
		"only bonds use that PF":     {pfNode{publish: pfs, vfs: 2, shares: []int{1}, bonded: []int{1}, faults: down}, []string{"2 NoSchedule"}, false},
		"not only bonds use that PF": {pfNode{publish: pfs, vfs: 2, shares: []int{0, 1}, bonded: []int{0}, faults: down}, []string{"2 NoExecute"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			f := c.node.start(t)
			var got []string
			for _, d := range f.built() {
				text := d.Name
				if d.Name == publishedPF {
					text = new(d.Capacity[scheduling.CapacityVFs].Value).String()
					require.True(t, *d.AllowMultipleAllocations)
				}
				for _, taint := range d.Taints {
					text += " " + string(taint.Effect)
				}
				got = append(got, text)
			}
			require.Equal(t, c.want, got)

			report, _ := (&reporter{db: f.db, allocations: f.allocations, faults: f.faults, node: testNode}).report(nil)
			if len(c.node.shares) > 0 {
				require.Len(t, report.Devices, 1)
				require.Equal(t, publishedPF, report.Devices[0].DeviceName)
				require.Equal(t, c.unhealthy, report.Devices[0].Health == kubeletplugin.HealthStatusUnhealthy)
			}
		})
	}
}

// The attributes of one VF would change with the number of VFs, and the agent may choose another VF.
func TestAttributesOfPF(t *testing.T) {
	vf := pfNode{vfs: 1}.start(t).built()[0].Attributes
	for vfs := 1; vfs <= 2; vfs++ {
		pf := pfNode{publish: v2alpha1.PublishPFs, vfs: vfs}.start(t).built()[0].Attributes
		for _, name := range []resourceapi.QualifiedName{"pool", "deviceManager", "pfName", "vendor"} {
			require.Contains(t, pf, name)
			require.Equal(t, vf[name], pf[name])
		}
		for _, name := range []resourceapi.QualifiedName{"kernelIfName", "mac", "resource.kubernetes.io/pciBusID"} {
			require.Contains(t, vf, name)
			require.NotContains(t, pf, name)
		}
		require.Equal(t, publishedPF, *pf["ifName"].StringValue)
	}
}

func TestDifferingAttributeIsEmpty(t *testing.T) {
	f := pfNode{publish: v2alpha1.PublishPFs, vfs: 1}.start(t)
	devices := f.publisher.devices.(statedb.RWTable[*tables.DRADevice])
	odd := &sriov.VFDevice{Addr: "0000:03:00.1", PFName: "ens1f0", Driver: "vfio-pci", Vendor: "0x8086"}
	txn := f.db.WriteTxn(devices)
	_, _, err := devices.Insert(txn, &tables.DRADevice{Name: odd.IfName(), Manager: types.DeviceManagerTypeSRIOV, Dev: odd})
	require.NoError(t, err)
	txn.Commit()
	attributes := f.built()[0].Attributes
	require.Empty(t, *attributes["driver"].StringValue)
	require.Zero(t, *attributes["mtu"].IntValue)
	require.Equal(t, "ens1f0", *attributes["pfName"].StringValue)
}
