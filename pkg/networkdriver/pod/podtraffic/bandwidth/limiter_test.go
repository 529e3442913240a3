// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package bandwidth

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

type networks struct {
	stored []v2alpha1.CiliumNetworkDriverNetwork
	reads  int
}

func (n *networks) ListNetwork(context.Context, string) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	n.reads++
	return n.stored, nil
}

type withLink struct{ types.Device }

func (withLink) Link() nic.Identity { return nic.Identity{Kind: "macvlan"} }

func rowWith(egress, ingress uint64) *tables.DRAAllocation {
	return &tables.DRAAllocation{PreparedDevice: withLink{}, Config: types.DeviceConfig{
		Network: "lan", Joined: &types.Network{Bandwidth: types.Bandwidth{Egress: egress, Ingress: ingress}},
	}}
}

func inPod(row *tables.DRAAllocation) podtraffic.Target {
	row.Attachment = &types.Attachment{IfName: "net1"}
	i := podinterface.Interface{Members: []*tables.DRAAllocation{row}}
	return podtraffic.Target{Interface: i, At: podtraffic.Changed}
}

// newLimiter returns a limiter on a kernel with all modules.
func newLimiter(api podtraffic.NetworkReader) *Limiter {
	l := New(Params{Logger: quiet, Queues: KernelQueues{quiet}, Networks: &podtraffic.LiveNetworks{API: api, Changed: func(string) {}}})
	l.try = func(types.Bandwidth) error { return nil }
	return l
}

// announce does what the operator and [Limiter.Run] do.
func (l *Limiter) announce(value string) {
	l.Networks.Follow(map[string]string{annotation: value})
	announced, _ := l.Networks.Announced(annotation)
	l.probeAnnounced(announced)
}

func TestMissingModuleRefusesOnlyItsDirection(t *testing.T) {
	l := newLimiter(nil)
	tries := 0
	hasIFB := false
	l.try = func(limit types.Bandwidth) error {
		tries++
		if limit.Ingress != 0 && !hasIFB {
			return errors.New("no module ifb")
		}
		return nil
	}
	l.announce("")
	require.NoError(t, l.Permit(rowWith(0, 0)))
	require.Zero(t, tries, "a node without limits loads no module")

	verdict := func(b v2alpha1.NetworkBandwidth) string {
		config := &v2alpha1.CiliumNetworkDriverNodeConfig{}
		config.Status.Problems, _ = l.Problems()
		return serving.UnsupportedOn(config).Judge(&v2alpha1.CiliumNetworkDriverNetworkSpec{Bandwidth: &b}).Detail
	}
	_, changed := l.Problems()
	l.announce("lan=1000/0 other=0/1000")
	<-changed
	rate := new(resource.MustParse("1k"))
	require.Contains(t, verdict(v2alpha1.NetworkBandwidth{Ingress: rate}), "cannot limit incoming traffic: no module ifb")
	require.Empty(t, verdict(v2alpha1.NetworkBandwidth{Egress: rate}))
	require.ErrorContains(t, l.Permit(rowWith(1000, 1000)), "no module ifb")
	require.NoError(t, l.Permit(rowWith(1000, 0)))
	require.Equal(t, 3, tries)

	l.announce("lan=1000/0")
	require.Empty(t, verdict(v2alpha1.NetworkBandwidth{Ingress: rate}), "no network needs the module")
	l.announce("lan=1000/1000")
	require.NotEmpty(t, verdict(v2alpha1.NetworkBandwidth{Ingress: rate}))

	hasIFB = true
	l.announce("lan=1000/1000")
	require.Empty(t, verdict(v2alpha1.NetworkBandwidth{Ingress: rate}))
	require.NoError(t, l.Permit(rowWith(1000, 1000)))
}

