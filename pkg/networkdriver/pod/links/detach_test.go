// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const (
	wait = 10 * time.Second
	poll = 10 * time.Millisecond
)

func TestEverythingAPodChangesIsRestored(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	link := f.host.Link("v0")
	require.NoError(t, f.host.LinkSetMTU(link, 1420))
	require.NoError(t, f.host.LinkAddAltName(link, "alt0"))
	require.NoError(t, f.host.LinkAddAltName(link, "alt1"))
	dev = f.host.Prepared(dev, "v0")

	for _, up := range []bool{false, true} {
		if up {
			require.NoError(t, f.host.LinkSetUp(f.host.Link("v0")))
			require.NoError(t, f.host.SetPromiscOn(f.host.Link("v0")))
			require.NoError(t, f.host.LinkSetAllmulticastOn(f.host.Link("v0")))
			require.NoError(t, f.host.LinkSetTxQLen(f.host.Link("v0"), 500))
			require.NoError(t, f.host.LinkSetGroup(f.host.Link("v0"), 7))
			dev = f.host.Prepared(dev, "v0")
		}
		_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
		require.NoError(t, err)

		link := f.pod.Link("net1")
		require.NoError(t, f.pod.LinkSetHardwareAddr(link, mac(t, "02:00:00:00:00:99")))
		require.NoError(t, f.pod.LinkSetMTU(link, 1300))
		if up {
			require.NoError(t, f.pod.SetPromiscOff(link))
			require.NoError(t, f.pod.LinkSetAllmulticastOff(link))
		} else {
			require.NoError(t, f.pod.SetPromiscOn(link))
			require.NoError(t, f.pod.LinkSetAllmulticastOn(link))
		}
		require.NoError(t, f.pod.LinkSetARPOff(link))
		require.NoError(t, f.pod.LinkSetTxQLen(link, 10))
		require.NoError(t, f.pod.LinkSetGroup(link, 9))
		require.NoError(t, f.pod.LinkDelAltName(link, "alt1"))
		require.NoError(t, f.pod.LinkAddAltName(link, "v0"))
		require.NoError(t, f.pod.LinkAddAltName(link, "pods-own"))
		require.NoError(t, f.pod.LinkSetDown(link)) // kernels before 6.2 cannot rename a link that is up
		require.NoError(t, f.pod.LinkSetName(link, "foo"))
		require.NoError(t, f.pod.LinkSetUp(link))
		// Another link that now has the name must not be mistaken for the device.
		decoy := f.pod.AddLink("net1")

		require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
		f.host.RequireRestored(dev)
		require.Equal(t, up, f.host.Link("v0").Attrs().RawFlags&unix.IFF_PROMISC != 0)
		require.Equal(t, up, f.host.Link("v0").Attrs().RawFlags&unix.IFF_ALLMULTI != 0)
		require.Equal(t, []string{"net1"}, f.pod.Names())
		require.True(t, decoy.ID.Matches(f.pod.Link("net1")))
		require.NoError(t, f.pod.LinkDel(f.pod.Link("net1")))
	}
}

func TestLinkOnTheHostIsRepaired(t *testing.T) {
	// This is the state after a namespace is destroyed: the link is on the host with the pod's name and the pod's
	// changes.
	f := setup(t)
	dev := f.host.AddLink("v0")
	link := f.host.Link("v0")
	require.NoError(t, f.host.LinkAddAltName(link, "alt0"))
	dev = f.host.Prepared(dev, "v0")
	require.NoError(t, f.host.LinkSetName(link, "net1"))
	require.NoError(t, f.host.LinkSetHardwareAddr(link, mac(t, "02:00:00:00:00:99")))
	require.NoError(t, f.host.LinkSetMTU(link, 1300))
	require.NoError(t, f.host.LinkDelAltName(link, "alt0"))
	require.NoError(t, f.host.LinkAddAltName(link, "v0"))
	require.NoError(t, f.host.LinkSetUp(link))

	require.NoError(t, f.Detach(f.ctx, "", dev))
	f.host.RequireRestored(dev)
}

func TestLinkDestroyedWithItsNamespace(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	f.pod.Destroy()
	require.Eventually(t, func() bool {
		_, err := f.host.LinkByName(dev.Peer)
		return err != nil
	}, wait, poll)
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev), "the namespace's mount point still exists")
	require.NoError(t, f.Detach(f.ctx, "", dev))
	require.Empty(t, f.host.Names())

	// The pod's sandbox may be recreated with a new namespace.
	other := podtest.NewNS(t)
	_, err = f.Attach(f.ctx, other.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.ErrorIs(t, err, ErrLinkGone)
}

