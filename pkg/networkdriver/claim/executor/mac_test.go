// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/pods/kubevirt"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// supporting returns a device that supports the claim parameters.
func supporting(parameters ...string) devicetest.FakeDevice {
	return devicetest.FakeDevice{Description: device.Info{Traits: device.Traits{Parameters: parameters}}}
}

func TestMACOfAddressReuse(t *testing.T) {
	row := &tables.DRAAllocation{
		ClaimNamespace: "default", PodName: "db-0", PodUID: "first",
		PreparedDevice: supporting("mac", "network"),
		Config: types.DeviceConfig{Network: "lan", Joined: &types.Network{
			Reservation: &v2alpha1.AddressReservation{Claim: "net", Request: "nic"},
		}},
	}
	macAfter := func(change func(*tables.DRAAllocation)) string { return configWithMAC(row.With(change)).MAC }
	mac, err := types.CanonicalMAC(configWithMAC(row).MAC)
	require.NoError(t, err)
	require.Equal(t, mac, macAfter(func(r *tables.DRAAllocation) {
		r.PodUID = "second"
		r.DeviceName = "other"
	}))
	require.NotEqual(t, mac, macAfter(func(r *tables.DRAAllocation) { r.PodName = "db-1" }))
	require.NotEqual(t, mac, macAfter(func(r *tables.DRAAllocation) { r.ClaimNamespace = "other" }))
	require.Equal(t, "02:00:00:00:00:01", macAfter(func(r *tables.DRAAllocation) { r.Config.MAC = "02:00:00:00:00:01" }))
	require.Empty(t, macAfter(func(r *tables.DRAAllocation) { r.Config.Joined = &types.Network{} }))
	require.Empty(t, macAfter(func(r *tables.DRAAllocation) {
		r.PreparedDevice = supporting("network")
	}))
}

func TestMACOfVirtualMachine(t *testing.T) {
	macOf := func(pod, namespace string, vm v2alpha1.AddressVirtualMachine) string {
		return configWithMAC(&tables.DRAAllocation{
			ClaimNamespace: namespace, PodName: pod, PreparedDevice: supporting("mac", "network"),
			Config: types.DeviceConfig{Network: "lan", Joined: &types.Network{
				VirtualMachine: &types.VirtualMachine{AddressVirtualMachine: vm},
			}},
		}).MAC
	}
	type vm = v2alpha1.AddressVirtualMachine
	mac := macOf("source", "default", vm{Name: "db", UID: "1", Interface: "pod0"})
	require.Equal(t, "56:d1:72:ed:32:22", mac, "a guest that migrates after an upgrade must get the same address")
	require.Equal(t, mac, macOf("restarted", "default", vm{Name: "db", UID: "2", Interface: "pod0"}))
	require.NotEqual(t, mac, macOf("source", "other", vm{Name: "db", UID: "1", Interface: "pod0"}))
	require.NotEqual(t, mac, macOf("source", "default", vm{Name: "web", UID: "1", Interface: "pod0"}))
	require.NotEqual(t, mac, macOf("source", "default", vm{Name: "db", UID: "1", Interface: "pod1"}))
}

// lastWarning keeps the message of the last event.
type lastWarning struct {
	types.Events
	message string
}

func (w *lastWarning) Warn(_ types.Sandbox, _, message string) { w.message = message }

func TestTargetWithAnotherMACIsWarned(t *testing.T) {
	vm := &types.VirtualMachine{Target: true}
	vm.Name = "db"
	vm.Interface = "pod0"
	row := &tables.DRAAllocation{
		PreparedDevice: supporting("mac", "network"),
		Config:         types.DeviceConfig{Network: "lan", Joined: &types.Network{VirtualMachine: vm}},
	}
	for guest, want := range map[string]string{configWithMAC(row).MAC: "^$", "02:00:00:00:00:07": "07.*restart", "": "unknown"} {
		f := newFixture(t)
		events := &lastWarning{}
		f.deps.Events = events
		f.deps.VM = func(kubetypes.UID) kubevirt.VM {
			return kubevirt.VM{Guest: kubevirt.Guest{MACs: map[string]string{"pod0": guest}}}
		}
		f.withGuestRemarks(row)
		require.Regexp(t, want, events.message)
	}
}

func TestOnlyOrdinaryPodKeepsMACOfVF(t *testing.T) {
	e := &Executor{deps: Dependencies{
		MayChangeMAC: func(_ context.Context, row *tables.DRAAllocation) bool { return row.PodUID == "router" },
		VM: func(pod kubetypes.UID) kubevirt.VM {
			var vm kubevirt.VM
			vm.LacksPodNetwork = pod == "launcher"
			return vm
		},
	}}
	vf := devicetest.FakeDevice{Description: device.Info{VF: device.VF{PFName: "ens1f0"}}}
	for pod, keeps := range map[kubetypes.UID]bool{"ordinary": true, "router": false, "launcher": false} {
		row := &tables.DRAAllocation{PodUID: pod, PreparedDevice: vf}
		require.Equal(t, keeps, e.configForSnapshot(t.Context(), row).KeepsMAC, pod)
	}
}

func TestOnlyOrdinaryPodKeepsSettings(t *testing.T) {
	e := &Executor{deps: Dependencies{WasUnprivileged: func(pod kubetypes.UID) bool { return pod == "ordinary" }}}
	require.True(t, e.configForRelease(&tables.DRAAllocation{PodUID: "ordinary"}).KeepsSettings)
	for name, row := range map[string]*tables.DRAAllocation{
		"NET_ADMIN":  {PodUID: "router"},
		"rebind":     {PodUID: "ordinary", IndexBeforeRebind: 7},
		"CNI plugin": {PodUID: "ordinary", Config: types.DeviceConfig{AllocateOnly: true}},
	} {
		require.False(t, e.configForRelease(row).KeepsSettings, name)
	}
}
