// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netdev

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	nicsysfs "github.com/cilium/networkdriver/pkg/nic/sysfs"
	"github.com/cilium/networkdriver/pkg/problem"
)

const nicAddr, nicName, nicDir = "0000:03:00.0", "0000-03-00-0", "bus/pci/devices/0000:03:00.0/"

func onVFIO() types.DeviceConfig { return types.DeviceConfig{Driver: v2alpha1.DriverVFIO} }

func poolWith(allowVFIO bool, drivers ...string) []v2alpha1.CiliumNetworkDriverDevicePoolConfig {
	return []v2alpha1.CiliumNetworkDriverDevicePoolConfig{
		{PoolName: "nics", AllowVFIO: allowVFIO, Filter: &v2alpha1.CiliumNetworkDriverDeviceFilter{Drivers: drivers}},
	}
}

func (h *host) remove(path string) { require.NoError(h.tb, os.RemoveAll(filepath.Join(h.root, path))) }

func (h *host) symlink(target, path string) {
	h.remove(path)
	require.NoError(h.tb, os.Symlink(target, filepath.Join(h.root, path)))
}

// addIOMMU gives the NIC an IOMMU group of its own, loads the drivers, and allows vfio-pci.
func (h *host) addIOMMU() {
	h.symlink("7", nicDir+"iommu_group")
	h.write(nicDir+"class", "0x020000")
	h.write(nicDir+"driver_override", "(null)")
	h.write("bus/pci/drivers/igb/bind", "")
	h.write("bus/pci/drivers/vfio-pci/bind", "")
	h.pools = poolWith(true, "igb", "vfio-pci")
}

func (h *host) prebind() {
	h.remove(nicDir + "net")
	h.remove(nicDir + "virtio1")
	h.symlink(v2alpha1.DriverVFIO, nicDir+"driver")
	h.links = nil
}

// simulateBus makes the manager's writes act as in the kernel. After the given number of writes, all others fail.
func (h *host) simulateBus(m *Manager, writes int, addLink, deleteLink func()) {
	m.bus.Write = func(path, value string) error {
		writes--
		if writes < 0 {
			return errors.New("the agent has exited")
		}
		now, _ := m.bus.Driver(nicAddr)
		override, _ := m.bus.Override(nicAddr)
		switch file, driver := filepath.Base(path), filepath.Base(filepath.Dir(path)); {
		case file == "driver_override":
			h.write(nicDir+file, strings.TrimSpace(value))
		case file == "unbind":
			h.remove(nicDir + "driver")
			h.remove(nicDir + "net")
			if now == "igb" {
				deleteLink()
			}
		case now != "", override != driver && (override != "" || driver != "igb"):
			return unix.ENODEV
		default:
			h.symlink(driver, nicDir+"driver")
			if driver == "igb" {
				h.write(nicDir+"net/rail0", "")
				addLink()
			}
		}
		return nil
	}
}

func requireBinding(t *testing.T, m *Manager, driver, override string) {
	t.Helper()
	nowDriver, _ := m.bus.Driver(nicAddr)
	nowOverride, _ := m.bus.Override(nicAddr)
	require.Equal(t, []string{driver, override}, []string{nowDriver, nowOverride})
}

