// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// healthyMacvlan is a subinterface and its manager, which finds no drift.
type healthyMacvlan struct{ types.Device }

func (healthyMacvlan) Link() nic.Identity { return nic.Identity{Kind: "macvlan", Alias: "ours"} }

func (healthyMacvlan) Check(_ context.Context, devices []types.Prepared) []error {
	return make([]error, len(devices))
}

func TestNewAddressOfParentIsDrift(t *testing.T) {
	node, pod := testenv.NetNS(t), testenv.NetNS(t)
	testenv.IP(t, node, "link add name nic up type veth",
		"link add link nic name net1 netns "+pod+" type macvlan mode bridge",
		"link add name lxc up type veth peer name eth0 netns "+pod)
	testenv.IP(t, pod, "link set eth0 up", "address add 10.244.1.5/24 dev eth0", "route add default via 10.244.1.1",
		"link set net1 up", "address add 192.0.2.10/24 dev net1")
	host := NewHost(HostParams{
		Mover:    links.New(slog.New(slog.DiscardHandler), links.Config{HostNetNS: node}),
		Checkers: map[types.DeviceManagerType]DriftChecker{types.DeviceManagerTypeMacvlan: healthyMacvlan{}},
	})
	rows := []*tables.DRAAllocation{{
		Manager: types.DeviceManagerTypeMacvlan, PreparedDevice: healthyMacvlan{},
		Attachment: &types.Attachment{NetNS: pod},
	}}
	require.NoError(t, host.Check(t.Context(), rows)[0])

	testenv.IP(t, node, "address add 192.0.2.2/24 dev nic")
	drift, found := errors.AsType[device.RepairableDrift](host.Check(t.Context(), rows)[0])
	require.True(t, found)
	require.NoError(t, drift.Repair(t.Context()))
	require.Contains(t, testenv.IP(t, pod, "route get 192.0.2.2"), "via 10.244.1.1 dev eth0")
	require.NoError(t, host.Check(t.Context(), rows)[0])
}

func TestHeldNetNSOutlastsItsPath(t *testing.T) {
	node, pod := testenv.NetNS(t), testenv.NetNS(t)
	testenv.IP(t, node, "link add name lxc type veth peer name eth0 netns "+pod)
	host := NewHost(HostParams{})
	held, release := host.HoldNetNS(pod)
	require.NoError(t, unix.Unmount(pod, unix.MNT_DETACH))
	place, err := nic.Open(slog.New(slog.DiscardHandler), held, "")
	require.NoError(t, err)
	_, err = place.RequireName("eth0")
	place.Close()
	require.NoError(t, err)

	release()
	require.Eventually(t, func() bool { return !strings.Contains(testenv.IP(t, node, "link show"), "lxc") },
		time.Minute, 10*time.Millisecond, "the kernel destroys the namespace")
	gone, release := host.HoldNetNS(pod)
	release()
	require.Equal(t, pod, gone)
}

// rebindSpy is a device that records the options of its rebind.
type rebindSpy struct {
	devicetest.FakeDevice
	opts device.RebindOptions
}

func (*rebindSpy) Info() device.Info {
	return device.Info{Traits: device.Traits{Rebindable: true}}
}

func (*rebindSpy) Link() nic.Identity { return healthyMacvlan{}.Link() }

func (s *rebindSpy) Rebind(_ context.Context, opts device.RebindOptions) error {
	s.opts = opts
	return errors.ErrUnsupported
}

// Only with the configuration can a VF leave its claim's VLAN before it has a new interface.
func TestRebindIsToldOfTheRelease(t *testing.T) {
	host := NewHost(HostParams{Mover: links.New(slog.New(slog.DiscardHandler),
		links.Config{HostNetNS: testenv.NetNS(t)})})
	spy := &rebindSpy{}
	config := types.DeviceConfig{Vlan: new(100)}
	_, err := host.Rebind(t.Context(), &tables.DRAAllocation{PreparedDevice: spy, Config: config, IndexBeforeRebind: 7}, nil)
	require.ErrorIs(t, err, errors.ErrUnsupported)
	require.Equal(t, &config, spy.opts.Releasing)
}

func TestReconnectSkipsUnchangedPods(t *testing.T) {
	node := testenv.NetNS(t)
	log := slog.New(slog.DiscardHandler)
	db := statedb.New()
	testenv.IP(t, node, "link add name nic up type veth")
	var rows []*tables.DRAAllocation
	pods := map[kubetypes.UID][]types.Sandbox{}
	for _, name := range []string{"unchanged", "restored", "failed", "deleted", "recreated", "stopped"} {
		netns := testenv.NetNS(t)
		uid := kubetypes.UID(name)
		testenv.IP(t, node, "link add link nic name net1 index 77 netns "+netns+" type macvlan")
		testenv.IP(t, netns, "link set net1 alias ours")
		row := &tables.DRAAllocation{
			DeviceName: name, PodUID: uid, ClaimUID: uid, PreparedDevice: healthyMacvlan{},
			Attachment: &types.Attachment{NetNS: netns, SandboxID: name, IfIndex: 77},
		}
		sandbox := types.Sandbox{ID: name, NetNS: netns}
		switch name {
		case "restored":
			row.Attachment = nil
		case "failed":
			row.Error = "the gate is closed"
		case "deleted":
			testenv.IP(t, netns, "link delete net1")
		case "recreated":
			sandbox.ID = "next"
		case "stopped":
			sandbox.NetNS = ""
		}
		rows = append(rows, row)
		pods[uid] = []types.Sandbox{sandbox}
	}
	table, err := tables.NewAllocationTable(db)
	require.NoError(t, err)
	txn := db.WriteTxn(table)
	for _, row := range rows {
		_, _, err := table.Insert(txn, row)
		require.NoError(t, err)
	}
	txn.Commit()
	host := NewHost(HostParams{Mover: links.New(log, links.Config{HostNetNS: node})})
	e := &Executor{db: db, table: table, deps: Dependencies{Devices: host}}

	e.omitUnchanged(t.Context(), pods)
	require.NotContains(t, pods, kubetypes.UID("unchanged"))
	require.Len(t, pods, len(rows)-1)
}
