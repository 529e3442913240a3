// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/nic/driverbind"
)

// A VF that was already on vfio-pci stays in its claim's VLAN, and goes to no other claim, while a process has it open.
func TestRevoke(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newVFIONode(t)
		node.hideNetdev(vfAddr, "ens1f0v0")
		node.bind(vfAddr, "vfio-pci")
		m, d, pf := rebindable(t, node)
		dev, err := devicetest.From(d.Setup(t.Context(), onVFIO(7)))
		require.NoError(t, err)
		require.NotEmpty(t, node.kernel.vfs[pf][0].MAC, "the program does not choose its address")
		require.Equal(t, node.kernel.vfs[pf][0].MAC, *device.From(d.Merge(dev)).Info().Attributes()["mac"].StringValue, "and can read it in its metadata")
		closed := make(chan struct{})
		m.sysfs.write = func(path, value string) error {
			if strings.HasSuffix(path, "/unbind") {
				<-closed
			}
			return node.writeSysfs(path, value)
		}
		ctx, cancel := context.WithTimeout(t.Context(), driverbind.InterfaceTimeout)
		defer cancel()
		require.ErrorContains(t, release(ctx, dev, onVFIO(7)), "a process may have the device open")
		require.Equal(t, 7, node.kernel.vfs[pf][0].VLAN)
		close(closed)
		require.NoError(t, release(t.Context(), dev, onVFIO(7)))
		require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
		require.Equal(t, "vfio-pci", node.driverOf(vfAddr))
		require.Equal(t, driverbind.NoOverride, node.read(filepath.Join(bus, vfAddr, "driver_override")))
	})
}

// A device number that a VF lost while its pod ran is given to no other claim, also after a restart of the agent.
func TestLostMinor(t *testing.T) {
	node := newVFIONode(t)
	m, d, pf := rebindable(t, node)
	devices, _ := node.scan(m)
	other := devices[device.PCIName("0000:03:10.2")]
	dev, err := devicetest.From(d.Setup(t.Context(), onVFIO(7)))
	require.NoError(t, err)
	node.mkdir("devices/virtual/vfio/11")
	node.write("devices/virtual/vfio/11/dev", "243:0")
	require.NoError(t, m.binder().CheckMinor(other.Addr))

	node.remove("devices/virtual/vfio/11")
	require.NoError(t, m.binder().CheckMinor(d.Addr), "it may have its own again")
	_, err = other.Setup(t.Context(), onVFIO(8))
	require.ErrorContains(t, err, "containers of the lost device "+vfAddr)
	require.Equal(t, "igbvf", node.driverOf(other.Addr))
	require.Zero(t, node.kernel.vfs[pf][1].VLAN)

	record, err := dev.Encode(device.Journal)
	require.NoError(t, err)
	m.drivers = &Drivers{}
	dev, err = devicetest.From(m.Decode(record, device.Journal))
	require.NoError(t, err)
	require.Error(t, m.binder().CheckMinor(other.Addr))
	require.NoError(t, node.release(t.Context(), dev, onVFIO(7)))
	require.NoError(t, m.binder().CheckMinor(other.Addr))
}

// newPreboundNode returns a node that has bound its VF to vfio-pci itself.
func newPreboundNode(t *testing.T) *tree {
	node := newVFIONode(t)
	node.hideNetdev(vfAddr, "ens1f0v0")
	node.bind(vfAddr, "vfio-pci")
	return node
}

// If the agent exits after any of its writes, the next agent finishes the change.
func TestRevokeCutOff(t *testing.T) {
	for writes := range 4 {
		node := newPreboundNode(t)
		m, d, pf := rebindable(t, node)
		dev, err := devicetest.From(d.Setup(t.Context(), onVFIO(7)))
		require.NoError(t, err)
		note, err := dev.Encode(device.Journal)
		require.NoError(t, err)
		m.sysfs.write = func(path, value string) error {
			writes--
			if writes < 0 {
				return errors.New("ended")
			}
			return node.writeSysfs(path, value)
		}
		require.ErrorContains(t, release(t.Context(), dev, onVFIO(7)), "ended")

		m.sysfs.write = node.writeSysfs
		m.drivers = &Drivers{}
		dev, err = devicetest.From(m.Decode(note, device.Journal))
		require.NoError(t, err)
		require.NoError(t, release(t.Context(), dev, onVFIO(7)))
		require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
		require.Equal(t, "vfio-pci", node.driverOf(vfAddr))
		require.Equal(t, driverbind.NoOverride, node.read(filepath.Join(bus, vfAddr, "driver_override")))
	}
}

// A privileged pod can change its VF's driver. The release restores the driver, also after a restart of the agent.
func TestReboundByPod(t *testing.T) {
	for _, driver := range []string{"vfio-pci", "uio_pci_generic", ""} {
		node := newVFIONode(t)
		m, d, pf := rebindable(t, node)
		before := node.kernel.links[node.indexOf(vfAddr)].State
		dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(7)))
		require.NoError(t, err)
		entry, err := dev.Encode(device.Journal)
		require.NoError(t, err)

		require.NoError(t, m.sysfs.bus().SetOverride(vfAddr, driver))
		require.NoError(t, m.sysfs.bus().Unbind(vfAddr))
		if driver != "" {
			node.bind(vfAddr, driver)
		}
		dev, err = devicetest.From(m.Decode(entry, device.Journal))
		require.NoError(t, err)
		require.NoError(t, node.release(t.Context(), dev, withVLAN(7)))
		require.Equal(t, "igbvf", node.driverOf(vfAddr), "after %q", driver)
		require.Equal(t, driverbind.NoOverride, node.read(filepath.Join(bus, vfAddr, "driver_override")))
		require.Equal(t, before, node.kernel.links[node.indexOf(vfAddr)].State)
		require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
	}
}

func TestPreboundVFWithKernelDriver(t *testing.T) {
	node := newPreboundNode(t)
	m, d, pf := rebindable(t, node)
	dev, err := devicetest.From(d.Setup(t.Context(), onVFIO(7)))
	require.NoError(t, err)
	entry, err := dev.Encode(device.Journal)
	require.NoError(t, err)

	require.NoError(t, m.sysfs.bus().Unbind(vfAddr))
	require.NoError(t, m.sysfs.bus().Bind(vfAddr, "igbvf"))
	dev, err = devicetest.From(m.Decode(entry, device.Journal))
	require.NoError(t, err)
	require.NoError(t, release(t.Context(), dev, onVFIO(7)))
	require.Equal(t, "vfio-pci", node.driverOf(vfAddr))
	require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
}