// A pool with allowVFIO publishes no NIC that is unsafe for a userspace driver. Other pools are not affected.
func TestScanForVFIO(t *testing.T) {
	virtio := func(accessPlatform string) func(*host) {
		return func(h *host) {
			h.remove(nicDir + "net")
			h.links = nil
			h.card(nicAddr, "ens1", "virtio", "virtio1")
			h.write(nicDir+"vendor", virtioVendor)
			h.write(nicDir+"virtio1/features", strings.Repeat("1", 33)+accessPlatform+"11")
		}
	}
	address := func(text string) func(*host) {
		return func(h *host) { h.addrs = []hostnet.Address{{Index: 2, Addr: netip.MustParseAddr(text)}} }
	}
	for name, c := range map[string]struct {
		change          func(*host)
		reason, ifBound string
	}{
		"link-local address": {address("fe80::1"), "", ""},
		"address":            {address("10.1.2.5"), "has the address 10.1.2.5", ""},
		"no IOMMU":           {func(h *host) { h.remove(nicDir + "iommu_group") }, "no active IOMMU", "no active IOMMU"},
		"no-IOMMU mode":      {func(h *host) { h.write("devices/virtual/vfio/noiommu-7/dev", "") }, "no active IOMMU", "no active IOMMU"},
		"no module":          {func(h *host) { h.remove("bus/pci/drivers/vfio-pci") }, "modprobe", "modprobe"},
		"shared group": {func(h *host) {
			h.card("0000:03:00.1", "", "pci", "0000:03:00.1")
			h.symlink("7", "bus/pci/devices/0000:03:00.1/iommu_group")
		}, "also has 0000:03:00.1 (igb)", "also has 0000:03:00.1 (igb)"},
		"virtio":                  {virtio("1"), "", "only its kernel driver shows"},
		"virtio beside the IOMMU": {virtio("0"), "iommu_platform=on", "only its kernel driver shows"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			h.card(nicAddr, "ens1", "pci", nicAddr)
			h.addIOMMU()
			c.change(h)
			expect := func(pools []v2alpha1.CiliumNetworkDriverDevicePoolConfig, reason string) {
				t.Helper()
				h.pools = pools
				devices, skipped := h.scan(h.manager(nil))
				require.Equal(t, reason == "", devices[nicName] != nil, skipped)
				require.Contains(t, skipped[nicName], reason)
				if reason == "" {
					_, isMarked := devices[nicName].Info().Attributes()["allowVFIO"]
					require.Equal(t, pools[0].AllowVFIO, isMarked)
				}
			}
			expect(poolWith(false), "")
			expect(poolWith(true), c.reason)
			h.prebind()
			expect(poolWith(false, "vfio-pci"), "no pool with allowVFIO")
			expect(poolWith(true), "no pool with allowVFIO")
			expect(poolWith(true, "vfio-pci"), c.ifBound)
			h.write(nicDir+"enable", "1")
			expect(poolWith(true, "vfio-pci"), "has it open")
			h.write(nicDir+"virtfn0", "")
			expect(poolWith(true, "vfio-pci"), "it has 1 VFs")
		})
	}
}

// A NIC that the node has bound stays bound and published, wherever the agent exits during the release.
func TestPreboundNIC(t *testing.T) {
	for writes := range 4 {
		h := newHost(t)
		h.card(nicAddr, "", "pci", nicAddr)
		h.addIOMMU()
		h.prebind()
		m := h.manager(nil)
		h.simulateBus(m, writes, nil, nil)
		devices, _ := h.scan(m)
		require.ErrorContains(t, devices[nicName].Validate(types.DeviceConfig{}), "has no interface")
		prepared, err := devicetest.From(devices[nicName].Setup(t.Context(), onVFIO()))
		require.NoError(t, err)
		entry, err := prepared.Encode(device.Journal)
		require.NoError(t, err)
		require.ErrorContains(t, prepared.Free(t.Context(), onVFIO()), "has exited")

		m.drivers = newDrivers(nil)
		h.simulateBus(m, 4, nil, nil)
		prepared, err = devicetest.From(m.Decode(entry, device.UncommittedJournal))
		require.NoError(t, err)
		require.ErrorContains(t, m.binder().CheckMinor("0000:04:10.0"), nicAddr, "a VF must not get its device number")
		during, _ := h.scan(m)
		require.Equal(t, devices[nicName].Info().Attributes(), during[nicName].Info().Attributes())
		require.NoError(t, prepared.Free(t.Context(), onVFIO()))
		requireBinding(t, m, v2alpha1.DriverVFIO, "")
		require.NoError(t, m.binder().CheckMinor("0000:04:10.0"))
	}
}

func TestPreboundNICWithKernelDriver(t *testing.T) {
	for address, driver := range map[string]string{"fe80::1": v2alpha1.DriverVFIO, "10.1.2.5": "igb"} {
		h := newHost(t)
		h.card(nicAddr, "", "pci", nicAddr)
		h.addIOMMU()
		h.prebind()
		m := h.manager(nil)
		h.simulateBus(m, 4, nil, func() {})
		devices, _ := h.scan(m)
		prepared, err := devicetest.From(devices[nicName].Setup(t.Context(), onVFIO()))
		require.NoError(t, err)

		h.symlink("igb", nicDir+"driver")
		h.write(nicDir+"net/ens1/ifindex", "2")
		h.addrs = []hostnet.Address{{Index: 2, Addr: netip.MustParseAddr(address)}}
		require.NoError(t, prepared.Free(t.Context(), onVFIO()))
		requireBinding(t, m, driver, "")
	}
}