func TestNamesTakenOnTheHost(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	require.NoError(t, f.host.LinkAddAltName(f.host.Link("v0"), "alt0"))
	require.NoError(t, f.host.LinkAddAltName(f.host.Link("v0"), "alt1"))
	dev = f.host.Prepared(dev, "v0")
	_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	other := f.host.AddLink("v0")
	third := f.host.AddLink("net1") // the link cannot fall back to its name in the pod either
	require.NoError(t, f.host.LinkAddAltName(f.host.Link("v0"), "alt0"))

	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	require.Empty(t, f.pod.Names())
	tempName := f.host.TempName()
	require.True(t, dev.ID.Matches(f.host.Link(tempName)))
	require.Equal(t, []string{"alt1"}, f.host.Link(tempName).Attrs().AltNames)
	require.True(t, other.ID.Matches(f.host.Link("v0")))
	require.True(t, third.ID.Matches(f.host.Link("net1")))
	require.Len(t, f.pendingTargets(), 1)
	require.Equal(t, "v0", f.pendingTargets()[0].device)

	// Nothing changes while the names are taken.
	f.requests.changes()
	require.NoError(t, f.Repair(f.ctx))
	require.NoError(t, f.Detach(f.ctx, "", dev))
	require.True(t, dev.ID.Matches(f.host.Link(tempName)))
	require.Len(t, f.pendingTargets(), 1)
	require.Equal(t, "v0", f.pendingTargets()[0].device)
	require.NotContains(t, f.requests.changes(), "RTM_NEWLINK")

	// The device is claimed again under its temporary name and is in a pod when its original name becomes free. It
	// still gets the original name.
	second := f.host.Prepared(dev, tempName)
	_, err = f.Attach(f.ctx, f.pod.Path, second, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	require.NoError(t, f.host.LinkDel(f.host.Link("v0")))
	require.NoError(t, f.Repair(f.ctx))
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, second))
	f.host.RequireRestored(dev)
	require.Empty(t, f.pendingTargets())

	require.NoError(t, f.Detach(f.ctx, "", second), "the temporary name is not restored")
	f.host.RequireRestored(dev)
}

// memoryStore is a RenameStore that keeps pending renames by device name.
type memoryStore map[string]PendingRename

func (k memoryStore) SavePendingRename(d PendingRename) error {
	k[d.Device] = d
	return nil
}

// A pending rename survives a restart of the agent, which then knows the device only by its temporary name.
func TestPendingRenameSurvivesRestart(t *testing.T) {
	for _, freed := range []string{"while the agent is down", "before"} {
		t.Run(freed, func(t *testing.T) {
			f := setup(t)
			store := memoryStore{}
			f.cfg.Renames = store
			dev := f.host.AddLink("v0")
			require.NoError(t, f.host.LinkAddAltName(f.host.Link("v0"), "alt0"))
			dev = f.host.Prepared(dev, "v0")
			_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
			require.NoError(t, err)
			f.host.AddLink("v0")
			require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
			require.Equal(t, PendingRename{Device: dev.IfName(), Link: dev.Link(), Name: "v0",
				AltNames: []string{"alt0"}}, store[dev.IfName()])

			second := f.host.Prepared(dev, f.host.TempName())
			_, err = f.Attach(f.ctx, f.pod.Path, second, types.DeviceConfig{PodIfName: "net1"})
			require.NoError(t, err)
			require.NoError(t, f.host.LinkDel(f.host.Link("v0")))
			if freed == "before" {
				require.NoError(t, f.Repair(f.ctx))
				require.True(t, store[dev.IfName()].Done, "the link is in a pod")
			}
			f.renames = map[nic.Identity]renameState{}
			f.LoadPendingRenames([]PendingRename{store[dev.IfName()]})
			require.NoError(t, f.Detach(f.ctx, f.pod.Path, second))
			f.host.RequireRestored(dev)
			require.True(t, store[dev.IfName()].Done)
		})
	}
}

