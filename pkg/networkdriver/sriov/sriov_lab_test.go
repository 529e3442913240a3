// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/concurrency"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/rescan"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// BenchmarkLabBinding compares preparing a VF for a userspace driver with preparing an ordinary VF, and with the three
// sysfs writes that change the driver.
func BenchmarkLabBinding(b *testing.B) {
	l := startLab(b, slog.DiscardHandler)
	d := l.device(b, 0)
	rebind := func(override, driver string) {
		require.NoError(b, os.WriteFile(l.sysfs.path(d.Addr, "driver_override"), []byte(override+"\n"), 0))
		require.NoError(b, os.WriteFile(l.sysfs.path(d.Addr, "driver/unbind"), []byte(d.Addr), 0))
		require.NoError(b, os.WriteFile(filepath.Join(l.sysfs.bus().Dir(driver), "bind"), []byte(d.Addr), 0))
	}
	// Wait for udev and the following scans, so that they do not count against the next step.
	rest := func() {
		concurrency.Sleep(b.Context(), 3*rescan.QuietPeriod)
		d = l.device(b, 0)
	}
	prepare := func(cfg types.DeviceConfig) (restorePFSettings func()) {
		found, err := devicetest.From(d.Remember(b.Context(), cfg))
		require.NoError(b, err)
		prepared, err := devicetest.From(found.Setup(b.Context(), cfg))
		require.NoError(b, err)
		return func() {
			require.NoError(b, prepared.Free(b.Context(), cfg))
			rest()
		}
	}
	took := testenv.Medians(b,
		func() func() { return prepare(types.DeviceConfig{Driver: v2alpha1.DriverVFIO}) },
		func() func() { return prepare(types.DeviceConfig{}) },
		func() func() {
			rebind(v2alpha1.DriverVFIO, v2alpha1.DriverVFIO)
			return func() { rebind("", d.Driver); rest() }
		})
	bound, plain, writes := took[0], took[1], took[2]
	b.ReportMetric(bound, "bound-ms")
	b.ReportMetric(plain, "plain-ms")
	b.ReportMetric(writes, "writes-ms")
	b.ReportMetric(bound/writes, "bound/writes")
	b.ReportMetric((bound-plain)/writes, "added/writes")
}

// TestLab checks on a real SR-IOV NIC the kernel behaviour that other tests assume. Its subtests depend on each other.
func TestLab(t *testing.T) {
	l := startLab(t, slog.NewTextHandler(t.Output(), nil))
	t.Run("Provisioned", l.testProvisioned)
	t.Run("VLAN", l.testVLAN)
	t.Run("Address", l.testAddress)
	t.Run("ConcurrentVLANs", l.testConcurrentVLANs)
	t.Run("NodesOwnNetwork", l.testNodesOwnNetwork)
	t.Run("LinkOfAnotherPod", l.testLinkOfAnotherPod)
	t.Run("Unbound", l.testUnbound)
	t.Run("VFIO", l.testVFIO)
	t.Run("Restore", l.testRestore)
	t.Run("Incarnation", l.testIncarnation)
}

func (l *lab) testProvisioned(t *testing.T) {
	n, err := nicsysfs.Number(filepath.Join("/sys/class/net", l.pfName, "device/sriov_numvfs"))
	require.NoError(t, err)
	require.Equal(t, labVFs, n)
	pf, err := l.kernel.Link(l.pfIndex)
	require.NoError(t, err)
	require.True(t, pf.Up, "the PF is up")
	require.Equal(t, l.pfAddr, pf.parent)

	// The first scan does not wait for VFs to be created.
	l.waitFor(t, "the problem", func(map[string]*VFDevice, map[string]string) bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		problems := l.last.Problems
		return len(problems) == 1 && problems[0].Field == "sriov.ifaces[1].ifName" &&
			strings.HasPrefix(problems[0].Message, "PF nosuch0: the node has no interface of this name")
	})

	// Other counts are refused without a write, so the VFs stay the same ones.
	before := l.device(t, 0)
	link, err := netlink.LinkByName(before.KernelIfaceName)
	require.NoError(t, err)
	for _, want := range []int32{2, 6, 200} {
		m := newManager(withState(Params{Logger: l.log, SysfsPath: l.sysfs.root,
			Config: sriovConfig(v2alpha1.SRIOVDeviceConfig{IfName: l.pfName, VfCount: want})}), l.kernel)
		m.provisioner.write = func(path, value string) error { return fmt.Errorf("unexpected write of %s to %s", value, path) }
		problems := provision(t, m)
		require.Len(t, problems, 1)
		require.NotContains(t, problems[0].Message, "unexpected write")
	}
	after, err := netlink.LinkByName(before.KernelIfaceName)
	require.NoError(t, err)
	require.Equal(t, link.Attrs().Index, after.Attrs().Index)
	// The kernel's own error for a different count is passed on.
	require.Error(t, nicsysfs.SetAttribute(filepath.Join("/sys/class/net", l.pfName, "device/sriov_numvfs"), "6"))
}

