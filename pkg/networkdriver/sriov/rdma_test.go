// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
)

// verbs adds a hardware RDMA device to the VF in the fake sysfs.
func (t *tree) verbs(addr, name, number string) {
	dir := filepath.Join(bus, addr)
	for path, content := range map[string]string{
		"infiniband/" + name + "/node_guid": "0", "infiniband_verbs/uverbs" + number + "/ibdev": name, "infiniband_mad/umad" + number + "/ibdev": name,
	} {
		t.mkdir(filepath.Dir(filepath.Join(dir, path)))
		t.write(filepath.Join(dir, path), content)
	}
	t.mkdir("devices/virtual/misc/rdma_cm")
}

// A VF publishes its RDMA device and gives it to claims that request it. Its device files are looked up each time,
// because a namespace move or a driver reload changes their numbers.
func TestRDMA(t *testing.T) {
	node := newVFIONode(t)
	_, d, _ := rebindable(t, node)
	require.False(t, *d.Info().Attributes()["rdma"].BoolValue)
	require.NotContains(t, d.Info().Attributes(), "rdmaDevice")
	cfg := types.DeviceConfig{RDMA: true, PodIfName: "rdma0"}
	require.ErrorContains(t, d.Validate(cfg), "rdma: 0000-03-10-0 has no RDMA device; to fix it: load the NIC's RDMA kernel module")

	node.verbs(vfAddr, "mlx5_3", "7")
	m, d, _ := rebindable(t, node)
	require.True(t, *d.Info().Attributes()["rdma"].BoolValue)
	require.Equal(t, "mlx5_3", *d.Info().Attributes()["rdmaDevice"].StringValue)
	dev, err := devicetest.From(d.Setup(t.Context(), cfg))
	require.NoError(t, err)
	nodes := func(number string) []string {
		return []string{"/dev/infiniband/uverbs" + number, "/dev/infiniband/umad" + number, "/dev/infiniband/rdma_cm"}
	}
	require.Equal(t, types.Exposure{Address: vfAddr, Nodes: nodes("7")}, exposure(t, dev, cfg))
	require.Zero(t, exposure(t, dev, types.DeviceConfig{}), "a claim that does not ask for it")
	require.False(t, dev.Info().Exposes(types.DeviceConfig{}))
	require.False(t, dev.Link().IsZero(), "the interface goes into the pod as well")

	for _, dir := range []string{"infiniband", "infiniband_verbs", "infiniband_mad"} {
		node.remove(filepath.Join(bus, vfAddr, dir))
	}
	_, err = device.ExposureOf(dev, cfg)
	require.ErrorContains(t, err, "RDMA device mlx5_3 has no device node for verbs")
	node.verbs(vfAddr, "mlx5_5", "2")
	require.Equal(t, nodes("2"), exposure(t, dev, cfg).Nodes)

	// The record does not store the RDMA device, because the kernel reports it.
	data, err := dev.Encode(device.ClaimStatus)
	require.NoError(t, err)
	require.NotContains(t, string(data), "mlx5")
	restored, err := devicetest.From(m.Decode(data, device.ClaimStatus))
	require.NoError(t, err)
	require.Equal(t, rdma.IBDevice{Name: "mlx5_5"}, restored.Info().RDMADevice())
	devices, _ := node.scan(m)
	require.Equal(t, "mlx5_3", *device.From(devices[vf0].Merge(dev)).Info().Attributes()["rdmaDevice"].StringValue, "it is published as it was allocated")
}

// A claim whose RDMA device files are missing is refused before anything is changed.
func TestRDMAWithoutModules(t *testing.T) {
	node := newVFIONode(t)
	node.verbs(vfAddr, "mlx5_3", "7")
	_, d, pf := rebindable(t, node)
	node.remove("devices/virtual/misc/rdma_cm")
	for range 2 {
		_, err := d.Remember(t.Context(), types.DeviceConfig{RDMA: true})
		require.ErrorContains(t, err, "rdma: the node has no connection manager for RDMA: load the module rdma_ucm")
		_, err = d.Setup(t.Context(), types.DeviceConfig{RDMA: true})
		require.ErrorContains(t, err, "load the module rdma_ucm")
	}
	require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
}

// A Soft-RoCE device is destroyed when the interface moves, so the journal stores its name. The claim status is not
// trusted for that, because a forged record could name another pod's device.
func TestSoftRDMA(t *testing.T) {
	node := newVFIONode(t)
	for path, content := range map[string]string{"infiniband/rxe0/parent": "ens1f0v0", "infiniband_verbs/uverbs0/ibdev": "rxe0"} {
		node.mkdir(filepath.Dir("devices/virtual/" + path))
		node.write("devices/virtual/"+path, content)
	}
	node.mkdir("devices/virtual/misc/rdma_cm")
	m, d, _ := rebindable(t, node)
	cfg := types.DeviceConfig{RDMA: true}
	dev, err := devicetest.From(d.Setup(t.Context(), cfg))
	require.NoError(t, err)
	require.Equal(t, []string{"/dev/infiniband/uverbs0", "/dev/infiniband/rdma_cm"}, exposure(t, dev, cfg).Nodes)
	note, err := dev.Encode(device.Journal)
	require.NoError(t, err)
	node.hideNetdev(vfAddr, "ens1f0v0")

	restored, err := devicetest.From(m.Decode(note, device.ClaimStatus))
	require.NoError(t, err)
	require.Zero(t, restored.Info().RDMADevice())
	restored, err = devicetest.From(restored.(*VFDevice).withJournalData(note))
	require.NoError(t, err)
	require.Equal(t, rdma.IBDevice{Name: "rxe0", Soft: true}, restored.Info().RDMADevice())
	_, err = restored.(*VFDevice).withJournalData([]byte(`{"softRDMA":"../x"}`))
	require.ErrorContains(t, err, `decode VF: softRDMA: "../x" is not the name of an RDMA device`)
}