// bindableHost is a [realHost] whose NIC loses its interface with its driver.
type bindableHost struct {
	*realHost
	sysfs *host
	free  *NIC
}

func newBindableHost(t *testing.T) *bindableHost {
	h := &bindableHost{realHost: newRealHost(t)}
	h.sysfs = &host{tb: t, root: h.bus.Root}
	h.sysfs.addIOMMU()
	h.node.Pools = func() []v2alpha1.CiliumNetworkDriverDevicePoolConfig { return h.sysfs.pools }
	h.ip("link set rail0 mtu 1400")
	h.sysctl("ipv4/conf/rail0/arp_ignore=2")
	h.free = h.nic()
	h.free.id.Name = "rail0"
	h.free.PolicyRouted = false
	return h
}

func (h *bindableHost) allowWrites(count int) {
	ip := func(command string) func() { // A driver change runs on another thread.
		return func() {
			runtime.LockOSThread()
			h.enter(h.path)
			h.ip(command)
		}
	}
	h.sysfs.simulateBus(h.Manager, count,
		ip("link add rail0 address "+h.free.MAC+" type veth peer name leaf0"),
		ip("link delete rail0"))
}

func (h *bindableHost) release(d device.Extended) error {
	return device.Free(h.t.Context(), d, types.DeviceConfig{},
		func(d device.Extended) error { return h.mover.Detach(h.t.Context(), "", d) })
}

func (h *bindableHost) requireAsFound() {
	requireBinding(h.t, h.Manager, "igb", "")
	require.Equal(h.t, 1400, h.rail().Attrs().MTU)
	value, _ := nicsysfs.Attribute(netSysctls + "/ipv4/conf/rail0/arp_ignore")
	require.Equal(h.t, "2", value)
}

// If the agent exits after any write of the bind or the release, the next agent restores the NIC.
func TestBindCutOff(t *testing.T) {
	h := newBindableHost(t)
	for writes := range 7 {
		h.allowWrites(writes)
		found, err := devicetest.From(h.free.Remember(t.Context(), onVFIO()))
		require.NoError(t, err)
		entry, err := found.Encode(device.Journal)
		require.NoError(t, err)
		prepared, err := devicetest.From(found.Setup(t.Context(), onVFIO()))
		require.Equal(t, writes >= 3, err == nil, err)
		if err == nil {
			requireBinding(t, h.Manager, v2alpha1.DriverVFIO, v2alpha1.DriverVFIO)
			exposure, err := device.ExposureOf(prepared, onVFIO())
			require.NoError(t, err)
			require.Equal(t, []string{"/dev/vfio/vfio", "/dev/vfio/7"}, exposure.Nodes)
			rows := []types.Prepared{{Device: prepared, Config: onVFIO()}}
			require.NoError(t, h.Check(t.Context(), rows)[0])
			require.Equal(t, writes == 6, h.release(prepared) == nil)
			require.Equal(t, writes >= 5, h.Check(t.Context(), rows)[0] != nil)
		}

		h.drivers = newDrivers(nil)
		h.allowWrites(3)
		restored, err := devicetest.From(h.Decode(entry, device.UncommittedJournal))
		require.NoError(t, err)
		restored.(*boundNIC).snapshot.id = h.free.id // A veth has no PCI address.
		require.NoError(t, h.release(restored))
		h.requireAsFound()
	}
}

// The pool and the node can change between the scan and the bind.
func TestBindRefused(t *testing.T) {
	h := newBindableHost(t)
	h.allowWrites(0)
	found, err := devicetest.From(h.free.Remember(t.Context(), onVFIO()))
	require.NoError(t, err)
	h.sysfs.pools = poolWith(false)
	_, err = h.free.Setup(t.Context(), onVFIO())
	require.ErrorContains(t, err, "set allowVFIO: true")
	require.True(t, problem.IsUnsupported(err), "the device check must not blame the card")
	h.ip("address add 10.1.2.5/31 dev rail0", "link set rail0 up")
	_, err = found.Setup(t.Context(), onVFIO())
	require.ErrorContains(t, err, "the node has the address 10.1.2.5")
	require.True(t, problem.IsUnsupported(err))
	require.NoError(t, h.release(found))
	require.Contains(t, h.ip("address show up dev rail0"), "10.1.2.5", "the node keeps what it has configured")
	h.requireAsFound()
}

