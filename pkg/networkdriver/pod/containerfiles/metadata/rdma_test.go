// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package metadata

import (
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/cdi"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/nic/rdma/rdmaport"
)

type rdmaDevice struct {
	devicetest.FakeDevice
	name string
}

func (d rdmaDevice) Info() device.Info {
	return device.Info{
		Name: d.name, KernelIfName: d.name, ReadRDMADevice: func() rdma.IBDevice { return rdma.IBDevice{Name: d.name} },
	}
}

func (d rdmaDevice) IfName() string       { return d.name }
func (d rdmaDevice) KernelIfName() string { return d.name }

func (f *fixture) rdmaRow(claim, request, name string, env bool, class *uint8) *tables.DRAAllocation {
	return f.set(f.row(claim, claim, request, name).With(func(r *tables.DRAAllocation) {
		r.PreparedDevice = rdmaDevice{name: name}
		r.Config = types.DeviceConfig{RDMA: true, RDMAEnv: env, Joined: &types.Network{TrafficClass: class}}
	}))
}

func TestEnvironment(t *testing.T) {
	f := newFixture(t)
	class := new(uint8(106))
	id := func(row *tables.DRAAllocation) string { return cdi.ID(testDriver, row.ClaimUID, row.Request) }
	first := id(f.rdmaRow("a", "rail", "mlx5_2", true, class))
	second := id(f.rdmaRow("b", "rail", "mlx5_1", true, class))
	storage := id(f.rdmaRow("a", "disk", "mlx5_3", false, nil))
	classless := id(f.rdmaRow("b", "x", "mlx5_4", true, nil))

	require.Equal(t, map[string]string{
		"NCCL_IB_HCA": "=mlx5_1:1,mlx5_2:1", "UCX_NET_DEVICES": "mlx5_1:1,mlx5_2:1",
		"NCCL_IB_TC": "106", "UCX_IB_TRAFFIC_CLASS": "106",
	}, f.Environment("pod", []string{first, second, storage}))
	require.Equal(t, map[string]string{"NCCL_IB_HCA": "=mlx5_2:1,mlx5_4:1", "UCX_NET_DEVICES": "mlx5_2:1,mlx5_4:1"},
		f.Environment("pod", []string{first, classless}))
	require.Empty(t, f.Environment("pod", []string{storage}))
	require.Empty(t, f.Environment("other", []string{first}))
}

// The GID table is that of a ConnectX card, which has an entry for each version of RoCE.
func TestGIDIndex(t *testing.T) {
	f := newFixture(t)
	dir := t.TempDir()
	f.RDMADevices = func(_ string, read func(rdmaport.Devices) error) error { return read(rdmaport.Devices(dir)) }
	write := func(name, text string) {
		file := filepath.Join(dir, "mlx5_1/ports/1", name)
		require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
		require.NoError(t, os.WriteFile(file, []byte(text+"\n"), 0o644))
	}
	gid := func(index int, value, version, ifName string) {
		write("gids/"+strconv.Itoa(index), value)
		write("gid_attrs/types/"+strconv.Itoa(index), version)
		write("gid_attrs/ndevs/"+strconv.Itoa(index), ifName)
	}
	const four, six = "0000:0000:0000:0000:0000:ffff:c000:0204", "2001:0db8:0000:0000:0000:0000:0000:0004"
	write("../../node_type", "1: CA")
	write("link_layer", "Ethernet")
	write("gids/0", "0000:0000:0000:0000:0000:0000:0000:0000")
	gid(1, six, "RoCE v2", "net1")
	gid(2, four, "RoCE v2", "net2")
	gid(3, four, "IB/RoCE v1", "net1")
	row := attached(f.rdmaRow("a", "rail", "mlx5_1", false, new(uint8(106))))
	row.Attachment.IPs = []string{"2001:db8::4/64", "192.0.2.4/24"}

	synctest.Test(t, func(t *testing.T) {
		require.NotContains(t, f.metadataOf(row).Attributes, "rdmaGIDIndex")
		time.AfterFunc(gidTimeout/3, func() { gid(4, four, "RoCE v2", "net1") })
		got := f.metadataOf(row).Attributes
		require.Equal(t, number(4), got["rdmaGIDIndex"])
		require.Equal(t, text("mlx5_1"), got["rdmaDevice"])
		require.Equal(t, number(1), got["rdmaPort"])
		require.Equal(t, number(106), got["rdmaTrafficClass"])
	})
	row.Attachment.IPs = row.Attachment.IPs[:1]
	require.Equal(t, number(1), f.metadataOf(row).Attributes["rdmaGIDIndex"])
	write("link_layer", "InfiniBand")
	require.NotContains(t, f.metadataOf(row).Attributes, "rdmaGIDIndex")
}

// sharedPort is a subinterface whose parent has the RDMA device.
type sharedPort struct {
	devicetest.FakeDevice
	name, rdma string
	link       device.LinkType
}

func (s sharedPort) IfName() string { return s.name }

func (s sharedPort) Info() device.Info {
	return device.Info{Name: s.name, ShareOf: "parent", RDMAName: s.rdma, LinkType: s.link}
}

func TestEnvironmentSelectsOwnAddress(t *testing.T) {
	f := newFixture(t)
	add := func(name string, share *sharedPort, key uint16, addresses ...string) string {
		row := f.set(f.rdmaRow("a", name, name, true, nil).With(func(r *tables.DRAAllocation) {
			r.Config.Joined = &types.Network{PartitionKey: key}
			for _, a := range addresses {
				r.Config.Joined.Addresses = append(r.Config.Joined.Addresses, netip.MustParsePrefix(a))
			}
			if share != nil {
				share.name = name
				r.PreparedDevice = *share
			}
		}))
		return cdi.ID(testDriver, row.ClaimUID, row.Request)
	}
	dual := add("dual", &sharedPort{rdma: "mlx5_0"}, 0, "2001:db8::4/64", "192.0.2.4/24")
	six := add("six", &sharedPort{rdma: "mlx5_1"}, 0, "2001:db8::5/64")
	child := add("child", &sharedPort{rdma: "mlx5_2", link: device.LinkInfiniBand}, 0x8005, "192.0.2.6/24")
	vf, bare := add("vf", nil, 0, "2001:db8::7/64"), add("bare", nil, 0)
	for name, c := range map[string]struct {
		devices []string
		want    map[string]string
	}{
		"a shared parent": {[]string{dual},
			map[string]string{"NCCL_IB_ADDR_RANGE": "192.0.2.4/32", "UCX_IB_ROCE_SUBNETS": "192.0.2.4/32"}},
		"a shared parent with IPv6": {[]string{six}, map[string]string{
			"NCCL_IB_ADDR_RANGE": "2001:db8::5/128", "UCX_IB_ROCE_SUBNETS": "2001:db8::5/128", "NCCL_IB_ADDR_FAMILY": "AF_INET6",
		}},
		"two parents":                 {[]string{dual, six}, map[string]string{"UCX_IB_ROCE_SUBNETS": "192.0.2.4/32,2001:db8::5/128"}},
		"a VF with IPv6":              {[]string{vf}, map[string]string{"NCCL_IB_ADDR_FAMILY": "AF_INET6"}},
		"a device without an address": {[]string{dual, bare}, map[string]string{}},
		"an IPoIB child":              {[]string{child}, map[string]string{"UCX_IB_PKEY": "0x5"}},
	} {
		got := f.Environment("pod", c.devices)
		delete(got, "NCCL_IB_HCA")
		delete(got, "UCX_NET_DEVICES")
		require.Equal(t, c.want, got, name)
	}
}
