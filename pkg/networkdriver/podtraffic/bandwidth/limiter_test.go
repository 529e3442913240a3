// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package bandwidth

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
	"github.com/cilium/networkdriver/pkg/k8s/networks/limits"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
)

type networks []v2alpha1.CiliumNetworkDriverNetwork

func (n *networks) ListNetwork(context.Context, string) ([]v2alpha1.CiliumNetworkDriverNetwork, error) {
	return *n, nil
}

type withLink struct{ types.Device }

func (withLink) Link() nic.Identity { return nic.Identity{Kind: "macvlan"} }

func rowWith(egress, ingress uint64) *tables.DRAAllocation {
	return &tables.DRAAllocation{PreparedDevice: withLink{}, Config: types.DeviceConfig{
		Network: "lan", Joined: &types.Network{Bandwidth: types.Bandwidth{Egress: egress, Ingress: ingress}},
	}}
}

func announcing(value string) map[string]string { return map[string]string{limits.Annotation: value} }

func TestMissingModuleRefusesOnlyItsDirection(t *testing.T) {
	l, tries, hasIFB := New(quiet, nil), 0, false
	l.try = func(limit types.Bandwidth) error {
		if tries++; limit.Ingress != 0 && !hasIFB {
			return errors.New("no module ifb")
		}
		return nil
	}
	l.FollowOperator(nil)
	require.NoError(t, l.Permit(rowWith(0, 0)))
	require.Zero(t, tries, "a node without limits loads no module")

	verdict := func(b v2alpha1.NetworkBandwidth) string {
		config := &v2alpha1.CiliumNetworkDriverNodeConfig{}
		config.Status.Problems, _ = l.Problems()
		return serving.LimitsOf(config).Judge(&v2alpha1.CiliumNetworkDriverNetworkSpec{Bandwidth: &b}).Detail
	}
	_, changed := l.Problems()
	l.FollowOperator(announcing("lan=1000/0 other=0/1000"))
	<-changed
	rate := new(resource.MustParse("1k"))
	require.Contains(t, verdict(v2alpha1.NetworkBandwidth{Ingress: rate}), "cannot limit incoming traffic: no module ifb")
	require.Empty(t, verdict(v2alpha1.NetworkBandwidth{Egress: rate}))
	require.ErrorContains(t, l.Permit(rowWith(1000, 1000)), "no module ifb")
	require.NoError(t, l.Permit(rowWith(1000, 0)))
	require.Equal(t, 3, tries)

	l.FollowOperator(announcing("lan=1000/0"))
	require.Empty(t, verdict(v2alpha1.NetworkBandwidth{Ingress: rate}), "no network needs the module")
	l.FollowOperator(announcing("lan=1000/1000"))
	require.NotEmpty(t, verdict(v2alpha1.NetworkBandwidth{Ingress: rate}))

	hasIFB = true
	l.Recheck()
	require.Empty(t, verdict(v2alpha1.NetworkBandwidth{Ingress: rate}))
	require.NoError(t, l.Permit(rowWith(1000, 1000)))
}

func TestDevicesThatBypassTheKernel(t *testing.T) {
	l := New(quiet, nil)
	l.try = func(types.Bandwidth) error { return nil }
	l.FollowOperator(announcing("lan=2000/0"))
	for want, change := range map[string]func(*tables.DRAAllocation){
		"RDMA bypasses":       func(r *tables.DRAAllocation) { r.Config.RDMA = true },
		"no kernel interface": func(r *tables.DRAAllocation) { r.Config.Driver = "vfio-pci" },
	} {
		require.ErrorContains(t, l.Permit(rowWith(1000, 0).With(change)), want)
		require.NoError(t, l.Permit(rowWith(0, 0).With(change)))
		require.False(t, l.Outdated(rowWith(0, 0).With(change)), "its record must not show a limit")
	}
}

func TestTheNetworkDecides(t *testing.T) {
	var stored networks
	l := New(quiet, &stored)
	l.try = func(types.Bandwidth) error { return nil }
	require.False(t, l.Outdated(rowWith(1000, 0)), "nothing is announced yet")
	require.True(t, l.FollowOperator(nil))
	require.True(t, l.Outdated(rowWith(1000, 0)))
	require.False(t, l.Outdated(rowWith(0, 0)))

	value := limits.Format(map[string]limits.Rates{"lan": {Egress: 1000}, "a.b": {Ingress: 1e15}})
	require.True(t, l.FollowOperator(announcing(value+" damaged")))
	require.False(t, l.FollowOperator(announcing(value)))
	require.False(t, l.Outdated(rowWith(1000, 0)))
	require.True(t, l.Outdated(rowWith(0, 0)))

	limit, err := l.Present(t.Context(), rowWith(5000, 0))
	require.NoError(t, err)
	require.Equal(t, types.Bandwidth{Egress: 5000}, limit, "the network is deleted")

	stored = networks{{Spec: v2alpha1.CiliumNetworkDriverNetworkSpec{
		NamespaceSelector: &v2alpha1.LabelSelector{},
		Bandwidth:         &v2alpha1.NetworkBandwidth{Ingress: new(resource.MustParse("7k"))},
	}}}
	limit, err = l.Present(t.Context(), rowWith(5000, 0))
	require.NoError(t, err)
	require.Equal(t, types.Bandwidth{Ingress: 7000}, limit)
}