func (l *lab) testVLAN(t *testing.T) {
	d := l.device(t, 0)
	before, other := l.settings(t, 0), l.settings(t, 1)
	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(1001)))
	require.NoError(t, err)
	require.Equal(t, 1001, l.settings(t, 0).Vlan)
	require.Equal(t, other, l.settings(t, 1))
	require.Equal(t, d.KernelIfaceName, dev.HostState().Name)

	again, err := devicetest.From(dev.Setup(t.Context(), withVLAN(1001)))
	require.NoError(t, err)
	require.Equal(t, dev, again)
	require.NoError(t, release(t.Context(), dev, withVLAN(1001)))
	requireSameSettings(t, before, l.settings(t, 0))

	// The VF has a leftover VLAN, and the claim requests none.
	require.NoError(t, l.kernel.SetVFVLAN(l.pfIndex, 0, VFSettings{VLAN: 7, QoS: 3}))
	dev, err = devicetest.From(l.device(t, 0).Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	require.Zero(t, l.settings(t, 0).Vlan)
	require.NoError(t, release(t.Context(), dev, types.DeviceConfig{}))
	require.Equal(t, 7, l.settings(t, 0).Vlan)
	require.Equal(t, 3, l.settings(t, 0).Qos)
	require.NoError(t, l.kernel.SetVFVLAN(l.pfIndex, 0, VFSettings{}))
}

// requireSameSettings compares all but the counters: spoof check, trust and the rest are not touched.
func requireSameSettings(t *testing.T, want, have netlink.VfInfo) {
	t.Helper()
	for _, v := range []*netlink.VfInfo{&want, &have} {
		v.RxPackets = 0
		v.TxPackets = 0
		v.RxBytes = 0
		v.TxBytes = 0
		v.Multicast = 0
		v.Broadcast = 0
		v.RxDropped = 0
		v.TxDropped = 0
	}
	require.Equal(t, want, have)
}

// A MAC address that the pod sets also appears in the VF table, which follows when the interface is restored.
func (l *lab) testAddress(t *testing.T) {
	d := l.device(t, 1)
	before := l.settings(t, 1)
	dev, err := devicetest.From(d.Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	link, err := netlink.LinkByName(d.KernelIfaceName)
	require.NoError(t, err)
	require.NoError(t, netlink.LinkSetHardwareAddr(link, []byte{2, 0xff, 0, 0, 0, 9}))
	require.NoError(t, netlink.LinkSetHardwareAddr(link, link.Attrs().HardwareAddr))
	require.NoError(t, release(t.Context(), dev, types.DeviceConfig{}))
	after := l.settings(t, 1)
	require.Contains(t, []string{before.Mac.String(), link.Attrs().HardwareAddr.String()}, after.Mac.String())
	link, err = netlink.LinkByName(d.KernelIfaceName)
	require.NoError(t, err)
	require.Equal(t, d.MAC, link.Attrs().HardwareAddr.String())
}

func (l *lab) testConcurrentVLANs(t *testing.T) {
	for round := range 10 {
		var all sync.WaitGroup
		errs := make(chan error, labVFs)
		prepared := make([]device.Extended, labVFs)
		for vf := range labVFs {
			d := l.device(t, vf)
			all.Go(func() {
				dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(100*(round+1)+vf)))
				prepared[vf] = dev
				errs <- err
			})
		}
		all.Wait()
		for vf := range labVFs {
			require.NoError(t, <-errs)
			require.Equal(t, 100*(round+1)+vf, l.settings(t, vf).Vlan)
		}
		for vf := range labVFs {
			require.NoError(t, prepared[vf].Free(t.Context(), withVLAN(100*(round+1)+vf)))
			require.Zero(t, l.settings(t, vf).Vlan)
		}
	}
}

