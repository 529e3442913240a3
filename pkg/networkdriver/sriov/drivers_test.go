// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/driverbind"
)

const vfAddr = "0000:03:10.0"

// onVFIO returns a configuration with vfio-pci and a VLAN.
func onVFIO(vlan int) types.DeviceConfig {
	return types.DeviceConfig{Driver: v2alpha1.DriverVFIO, Vlan: &vlan}
}

// group puts a PCI device into an IOMMU group.
func (t *tree) group(addr string, group int) {
	t.remove(filepath.Join(bus, addr, "iommu_group"))
	t.symlink(fmt.Sprint("../../../../kernel/iommu_groups/", group), filepath.Join(bus, addr, "iommu_group"))
}

func (t *tree) driverOf(addr string) string {
	name, err := sysfs{root: t.root}.linkBase(addr, "driver")
	require.NoError(t.tb, err)
	return name
}

// writeSysfs simulates the kernel's reaction to a sysfs write. Binding igbvf gives the VF an interface with a new index
// and a kernel name.
func (t *tree) writeSysfs(path, value string) error {
	rel, err := filepath.Rel(t.root, path)
	require.NoError(t.tb, err)
	value = strings.TrimSpace(value)
	addr := value
	switch {
	case strings.HasSuffix(rel, "/driver_override"):
		if value == "" {
			value = driverbind.NoOverride
		}
		t.write(rel, value)
		return nil
	case strings.HasSuffix(rel, "/driver/unbind"):
		if t.driverOf(addr) == "igbvf" {
			index := t.indexOf(addr)
			l, err := t.kernel.Link(index)
			require.NoError(t.tb, err)
			t.hideNetdev(addr, l.Name)
			t.remove(filepath.Join(bus, addr, "net"))
			t.kernel.with(func() { delete(t.kernel.links, index) })
		}
		t.unbind(addr)
		return nil
	}
	if _, err := os.Stat(filepath.Dir(path)); err != nil {
		return err
	}
	driver := filepath.Base(filepath.Dir(rel))
	override, err := sysfs{root: t.root}.bus().Override(addr)
	require.NoError(t.tb, err)
	switch {
	case t.driverOf(addr) != "":
		return unix.EBUSY
	case override != "" && override != driver, override == "" && driver != "igbvf":
		return unix.ENODEV
	}
	t.bind(addr, driver)
	if driver == "igbvf" {
		index := t.netdev(addr, "eth7")
		t.kernel.with(func() {
			l := t.kernel.links[index]
			pf := t.kernel.vfs[2][0]
			if pf.MAC != "" {
				l.MAC = pf.MAC
			}
			t.kernel.links[index] = l
		})
	}
	return nil
}

// newVFIONode is a node with an IOMMU, vfio-pci, and each function in a group of its own.
func newVFIONode(t *testing.T) *tree {
	node := newNode(t)
	for i, addr := range []string{pfAddr, vfAddr, "0000:03:10.2"} {
		node.group(addr, 10+i)
	}
	node.mkdir("bus/pci/drivers/vfio-pci")
	return node
}

// rebindable returns the node's manager, with its sysfs, and the discovered VF.
func rebindable(t *testing.T, node *tree) (*Manager, *VFDevice, int) {
	m, d, pf := discovered(t, node, Params{})
	m.sysfs.write = node.writeSysfs
	return m, d, pf
}

// release releases the VF as the executor does, which restores the name and address of a recreated interface.
func (t *tree) release(ctx context.Context, dev device.Extended, cfg types.DeviceConfig) error {
	return device.Free(ctx, dev, cfg, func(restored device.Extended) error {
		want := restored.HostState()
		index := t.indexOf(vfAddr)
		t.rename(index, want.Name)
		l, err := t.kernel.Link(index)
		require.NoError(t.tb, err)
		l.State = want
		t.kernel.set(l)
		require.Equal(t.tb, nic.PCI(vfAddr), restored.Link())
		return nil
	})
}

// release releases a VF whose interface needs no repair.
func release(ctx context.Context, dev device.Extended, cfg types.DeviceConfig) error {
	return dev.Free(ctx, cfg)
}