func TestRepairRestoresNames(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	f.host.AddLink("v0")
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	require.NoError(t, f.host.LinkSetMTU(f.host.Link(f.host.TempName()), 1300)) // as the setup for the next claim might
	require.NoError(t, f.host.LinkDel(f.host.Link("v0")))

	require.NoError(t, f.Repair(f.ctx))
	require.Equal(t, 1300, f.host.Link("v0").Attrs().MTU)
	require.Empty(t, f.pendingTargets())
	require.NoError(t, f.Detach(f.ctx, "", dev))
	f.host.RequireRestored(dev)
}

func TestFailedAttachRestoresEverything(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	link := f.host.Link("v0")
	require.NoError(t, f.host.LinkAddAltName(link, "net1"))
	require.NoError(t, f.host.LinkSetUp(link))
	dev = f.host.Prepared(dev, "v0")

	host, err := f.OpenHost()
	require.NoError(t, err)
	defer host.Close()
	pod, err := f.openPod(f.pod.Path, host.NS.ID)
	require.NoError(t, err)
	defer pod.Close()
	link, err = host.Find(dev.ID, nil)
	require.NoError(t, err)
	require.NoError(t, f.moveIn(host, pod, link, "net1", dev, types.DeviceConfig{}))
	require.NoError(t, f.moveBack(host, pod, restoreTarget{device: "v0", id: dev.ID, want: nic.Read(link)}))
	f.host.RequireRestored(dev)

	// The undo also works if the link never left the host.
	require.NoError(t, f.host.LinkDelAltName(f.host.Link("v0"), "net1"))
	require.NoError(t, f.moveBack(host, pod, restoreTarget{device: "v0", id: dev.ID, want: nic.Read(link)}))
	f.host.RequireRestored(dev)
}

func TestForgedHostNames(t *testing.T) {
	f := setup(t)
	for _, name := range []string{"lo", "eth%d", "a/b", ".."} {
		dev := f.host.AddLink("v0")
		_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
		require.NoError(t, err)
		dev.Host.Name = name
		require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev), name)
		require.True(t, dev.ID.Matches(f.host.Link(f.host.TempName())), name)
		require.NoError(t, f.host.LinkDel(f.host.Link(f.host.TempName())))
	}
}

func TestXDPDoesNotCrossTheBoundary(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	prog := testenv.XDP(t)
	require.NoError(t, attachXDP(f.host, "v0", prog, nl.XDP_FLAGS_DRV_MODE))
	require.True(t, f.host.Link("v0").Attrs().Xdp.Attached)
	_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	require.False(t, f.pod.Link("net1").Attrs().Xdp.Attached)

	require.NoError(t, attachXDP(f.pod, "net1", prog, nl.XDP_FLAGS_SKB_MODE))
	require.True(t, f.pod.Link("net1").Attrs().Xdp.Attached)
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	require.False(t, f.host.Link("v0").Attrs().Xdp.Attached)

	require.NoError(t, attachXDP(f.host, "v0", prog, nl.XDP_FLAGS_DRV_MODE))
	require.NoError(t, f.Detach(f.ctx, "", dev))
	require.False(t, f.host.Link("v0").Attrs().Xdp.Attached, "a program left from a destroyed namespace is detached")
}

// A program that a process holds through a BPF link stays attached, which is logged once.
func TestXDPHeldByBPFLink(t *testing.T) {
	f := setup(t)
	var log bytes.Buffer
	f.Mover = New(slog.New(slog.NewTextHandler(&log, nil)), Config{HostNetNS: f.host.Path, Sysfs: t.TempDir()})
	dev := f.host.AddLink("v0")
	_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	linkXDP(f.pod, "net1", testenv.XDP(t))
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	require.True(t, f.host.Link("v0").Attrs().Xdp.Attached)
	require.Equal(t, 1, strings.Count(log.String(), "An XDP program stays on the link"), log.String())
}

// linkXDP attaches the program through a BPF link, which stays open until the test ends.
func linkXDP(ns *podtest.NS, name string, prog int) {
	ns.TB.Helper()
	attr := struct {
		prog, target, attachType, flags uint32
		_                               [112]byte
	}{prog: uint32(prog), target: uint32(ns.Link(name).Attrs().Index), attachType: unix.BPF_XDP}
	require.NoError(ns.TB, kernel.OnOwnThread(func() error {
		handle, err := netns.GetFromPath(ns.Path)
		if err != nil {
			return err
		}
		defer func() { _ = handle.Close() }()
		if err := netns.Set(handle); err != nil {
			return err
		}
		fd, _, errno := unix.Syscall(unix.SYS_BPF, unix.BPF_LINK_CREATE, uintptr(unsafe.Pointer(&attr)), unsafe.Sizeof(attr))
		if errno != 0 {
			return fmt.Errorf("attach an XDP program by a BPF link: %w", errno)
		}
		ns.TB.Cleanup(func() { _ = unix.Close(int(fd)) })
		return nil
	}))
}