func (l *lab) testNodesOwnNetwork(t *testing.T) {
	d := l.device(t, 2)
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "brlab"
	bridge := &netlink.Bridge{LinkAttrs: attrs}
	require.NoError(t, netlink.LinkAdd(bridge))
	removed := false
	remove := func() {
		if !removed {
			removed = true
			require.NoError(t, netlink.LinkDel(bridge))
		}
	}
	defer remove()
	link, err := netlink.LinkByName(d.KernelIfaceName)
	require.NoError(t, err)
	require.NoError(t, netlink.LinkSetMaster(link, bridge))
	_, err = d.Setup(t.Context(), withVLAN(5))
	require.ErrorContains(t, err, "has the upper device brlab")
	require.Zero(t, l.settings(t, 2).Vlan)
	l.waitFor(t, "the VF to be withdrawn",
		func(_ map[string]*VFDevice, skipped map[string]string) bool { return skipped[d.Info().Name] != "" })
	remove()
	l.device(t, 2)
}

func (l *lab) testLinkOfAnotherPod(t *testing.T) {
	d := l.device(t, 2)
	link, err := netlink.LinkByName(d.KernelIfaceName)
	require.NoError(t, err)
	require.NoError(t, netlink.LinkSetDown(link))
	index := link.Attrs().Index
	// A search finds a namespace that is mounted elsewhere only once it has a name.
	const name = "/run/netns/another-pod"
	namespace := testenv.NetNS(t)
	require.NoError(t, os.Symlink(namespace, name))
	defer os.Remove(name)
	pod, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	require.NoError(t, err)
	defer unix.Close(pod)
	in := func(ns int) *netlink.Handle {
		h, err := netlink.NewHandleAt(netns.NsHandle(ns), unix.NETLINK_ROUTE)
		require.NoError(t, err)
		t.Cleanup(h.Close)
		return h
	}
	inPod := in(pod)
	attrs := netlink.LinkAttrs{Name: "net1", ParentIndex: index, Namespace: netlink.NsFd(pod), TxQLen: -1}
	// Wait only for stable states, because a busy node may miss a transient one.
	await := func(why string, within time.Duration, reached func(shared, known bool) bool) {
		t.Helper()
		require.Eventually(t, func() bool {
			l.stackedLinks.mu.Lock()
			defer l.stackedLinks.mu.Unlock()
			shared, known := l.stackedLinks.shared[index]
			return reached(shared, known)
		}, within, 10*time.Millisecond, why)
	}
	// The periodic search repeats a failed one. Results that an event must trigger may not depend on it.
	const byRenewal, byEvent = 2 * searchTTL, searchTTL / 2
	unshared := func(shared, known bool) bool { return known && !shared }
	doubted := func(shared, known bool) bool { return !unshared(shared, known) }
	refused := func(kind, why string) {
		t.Helper()
		_, err = d.Setup(t.Context(), withVLAN(5))
		require.ErrorContains(t, err, "carries the "+kind+` link "net1"`, why)
		require.Zero(t, l.settings(t, 2).Vlan)
		made, err := inPod.LinkByName(attrs.Name)
		require.NoError(t, err)
		require.NoError(t, inPod.LinkDel(made))
	}
	for _, upper := range []netlink.Link{&netlink.Macvlan{LinkAttrs: attrs}, &netlink.IPVlan{LinkAttrs: attrs}, &netlink.Vlan{LinkAttrs: attrs, VlanId: 7}} {
		await("known ahead", byRenewal, unshared)
		require.NoError(t, netlink.LinkAdd(upper), upper.Type())
		await("the kernel tells of a link that was never here: "+upper.Type(), byEvent, doubted)
		refused(upper.Type(), "it would come up in the claim's VLAN")
	}

	// A link is created in an unnamed namespace and then moved, which causes no event for the VF.
	await("known ahead", byRenewal, unshared)
	held := testenv.HeldNetNS(t)
	inHeld := in(held)
	nameless := attrs
	nameless.Namespace = netlink.NsFd(held)
	require.NoError(t, netlink.LinkAdd(&netlink.Macvlan{LinkAttrs: nameless}))
	await("a namespace without a name is searched", byEvent, func(shared, _ bool) bool { return shared })
	_, err = d.Setup(t.Context(), withVLAN(5))
	require.ErrorContains(t, err, `carries the macvlan link "net1" of the network namespace /proc/`)
	made, err := inHeld.LinkByName(attrs.Name)
	require.NoError(t, err)
	require.NoError(t, inHeld.LinkSetNsFd(made, pod))
	refused("macvlan", "it was moved into a namespace that had been searched")

	hide := func() {
		await("known ahead", byRenewal, unshared)
		require.NoError(t, os.Remove(name))
		require.NoError(t, netlink.LinkAdd(&netlink.Macvlan{LinkAttrs: attrs}))
		l.stackedLinks.forget(index) // the event may still be on its way
		await("the namespace is out of reach", byRenewal, unshared)
	}
	hide()
	require.NoError(t, os.Symlink(namespace, name))
	refused("macvlan", "its namespace has a name now")

	// A link that moves between namespaces through the host's causes no event for the VF.
	hide()
	made, err = inPod.LinkByName(attrs.Name)
	require.NoError(t, err)
	host, err := netns.Get() // not by PID, which gives the main thread's namespace, and another test may have changed that
	require.NoError(t, err)
	defer host.Close()
	require.NoError(t, inPod.LinkSetNsFd(made, int(host)))
	await("a link on the VF has come to the host", byEvent, doubted)
	made, err = netlink.LinkByName(attrs.Name)
	require.NoError(t, err)
	require.NoError(t, netlink.LinkDel(made))
}

