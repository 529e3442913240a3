// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

// addPort adds a PCI NIC with an RDMA device to a fake sysfs.
func addPort(t *testing.T, sysfs, ifName, root, addr string) {
	dir := filepath.Join("devices", root, addr)
	for file, content := range map[string]string{
		dir + "/numa_node": "1", dir + "/infiniband_verbs/uverbs3/ibdev": "mlx5_" + ifName,
		"devices/virtual/misc/rdma_cm/dev": "10:62",
	} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(sysfs, file)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(sysfs, file), []byte(content), 0o644))
	}
	for _, link := range []string{"bus/pci/devices/" + addr, "class/net/" + ifName + "/device"} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(sysfs, link)), 0o755))
		require.NoError(t, os.Symlink("../../../"+dir, filepath.Join(sysfs, link)))
	}
}

func TestSharedRDMA(t *testing.T) {
	m := newManager(types.DeviceManagerTypeMacvlan)
	m.kernel.sysfs = t.TempDir()
	addPort(t, m.kernel.sysfs, "a", "pci0000:3a", "0000:3b:00.0")
	addPort(t, m.kernel.sysfs, "b", "pci0000:5d", "0000:5e:00.0")
	parentOf := func(p Parent, ports ...string) *parent {
		return &parent{kernel: m.kernel, manager: m.kind, Parent: p, hardware: m.kernel.hardwareOf(p, ports)}
	}
	verbs := types.DeviceConfig{RDMA: true}

	private := parentOf(Parent{IfName: "a"})
	require.Equal(t, device.PCI{Root: "pci0000:3a", NUMANode: new(int64(1))}, private.Info().PCI)
	require.ErrorContains(t, private.newShare("macvlan-a-0", "owner").Validate(verbs), "parents[].rdma")
	require.Equal(t, device.PCI{NUMANode: new(int64(1))}, parentOf(Parent{IfName: "bond0"}, "a", "b").Info().PCI)

	share := parentOf(Parent{IfName: "a", RDMA: true}).newShare("macvlan-a-0", "owner")
	require.NoError(t, share.Validate(verbs))
	require.Zero(t, share.Info().RDMADevice(), "the RDMA device must not follow the subinterface into the pod")
	stored := func(cfg types.DeviceConfig) []byte {
		d, err := devicetest.From(share.Remember(t.Context(), cfg))
		require.NoError(t, err)
		data, err := d.Encode(device.Journal)
		require.NoError(t, err)
		return data
	}
	require.NotContains(t, string(stored(types.DeviceConfig{})), "rdma", "release 0.2.0 refuses unknown fields")
	restored, err := devicetest.From(m.Decode(stored(verbs), device.UncommittedJournal))
	require.NoError(t, err)
	exposure, err := device.ExposureOf(restored, verbs)
	require.NoError(t, err)
	require.Equal(t, []string{"/dev/infiniband/uverbs3", "/dev/infiniband/rdma_cm"}, exposure.Nodes)
}