func attachXDP(ns *podtest.NS, name string, prog, mode int) error {
	handle, err := netns.GetFromPath(ns.Path)
	if err != nil {
		return err
	}
	defer func() { _ = handle.Close() }()
	socket, err := nl.GetNetlinkSocketAt(handle, netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer socket.Close()
	req := nl.NewNetlinkRequest(unix.RTM_NEWLINK, unix.NLM_F_ACK)
	req.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: {Socket: socket}}
	info := nl.NewIfInfomsg(unix.AF_UNSPEC)
	info.Index = int32(ns.Link(name).Attrs().Index)
	req.AddData(info)
	attr := nl.NewRtAttr(unix.IFLA_XDP|unix.NLA_F_NESTED, nil)
	attr.AddRtAttr(nl.IFLA_XDP_FD, nl.Uint32Attr(uint32(prog)))
	attr.AddRtAttr(nl.IFLA_XDP_FLAGS, nl.Uint32Attr(uint32(mode)))
	req.AddData(attr)
	_, err = req.Execute(unix.NETLINK_ROUTE, 0)
	return err
}

func TestSysfsHintsAreVerified(t *testing.T) {
	// A name in sysfs may belong to another link a moment later. The test has no real PCI device, so no link matches.
	f := setup(t)
	f.host.AddLink("v0")
	addr := "0000:03:00.1"
	pci := filepath.Join(f.cfg.Sysfs, "bus/pci/devices", addr)
	dir := filepath.Join(pci, "net", "v0")
	require.NoError(t, os.MkdirAll(dir, 0o755))
	index := f.host.Link("v0").Attrs().Index
	require.NoError(t, os.WriteFile(filepath.Join(dir, "ifindex"), []byte(numbered("", index)+"\n"), 0o600))
	vf := podtest.FakeDevice{Name: "0000-03-00-1", ID: nic.PCI(addr), Host: nic.State{Name: "vf0"}}

	_, err := f.Attach(f.ctx, f.pod.Path, vf, types.DeviceConfig{PodIfName: "net1"})
	require.ErrorIs(t, err, ErrLinkGone)
	require.Empty(t, f.requests.changes())

	// sysfs shows that the device has a link, so not finding it is an error with any driver.
	for _, driver := range []string{"", "igbvf", "mlx5_vfio_pci"} {
		_ = os.Remove(filepath.Join(pci, "driver"))
		if driver != "" {
			require.NoError(t, os.Symlink("../../../bus/pci/drivers/"+driver, filepath.Join(pci, "driver")))
		}
		ctx, cancel := context.WithTimeout(f.ctx, 100*time.Millisecond)
		err = f.Detach(ctx, f.pod.Path, vf)
		cancel()
		require.ErrorIs(t, err, ErrUnreachable)
		require.ErrorContains(t, err, "0000-03-00-1")
	}
	require.Equal(t, []string{"v0"}, f.host.Names())

	// Detach does not wait for a device that has no link.
	require.NoError(t, os.RemoveAll(filepath.Join(pci, "net")))
	for _, driver := range []string{"mlx5_vfio_pci", "vfio-pci", "pci-stub", ""} {
		_ = os.Remove(filepath.Join(pci, "driver"))
		if driver != "" {
			require.NoError(t, os.Symlink("../../../bus/pci/drivers/"+driver, filepath.Join(pci, "driver")))
		}
		require.NoError(t, f.Detach(f.ctx, f.pod.Path, vf), driver)
	}
	require.NoError(t, os.RemoveAll(pci))
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, vf), "the device is no longer on the bus")

	// A forged device name cannot escape to another directory in sysfs.
	require.NoError(t, os.MkdirAll(filepath.Join(f.cfg.Sysfs, "class/net/v0"), 0o755))
	vf.ID.Device = "../../../class"
	ctx, cancel := context.WithTimeout(f.ctx, 100*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, f.Detach(ctx, "", vf), ErrUnreachable)
}