func TestDriver(t *testing.T) {
	node := newVFIONode(t)
	m, d, pf := rebindable(t, node)
	require.Equal(t, int64(11), *d.Info().Attributes()["iommuGroup"].IntValue)
	before := node.kernel.links[3].State

	found, err := devicetest.From(d.Remember(t.Context(), onVFIO(1001)))
	require.NoError(t, err)
	require.Equal(t, "igbvf", node.driverOf(vfAddr), "nothing is changed")
	dev, err := devicetest.From(found.Setup(t.Context(), onVFIO(1001)))
	require.NoError(t, err)
	require.Equal(t, "vfio-pci", node.driverOf(vfAddr))
	require.Equal(t, "vfio-pci", node.read(filepath.Join(bus, vfAddr, "driver_override")))
	require.Equal(t, VFSettings{VLAN: 1001, MAC: before.MAC}, node.kernel.vfs[pf][0], "the program gets the VF's address")
	require.True(t, dev.Link().IsZero(), "nothing is moved")
	require.Equal(t, types.Exposure{Address: vfAddr, Nodes: []string{"/dev/vfio/vfio", "/dev/vfio/11"}, IOMMUGroup: new(int64(11))}, exposure(t, dev, onVFIO(1001)))
	require.Zero(t, exposure(t, dev, withVLAN(1001)))
	again, err := devicetest.From(dev.Setup(t.Context(), onVFIO(1001)))
	require.NoError(t, err)
	require.Equal(t, dev, again)

	// Scans never publish the VF with its temporary driver, even after a restart of the agent.
	devices, skipped := node.scan(m)
	require.Empty(t, skipped)
	require.Equal(t, d.Info().Attributes(), devices[vf0].Info().Attributes())
	m, _, _ = rebindable(t, node)
	note, err := dev.Encode(device.Journal)
	require.NoError(t, err)
	restored, err := devicetest.From(m.Decode(note, device.Journal))
	require.NoError(t, err)
	require.True(t, restored.Link().IsZero())
	devices, _ = node.scan(m)
	require.Equal(t, d.Info().Attributes(), device.From(devices[vf0].Merge(restored)).Info().Attributes())
	require.ErrorContains(t, restored.Validate(withVLAN(1001)), "driver: the VF was prepared for a different driver")
	require.NoError(t, m.Check(t.Context(), []types.Prepared{{Device: restored, Config: onVFIO(1001)}})[0])

	for range 2 { // it can be repeated
		require.NoError(t, node.release(t.Context(), restored, onVFIO(1001)))
		require.Equal(t, "igbvf", node.driverOf(vfAddr))
		require.Equal(t, driverbind.NoOverride, node.read(filepath.Join(bus, vfAddr, "driver_override")))
		require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
		require.Equal(t, before, node.kernel.links[node.indexOf(vfAddr)].State)
	}
	devices, skipped = node.scan(m)
	require.Empty(t, skipped)
	require.Equal(t, d.Info().Attributes(), devices[vf0].Info().Attributes())
}

// If the VF table showed the interface's address, an administrator may have fixed it.
func TestDriverOfFollowedVF(t *testing.T) {
	node := newVFIONode(t)
	_, d, pf := rebindable(t, node)
	vf := node.kernel.vfs[pf][0]
	vf.MAC = node.kernel.links[3].MAC
	node.kernel.vfs[pf][0] = vf
	found, err := devicetest.From(d.Remember(t.Context(), onVFIO(1001)))
	require.NoError(t, err)
	dev, err := devicetest.From(found.Setup(t.Context(), onVFIO(1001)))
	require.NoError(t, err)
	require.NoError(t, node.release(t.Context(), dev, onVFIO(1001)))
	require.NotContains(t, node.kernel.changes, "vf 0 mac ")
	require.Equal(t, vf.MAC, node.kernel.vfs[pf][0].MAC)
}

// A userspace driver may change the MAC address of a trusted VF. The PF's original entry is restored afterwards.
func TestDriverOfTrustedVF(t *testing.T) {
	for trust, want := range map[bool]string{true: "", false: "the PF has it with address 02:00:00:00:00:77 instead of address 02:00:00:00:00:03"} {
		node := newVFIONode(t)
		m, d, pf := rebindable(t, node)
		before := node.kernel.links[3].State
		no := false
		node.kernel.vfs[pf][0] = VFSettings{Rights: types.VFRights{Trust: &no}}
		cfg := types.DeviceConfig{Driver: v2alpha1.DriverVFIO, Network: "lan", Joined: &types.Network{VF: types.VFRights{Trust: &trust}}}
		dev, err := devicetest.From(d.Setup(t.Context(), cfg))
		require.NoError(t, err)
		s := node.kernel.vfs[pf][0]
		s.MAC = "02:00:00:00:00:77"
		node.kernel.vfs[pf][0] = s
		err = m.Check(t.Context(), []types.Prepared{{Device: dev, Config: cfg}})[0]
		if want == "" {
			require.NoError(t, err)
		} else {
			require.EqualError(t, err, want)
		}
		require.NoError(t, node.release(t.Context(), dev, cfg))
		require.Equal(t, VFSettings{Rights: types.VFRights{Trust: &no}}, node.kernel.vfs[pf][0])
		require.Equal(t, before, node.kernel.links[node.indexOf(vfAddr)].State)
	}
}

