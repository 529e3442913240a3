// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rdma

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

const addr = "0000:03:10.0"

// write creates a file in a fake sysfs.
func write(t *testing.T, root Sysfs, path, content string) {
	t.Helper()
	file := root.path(path)
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o755))
	require.NoError(t, os.WriteFile(file, []byte(content+"\n"), 0o644))
}

// A NIC's RDMA device and its device files are listed under its PCI device. If the RDMA device is in another namespace,
// only its verbs device is visible.
func TestHardware(t *testing.T) {
	root := Sysfs(t.TempDir())
	d, err := root.Of(addr, "ens1f0v0")
	require.NoError(t, err)
	require.Zero(t, d, "a kernel without RDMA")

	pci := "bus/pci/devices/" + addr + "/"
	write(t, root, pci+"infiniband/mlx5_3/node_guid", "0")
	want := IBDevice{Name: "mlx5_3"}
	d, err = root.Of(addr, "ens1f0v0")
	require.NoError(t, err)
	require.Equal(t, want, d)
	_, err = root.DeviceFiles(d, addr)
	require.EqualError(t, err,
		"RDMA device mlx5_3 has no device node for verbs: load the module ib_uverbs (modprobe ib_uverbs), "+
			"and configure the node to load it at boot")

	write(t, root, pci+"infiniband_verbs/uverbs7/ibdev", "mlx5_3")
	_, err = root.DeviceFiles(d, addr)
	require.ErrorContains(t, err, "load the module rdma_ucm")
	write(t, root, "devices/virtual/misc/rdma_cm/dev", "10:62")
	files, err := root.DeviceFiles(d, addr)
	require.NoError(t, err)
	require.Equal(t, []string{"/dev/infiniband/uverbs7", "/dev/infiniband/rdma_cm"}, files)
	write(t, root, pci+"infiniband_mad/umad7/ibdev", "mlx5_3")
	write(t, root, pci+"infiniband_mad/issm7/ibdev", "mlx5_3")
	files, err = root.DeviceFiles(d, addr)
	require.NoError(t, err)
	require.Equal(t, []string{"/dev/infiniband/uverbs7",
		"/dev/infiniband/umad7", "/dev/infiniband/rdma_cm"}, files, "no pod may act as a subnet manager")

	require.NoError(t, os.RemoveAll(root.path(pci+"infiniband")))
	d, err = root.Of(addr, "")
	require.NoError(t, err)
	require.Equal(t, want, d)

	write(t, root, pci+"infiniband_verbs/uverbs8/ibdev", "mlx5_4")
	_, err = root.Of(addr, "")
	require.EqualError(t, err,
		"the RDMA devices mlx5_3, mlx5_4 all belong to 0000:03:10.0, so the one to use is ambiguous")
}

// A Soft-RoCE device is found by its interface, and only its own device files are returned.
func TestSoft(t *testing.T) {
	root := Sysfs(t.TempDir())
	for name, ifName := range map[string]string{"rxe0": "ens1f0v1", "rxe1": "ens1f0v0"} {
		write(t, root, virtual+"/infiniband/"+name+"/parent", ifName)
	}
	write(t, root, virtual+"/infiniband_verbs/uverbs0/ibdev", "rxe0")
	write(t, root, virtual+"/infiniband_verbs/uverbs1/ibdev", "rxe1")
	write(t, root, virtual+"/infiniband_mad/umad0/ibdev", "rxe0")
	write(t, root, "devices/virtual/misc/rdma_cm/dev", "10:62")
	d, err := root.Of(addr, "ens1f0v0")
	require.NoError(t, err)
	require.Equal(t, IBDevice{Name: "rxe1", Soft: true}, d)
	files, err := root.DeviceFiles(d, addr)
	require.NoError(t, err)
	require.Equal(t, []string{"/dev/infiniband/uverbs1", "/dev/infiniband/rdma_cm"}, files)
	for _, ifName := range []string{"", "other"} {
		d, err = root.Of(addr, ifName)
		require.NoError(t, err)
		require.Zero(t, d)
	}
}

// Check rejects invalid device names, which may come from a file.
func TestCheck(t *testing.T) {
	for _, name := range []string{"mlx5_3", "rocep3s0f0v1", "rxe0"} {
		require.NoError(t, IBDevice{Name: name}.Check())
	}
	for _, name := range []string{"", "../x", "a/b", "a b", "-a"} {
		require.Error(t, IBDevice{Name: name}.Check())
	}
}

// On a kernel without RDMA, Mode returns "" without a netlink query, which would load the module.
func TestMode(t *testing.T) {
	_, unloaded := os.Stat("/sys/module/ib_core")
	mode, err := Mode()
	require.NoError(t, err)
	require.Equal(t, unloaded != nil, mode == "", "Mode loads no module")
}