func TestDevicesThatBypassTheKernel(t *testing.T) {
	l := newLimiter(nil)
	l.announce("lan=2000/0")
	for want, change := range map[string]func(*tables.DRAAllocation){
		"RDMA bypasses":       func(r *tables.DRAAllocation) { r.Config.RDMA = true },
		"no kernel interface": func(r *tables.DRAAllocation) { r.Config.Driver = "vfio-pci" },
	} {
		require.ErrorContains(t, l.Permit(rowWith(1000, 0).With(change)), want)
		require.NoError(t, l.Permit(rowWith(0, 0).With(change)))
		require.False(t, l.Applies(inPod(rowWith(0, 0).With(change))), "its record must not show a limit")
	}
}

func TestALimitThatCannotApplyIsReported(t *testing.T) {
	l := newLimiter(nil)
	rows := []*tables.DRAAllocation{
		rowWith(0, 0).With(func(r *tables.DRAAllocation) { r.DeviceName = "kernel" }),
		rowWith(0, 0).With(func(r *tables.DRAAllocation) { r.DeviceName, r.Config.RDMA = "rdma", true }),
		rowWith(0, 0).With(func(r *tables.DRAAllocation) { r.DeviceName, r.Config.Userspace = "prebound", true }),
	}
	remarks := map[string]string{}
	l.Rows = func() []*tables.DRAAllocation { return rows }
	remark := func(_ context.Context, row *tables.DRAAllocation, reason, message string) error {
		require.Equal(t, "LimitNotApplied", reason)
		remarks[row.DeviceName] = message
		return nil
	}
	l.reportBypasses(t.Context(), map[string]string{"lan": "2000/0"}, remark)
	require.NotContains(t, remarks, "kernel")
	require.Contains(t, remarks["rdma"], "RDMA bypasses")
	require.Contains(t, remarks["prebound"], "no kernel interface")
	l.reportBypasses(t.Context(), map[string]string{"other": "2000/0"}, remark)
	require.Equal(t, map[string]string{"rdma": "", "prebound": ""}, remarks)
}

func TestTheNetworkDecides(t *testing.T) {
	api := &networks{stored: []v2alpha1.CiliumNetworkDriverNetwork{{Spec: v2alpha1.CiliumNetworkDriverNetworkSpec{
		NamespaceSelector: &v2alpha1.LabelSelector{},
		Bandwidth:         &v2alpha1.NetworkBandwidth{Ingress: new(resource.MustParse("7k"))},
	}}}}
	l := newLimiter(api)
	limited := inPod(rowWith(1000, 0))
	unlimited := inPod(rowWith(0, 0))
	require.False(t, l.Outdated(limited), "nothing is announced yet")
	l.announce("")
	require.True(t, l.Outdated(limited))
	require.False(t, l.Outdated(unlimited))

	l.announce("a.b=0/1000000000000000 lan=1000/0 damaged")
	require.False(t, l.Outdated(limited))
	update, err := l.Fetch(t.Context(), limited)
	require.NoError(t, err)
	require.Nil(t, update.Follow)
	require.Zero(t, api.reads)

	require.True(t, l.Outdated(unlimited))
	update, err = l.Fetch(t.Context(), unlimited)
	require.NoError(t, err)
	var followed types.Network
	update.Follow(&followed)
	require.Equal(t, types.Bandwidth{Ingress: 7000}, followed.Bandwidth)

	unlimited.Stored().Advance(tables.BeginRelease)
	require.False(t, l.Outdated(unlimited))
}

func TestDeletedNetworkIsRarelyRead(t *testing.T) { synctest.Test(t, testDeletedNetwork) }

func testDeletedNetwork(t *testing.T) {
	api := &networks{}
	l := newLimiter(api)
	pod := inPod(rowWith(5000, 0))
	l.announce("")
	for range 3 {
		update, err := l.Fetch(t.Context(), pod)
		require.NoError(t, err)
		require.Nil(t, update.Follow, "the pod keeps its limit")
		require.False(t, l.Outdated(pod))
		l.announce("")
	}
	require.Equal(t, 1, api.reads)

	time.Sleep(time.Hour)
	require.True(t, l.Outdated(pod), "the network may be back without a limit")
	_, err := l.Fetch(t.Context(), pod)
	require.NoError(t, err)
	require.False(t, l.Outdated(pod))

	l.announce("lan=7000/0")
	require.True(t, l.Outdated(pod), "the network is back")
}