// A VF that the administrator has bound to vfio-pci stays there.
func TestDriverOfItsOwn(t *testing.T) {
	node := newVFIONode(t)
	node.hideNetdev(vfAddr, "ens1f0v0")
	node.bind(vfAddr, "vfio-pci")
	node.write(filepath.Join(bus, vfAddr, "driver_override"), "vfio-pci")
	m, d, pf := rebindable(t, node)
	dev, err := devicetest.From(d.Setup(t.Context(), onVFIO(5)))
	require.NoError(t, err)
	require.Equal(t, []string{"/dev/vfio/vfio", "/dev/vfio/11", "/dev/vhost-net", "/dev/net/tun"},
		exposure(t, dev, types.DeviceConfig{Driver: v2alpha1.DriverVFIO, Vhost: true}).Nodes)
	// Something else binds another driver while the claim has the VF.
	node.bind(vfAddr, "pci-stub")
	require.ErrorContains(t, m.Check(t.Context(), []types.Prepared{{Device: dev, Config: onVFIO(5)}})[0], "the driver pci-stub is bound to it instead of vfio-pci")
	_, err = dev.Setup(t.Context(), onVFIO(5))
	require.ErrorContains(t, err, "driver: the VF had vfio-pci bound to it and now has pci-stub; to fix it: bind vfio-pci again")
	node.bind(vfAddr, "vfio-pci")

	restored, err := dev.(*VFDevice).restoreDriver(t.Context(), nil)
	require.NoError(t, err)
	require.Same(t, dev, restored)
	require.NoError(t, release(t.Context(), restored, onVFIO(5)))
	require.Equal(t, "vfio-pci", node.driverOf(vfAddr))
	require.Equal(t, "vfio-pci", node.read(filepath.Join(bus, vfAddr, "driver_override")))
	require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
}

// A VF that is unsafe for a userspace driver is refused before anything is changed.
func TestDriverRefused(t *testing.T) {
	const other = "0000:03:10.2"
	for name, tc := range map[string]struct {
		change func(*tree)
		cfg    types.DeviceConfig
		want   string
	}{
		"no IOMMU": {func(node *tree) {
			node.remove(filepath.Join(bus, vfAddr, "iommu_group"))
		}, onVFIO(5), "driver: the node has no active IOMMU"},
		"vfio without IOMMU": {func(node *tree) {
			node.mkdir("devices/virtual/vfio/noiommu-11")
		}, onVFIO(5), "driver: the node has no active IOMMU"},
		"module": {func(node *tree) { node.remove("bus/pci/drivers/vfio-pci") }, onVFIO(5), "driver: the driver vfio-pci is not loaded on the node; to fix it: load it (modprobe vfio-pci)"},
		"PF in the group": {func(node *tree) { node.group(pfAddr, 11) }, onVFIO(5),
			"driver: its IOMMU group 11 also has " + pfAddr + " (igb), which the pod would get as well"},
		"another VF in the group": {func(node *tree) { node.group(other, 11) }, onVFIO(5), "also has " + other + " (igbvf)"},
		"another VF in the group, of a program": {func(node *tree) {
			node.group(other, 11)
			node.bind(other, "vfio-pci")
		}, onVFIO(5), "also has " + other + " (vfio-pci)"},
		"override": {func(node *tree) { node.write(filepath.Join(bus, vfAddr, "driver_override"), "uio_pci_generic") }, onVFIO(5),
			`driver: driver_override of the VF is "uio_pci_generic", which somebody else has set`},
		"interface settings": {func(*tree) {}, types.DeviceConfig{Driver: v2alpha1.DriverVFIO, Network: "lan",
			Joined: &types.Network{Link: &types.LinkSettings{AllMulticast: true}}}, "network: lan has interface settings"},
		"vhost alone": {func(*tree) {}, types.DeviceConfig{Vhost: true}, "vhost: is only for userspace drivers"},
	} {
		t.Run(name, func(t *testing.T) {
			node := newVFIONode(t)
			tc.change(node)
			_, d, pf := rebindable(t, node)
			err := d.Validate(tc.cfg)
			if err == nil {
				_, err = d.Remember(t.Context(), tc.cfg)
			}
			require.ErrorContains(t, err, tc.want)
			_, err = d.Setup(t.Context(), tc.cfg)
			require.ErrorContains(t, err, tc.want)
			require.Equal(t, "igbvf", node.driverOf(vfAddr))
			require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
		})
	}
	// Bridges and devices that are bound to pci-stub are ignored.
	node := newVFIONode(t)
	node.device("0000:00:1c.0", "0x060400", "0x1234")
	node.bind("0000:00:1c.0", "pcieport")
	node.group("0000:00:1c.0", 11)
	node.group(other, 11)
	node.bind(other, "pci-stub")
	_, d, _ := rebindable(t, node)
	_, err := d.Setup(t.Context(), onVFIO(5))
	require.NoError(t, err)
}