func (l *lab) testUnbound(t *testing.T) {
	d := l.device(t, 3)
	l.bindVF(t, d.Addr, "")
	l.waitFor(t, "the VF to be withdrawn", func(devices map[string]*VFDevice, skipped map[string]string) bool {
		return devices[d.Info().Name] == nil && skipped[d.Info().Name] == "no driver is bound to it"
	})
	_, err := d.Setup(t.Context(), withVLAN(5))
	require.ErrorContains(t, err, "no driver is bound")
	l.bindVF(t, d.Addr, d.Driver)
	l.device(t, 3)
}

func (l *lab) testVFIO(t *testing.T) {
	if _, err := os.Stat("/sys/bus/pci/drivers/vfio-pci"); err != nil {
		t.Skip("needs the driver vfio-pci: modprobe vfio-pci")
	}
	d := l.device(t, 3)
	foreseen, err := l.binder().Minor(d.Addr)
	require.NoError(t, err)
	l.bindVF(t, d.Addr, "vfio-pci")
	defer func() {
		l.bindVF(t, d.Addr, d.Driver)
		l.device(t, 3)
	}()
	devices := l.waitFor(t, "the VF with vfio-pci", func(devices map[string]*VFDevice, _ map[string]string) bool {
		return devices[d.Info().Name] != nil && devices[d.Info().Name].Driver == "vfio-pci"
	})
	vf := devices[d.Info().Name]
	require.Empty(t, vf.Info().KernelIfName)
	require.True(t, vf.Link().IsZero())
	dev, err := devicetest.From(vf.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	require.Equal(t, 5, l.settings(t, 3).Vlan)
	require.NoError(t, release(t.Context(), dev, withVLAN(5)))
	require.Zero(t, l.settings(t, 3).Vlan)

	// A process that keeps the IOMMU group open loses access when the claim is released.
	dev, err = devicetest.From(vf.Setup(t.Context(), onVFIO(6)))
	require.NoError(t, err)
	node := fmt.Sprint("/dev/vfio/", *vf.IOMMUGroup)
	kept, err := os.Open(node)
	require.NoError(t, err)
	defer kept.Close()
	var stat unix.Stat_t
	require.NoError(t, unix.Stat(node, &stat))
	require.EqualValues(t, foreseen, unix.Minor(stat.Rdev))
	next, err := l.binder().Minor(l.device(t, 2).Addr)
	require.NoError(t, err)
	require.Equal(t, foreseen+1, next)
	_, err = os.Open(node)
	require.ErrorIs(t, err, unix.EBUSY)
	require.NoError(t, release(t.Context(), dev, onVFIO(6)))
	again, err := os.Open(node)
	require.NoError(t, err)
	require.NoError(t, again.Close())
}

// A restored device works like the one that the record was written from.
func (l *lab) testRestore(t *testing.T) {
	dev, err := devicetest.From(l.device(t, 0).Setup(t.Context(), withVLAN(1001)))
	require.NoError(t, err)
	data, err := dev.Encode(device.ClaimStatus)
	require.NoError(t, err)
	restarted := New(withState(Params{Logger: l.log, SysfsPath: "/sys", Owners: l.owners}))
	restored, err := devicetest.From(restarted.Decode(data, device.ClaimStatus))
	require.NoError(t, err)
	require.NoError(t, release(t.Context(), restored, withVLAN(1001)))
	require.Zero(t, l.settings(t, 0).Vlan)
}

// A VF keeps its incarnation when its interface is moved, renamed, or recreated by a driver restart. It gets a new one
// when the PF recreates its VFs.
func (l *lab) testIncarnation(t *testing.T) {
	d := l.device(t, 3)
	dev, err := devicetest.From(d.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	check := func() error {
		return l.Check(t.Context(), []types.Prepared{{Device: dev, Config: withVLAN(5)}})[0]
	}
	require.NoError(t, check())

	host, err := netns.Get()
	require.NoError(t, err)
	defer host.Close()
	pod, err := netns.GetFromPath(testenv.NetNS(t))
	require.NoError(t, err)
	defer pod.Close()
	inside, err := netlink.NewHandleAt(pod, unix.NETLINK_ROUTE)
	require.NoError(t, err)
	defer inside.Close()
	link, err := netlink.LinkByName(d.KernelIfaceName)
	require.NoError(t, err)
	require.NoError(t, netlink.LinkSetNsFd(link, int(pod)))
	require.NoError(t, check())
	link, err = inside.LinkByName(d.KernelIfaceName)
	require.NoError(t, err)
	require.NoError(t, inside.LinkSetName(link, "moved0"))
	require.NoError(t, check())
	require.NoError(t, inside.LinkSetName(link, d.KernelIfaceName))
	require.NoError(t, inside.LinkSetNsFd(link, int(host)))
	require.NoError(t, check())

	l.bindVF(t, d.Addr, "")
	l.bindVF(t, d.Addr, d.Driver)
	l.device(t, 3)
	require.NoError(t, check())

	former := d.MAC
	numVFs := filepath.Join("/sys/class/net", l.pfName, "device/sriov_numvfs")
	require.NoError(t, nicsysfs.SetAttribute(numVFs, "0"))
	require.Error(t, check())
	l.waitFor(t, "the VFs to be withdrawn",
		func(devices map[string]*VFDevice, _ map[string]string) bool { return len(devices) == 0 })
	require.NoError(t, nicsysfs.SetAttribute(numVFs, strconv.Itoa(labVFs)))
	d = l.device(t, 3)
	require.ErrorContains(t, check(), "the PF has it with VLAN 0 instead of VLAN 5")
	dev, err = devicetest.From(dev.Setup(t.Context(), withVLAN(5)))
	require.NoError(t, err)
	require.NoError(t, check())
	require.Equal(t, d.MAC, dev.HostState().MAC, "not %s", former)
	require.NoError(t, release(t.Context(), dev, withVLAN(5)))
}