func TestClaimOutlastsAllowVFIO(t *testing.T) {
	h := newBindableHost(t)
	h.allowWrites(6)
	prepared, err := devicetest.From(h.free.Setup(t.Context(), onVFIO()))
	require.NoError(t, err)

	h.sysfs.pools = poolWith(false)
	require.NoError(t, h.Check(t.Context(), []types.Prepared{{Device: prepared, Config: onVFIO()}})[0])
	prepared, err = devicetest.From(prepared.Setup(t.Context(), onVFIO()))
	require.NoError(t, err)
	requireBinding(t, h.Manager, v2alpha1.DriverVFIO, v2alpha1.DriverVFIO)
	require.NoError(t, h.release(prepared))
	h.requireAsFound()
}

// UnboundNIC returns a prepared NIC with a permanent MAC address, whose pod has unbound its driver.
func UnboundNIC(t *testing.T) device.Extended {
	h := newBindableHost(t)
	h.allowWrites(2)
	prepared, err := devicetest.From(h.free.Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	prepared.(*NIC).Original.PermMAC = "02:00:00:00:00:01"
	require.Nil(t, device.InfoOf(prepared).ForNewInterface())

	require.NoError(t, h.binder().UnbindFor(t.Context(), nicAddr, v2alpha1.DriverVFIO))
	return prepared
}

func TestReboundByPod(t *testing.T) {
	h := newBindableHost(t)
	h.allowWrites(6)
	prepared, err := devicetest.From(h.free.Setup(t.Context(), types.DeviceConfig{}))
	require.NoError(t, err)
	require.NoError(t, h.binder().UnbindFor(t.Context(), nicAddr, v2alpha1.DriverVFIO))
	require.NoError(t, h.bus.Bind(nicAddr, v2alpha1.DriverVFIO))
	require.NoError(t, h.release(prepared))
	h.requireAsFound()
}

func TestBoundRecord(t *testing.T) {
	golden, err := os.ReadFile("testdata/bound-nic.json")
	require.NoError(t, err)
	h := newHost(t)
	h.card(nicAddr, "ens1", "pci", nicAddr)
	h.addIOMMU()
	m := h.manager(nil)
	_, err = m.decodeRecord(golden)
	require.ErrorContains(t, err, "original: is missing", "release 0.7.0 has only this decoder")
	_, err = m.Decode(golden, device.ClaimStatus)
	require.ErrorContains(t, err, "instead of vfio-pci", "a forged record must not bind a NIC")

	h.prebind()
	_, err = m.Decode(golden, device.ClaimStatus)
	require.ErrorContains(t, err, "has not prepared", "a forged record must not unbind a NIC")
	_, err = m.owners.Take("pci-"+nicAddr, nicName)
	require.NoError(t, err)
	untrusted, err := devicetest.From(m.Decode(golden, device.ClaimStatus))
	require.NoError(t, err)
	require.Nil(t, untrusted.(*boundNIC).snapshot.Original.Own)
	require.Empty(t, untrusted.(*boundNIC).Minors)
	trusted, err := devicetest.From(m.Decode(golden, device.Journal))
	require.NoError(t, err)
	written, err := trusted.Encode(device.Journal)
	require.NoError(t, err)
	require.JSONEq(t, string(golden), string(written))
}

func TestNoticeOfACardInUse(t *testing.T) {
	for name, c := range map[string]struct {
		own, driver        string
		allowVFIO, noticed bool
	}{
		"the other port": {"0000:03:00.1", "i40e", true, true}, "another card": {"0000:04:00.1", "i40e", true, false},
		"another driver": {"0000:03:00.1", "ice", true, false}, "no DPDK": {"0000:03:00.1", "i40e", false, false},
	} {
		h := newHost(t)
		h.card(nicAddr, "ens1", "pci", nicAddr)
		h.addIOMMU()
		h.card(c.own, "uplink", "pci", c.own)
		h.symlink(c.driver, "bus/pci/devices/"+c.own+"/driver")
		h.pools = poolWith(c.allowVFIO, "igb")
		m := h.manager(&config{})
		m.managers = netmanager.New("")
		notices := func() string {
			devices, _ := h.scan(m)
			require.Contains(t, devices, nicName, name)
			problems, _ := m.managers.Problems()
			return fmt.Sprint(problems)
		}
		require.Equal(t, "[]", notices(), "the node does not use its port")
		h.routes = []hostnet.DefaultRoute{{Index: 3}}
		notice := regexp.MustCompile("CardInUse Notice .*support-multi-driver=1")
		require.Equal(t, c.noticed, notice.MatchString(notices()), name)
	}
}