// If two VFs share an IOMMU group, neither can get a userspace driver, in any order.
func TestDriverRace(t *testing.T) {
	node := newVFIONode(t)
	node.group("0000:03:10.2", 11)
	m, d, _ := rebindable(t, node)
	devices, _ := node.scan(m)
	errs := make(chan error)
	for _, dev := range []*VFDevice{d, devices["0000-03-10-2"]} {
		go func() {
			_, err := dev.Setup(t.Context(), onVFIO(5))
			errs <- err
		}()
	}
	for range 2 {
		require.ErrorContains(t, <-errs, "its IOMMU group 11 also has")
	}
}

// If the agent exits before any of its kernel writes, the next agent can undo or finish the change.
func TestDriverInterrupted(t *testing.T) {
	killed := errors.New("the agent ended here")
	cfg := onVFIO(7)
	for _, ending := range []string{"setup", "free"} {
		for step := 0; ; step++ {
			node := newVFIONode(t)
			m, d, pf := rebindable(t, node)
			before := node.kernel.links[3].State
			found, err := devicetest.From(d.Remember(t.Context(), cfg))
			require.NoError(t, err)
			dev := found
			if ending == "free" {
				dev, err = devicetest.From(found.Setup(t.Context(), cfg))
				require.NoError(t, err)
			}
			note, err := dev.Encode(device.Journal)
			require.NoError(t, err)

			left := step
			die := func() error {
				left--
				if left < 0 {
					return killed
				}
				return nil
			}
			m.sysfs.write = func(path, value string) error {
				if err := die(); err != nil {
					return err
				}
				return node.writeSysfs(path, value)
			}
			node.kernel.setVLAN = func(int, int, VFSettings) error { return die() }
			node.kernel.setMAC = func(string) error { return die() }
			if ending == "setup" {
				_, err = found.Setup(t.Context(), cfg)
			} else {
				err = node.release(t.Context(), dev, cfg)
			}
			node.kernel.setVLAN = nil
			node.kernel.setMAC = nil
			if err == nil {
				require.Greater(t, step, 3, "there were steps to interrupt")
				break
			}
			require.ErrorIs(t, err, killed)

			next := node.manager(Params{})
			next.sysfs.write = node.writeSysfs
			restored, err := devicetest.From(next.Decode(note, device.Journal))
			require.NoError(t, err)
			if step%2 == 1 { // kubelet first calls Prepare again
				restored, err = devicetest.From(restored.Setup(t.Context(), cfg))
				require.NoError(t, err)
				require.Equal(t, "vfio-pci", node.driverOf(vfAddr))
			}
			require.NoError(t, node.release(t.Context(), restored, cfg), "%s interrupted before write %d", ending, step)
			require.Equal(t, "igbvf", node.driverOf(vfAddr))
			require.Equal(t, driverbind.NoOverride, node.read(filepath.Join(bus, vfAddr, "driver_override")))
			require.Equal(t, VFSettings{}, node.kernel.vfs[pf][0])
			require.Equal(t, before, node.kernel.links[node.indexOf(vfAddr)].State)
		}
	}
}

// A VF that was recreated while a userspace driver used it has its former driver, another address and another group.
func TestDriverOfVFRecreated(t *testing.T) {
	node := newVFIONode(t)
	m, d, pf := rebindable(t, node)
	dev, err := devicetest.From(d.Setup(t.Context(), onVFIO(7)))
	require.NoError(t, err)
	node.kernel.with(func() { node.kernel.vfs[pf][0] = VFSettings{} })
	node.remove(filepath.Join(bus, vfAddr, "driver"))
	node.remake(vfAddr, "none")
	node.write(filepath.Join(bus, vfAddr, "driver_override"), "(null)")
	node.group(vfAddr, 30)
	node.bind(vfAddr, "igbvf")
	recreated := node.kernel.links[node.netdev(vfAddr, "ens1f0v0")]

	devices, _ := node.scan(m)
	require.Equal(t, recreated.MAC, devices[vf0].MAC, "it is seen as what it is")
	require.ErrorContains(t, m.Check(t.Context(), []types.Prepared{{Device: dev, Config: onVFIO(7)}})[0], "instead of VLAN 7")
	dev, err = devicetest.From(dev.Setup(t.Context(), onVFIO(7)))
	require.NoError(t, err)
	require.Equal(t, VFSettings{VLAN: 7, MAC: recreated.MAC}, node.kernel.vfs[pf][0])
	require.Equal(t, "vfio-pci", node.driverOf(vfAddr))
	require.Contains(t, exposure(t, dev, onVFIO(7)).Nodes, "/dev/vfio/30")
	require.NoError(t, node.release(t.Context(), dev, onVFIO(7)))
	require.Equal(t, recreated.MAC, node.kernel.links[node.indexOf(vfAddr)].MAC)

	// A VF that no longer exists needs no driver restored.
	dev, err = devicetest.From(d.Setup(t.Context(), onVFIO(7)))
	require.NoError(t, err)
	node.remove("bus/pci/devices/" + vfAddr)
	restored, err := dev.(*VFDevice).restoreDriver(t.Context(), nil)
	require.NoError(t, err)
	require.NoError(t, release(t.Context(), restored, onVFIO(7)))
}

// Removing what the original driver needs does not block the VF permanently.
func TestDriverCannotComeBack(t *testing.T) {
	node := newVFIONode(t)
	m, d, _ := rebindable(t, node)
	dev, err := devicetest.From(d.Setup(t.Context(), onVFIO(7)))
	require.NoError(t, err)
	record, err := dev.Encode(device.ClaimStatus)
	require.NoError(t, err)

	node.remove("bus/pci/drivers/igbvf")
	require.ErrorContains(t, node.release(t.Context(), dev, onVFIO(7)), "the driver igbvf is not loaded on the node; to fix it: load it (modprobe igbvf)")
	node.mkdir("bus/pci/drivers/igbvf")

	// A forged record is harmless, because the kernel does not bind a driver that does not match the VF.
	node.mkdir("bus/pci/drivers/nvme")
	forged, err := devicetest.From(m.Decode([]byte(strings.Replace(string(record), "igbvf", "nvme", 1)), device.ClaimStatus))
	require.NoError(t, err)
	require.ErrorContains(t, node.release(t.Context(), forged, onVFIO(7)), "bind the driver nvme: no such device")
	require.NoError(t, node.release(t.Context(), dev, onVFIO(7)))
}

// The kernel does not unbind a driver while a process has the device open. A caller can stop waiting, and the next
// caller waits for the same unbind.
func TestDriverInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := newVFIONode(t)
		m, d, _ := rebindable(t, node)
		dev, err := devicetest.From(d.Setup(t.Context(), onVFIO(7)))
		require.NoError(t, err)
		closed := make(chan struct{})
		unbound := 0
		m.sysfs.write = func(path, value string) error {
			if strings.HasSuffix(path, "/unbind") {
				unbound++
				<-closed
			}
			return node.writeSysfs(path, value)
		}
		for range 2 {
			ctx, cancel := context.WithTimeout(t.Context(), driverbind.InterfaceTimeout)
			_, err = dev.(*VFDevice).restoreDriver(ctx, nil)
			cancel()
			require.ErrorIs(t, err, context.DeadlineExceeded)
		}
		close(closed)
		synctest.Wait()
		require.NoError(t, node.release(t.Context(), dev, onVFIO(7)))
		require.Equal(t, 1, unbound)
	})
}

// exposure returns the device files that containers get.
func exposure(t *testing.T, dev device.Extended, cfg types.DeviceConfig) types.Exposure {
	t.Helper()
	e, err := device.ExposureOf(dev, cfg)
	require.NoError(t, err)
	return e
}
