// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

func isUp(l netlink.Link) bool { return l.Attrs().RawFlags&unix.IFF_UP != 0 }

func TestChangesOfAttachAndDetach(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")

	att, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	require.Equal(t, []string{"RTM_NEWLINK"}, f.requests.changes())
	link := f.pod.Link("net1")
	require.True(t, dev.ID.Matches(link))
	require.True(t, isUp(link))
	require.Empty(t, f.host.Names())
	require.Equal(t, &types.Attachment{
		NetNS: f.pod.Path, IfName: "net1", IfIndex: link.Attrs().Index, MAC: dev.Host.MAC,
	}, att)

	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	require.Equal(t, []string{"RTM_NEWLINK", "RTM_NEWLINK", "RTM_NEWLINK"}, f.requests.changes(), "down, rename and move")
	f.host.RequireRestored(dev)
	require.Empty(t, f.pod.Names())
}

func TestRepeatedAttachAndDetachChangeNothing(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")

	first, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	f.requests.changes()
	again, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	require.Equal(t, first, again)
	require.Empty(t, f.requests.changes())

	require.NoError(t, f.pod.LinkSetDown(f.pod.Link("net1")))
	require.NoError(t, f.pod.LinkSetName(f.pod.Link("net1"), "other"))
	again, err = f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	require.Equal(t, first, again)
	require.True(t, isUp(f.pod.Link("net1")))

	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	f.requests.changes()
	for _, path := range []string{f.pod.Path, "", f.host.Path, filepath.Join(t.TempDir(), "gone")} {
		require.NoError(t, f.Detach(f.ctx, path, dev), "path %q", path)
		require.Empty(t, f.requests.changes(), "path %q", path)
		f.host.RequireRestored(dev)
	}
}

func TestAttachWithoutNameKeepsHostName(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	att, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: ""})
	require.NoError(t, err)
	require.Equal(t, "v0", att.IfName)
	require.True(t, isUp(f.pod.Link("v0")))

	other := f.host.AddLink("v0")
	_, err = f.Attach(f.ctx, f.pod.Path, other, types.DeviceConfig{PodIfName: ""})
	require.ErrorContains(t, err, `interface name "v0" is taken`)
	f.host.RequireRestored(other)
}

// For hardware, Attach moves only the link with the requested index. The test uses lo, the only link without a kind
// that every namespace has.
func TestAttachRefusesReplacedLink(t *testing.T) {
	f := setup(t)
	dev := podtest.FakeDevice{Name: "nic", ID: nic.Identity{Index: 1}, Host: nic.Read(f.host.Link("lo"))}
	index, err := f.HostIndex(f.ctx, dev)
	require.NoError(t, err)
	require.Equal(t, 1, index)
	for _, former := range []int{0, 7} {
		_, err = f.Mover.Attach(f.ctx, f.pod.Path, dev, former, types.DeviceConfig{PodIfName: "net1"}, nil)
		require.ErrorIs(t, err, ErrLinkReplaced)
	}
	require.Empty(t, f.requests.changes())
	index, err = f.HostIndex(f.ctx, podtest.FakeDevice{Name: "gone", ID: nic.Identity{Index: 9}})
	require.NoError(t, err)
	require.Zero(t, index)
}

func TestAttachRefusesTheHostsNamespace(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	// The host's namespace is also refused under another path.
	fd, err := unix.Open(f.host.Path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	require.NoError(t, err)
	defer unix.Close(fd)
	for _, path := range []string{f.host.Path, numbered("/proc/self/fd/", fd)} {
		_, err := f.Attach(f.ctx, path, dev, types.DeviceConfig{PodIfName: "net1"})
		require.ErrorIs(t, err, ErrHostNamespace)
		require.ErrorContains(t, err, "attach device v0")
		_, err = f.Locate(f.ctx, path, dev)
		require.ErrorIs(t, err, ErrHostNamespace)
	}
	f.host.RequireRestored(dev)
	require.Empty(t, f.requests.changes())
}

func TestAttachRefusesInvalidNamespace(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	fifo := filepath.Join(t.TempDir(), "fifo")
	require.NoError(t, unix.Mkfifo(fifo, 0o600))
	for _, path := range []string{"", "/nonexistent", file, fifo, "/proc/self/ns/mnt"} {
		_, err := f.Attach(f.ctx, path, dev, types.DeviceConfig{PodIfName: "net1"})
		require.ErrorContains(t, err, "is not a network namespace", "path %q", path)
		seen, err := f.Locate(f.ctx, path, dev)
		require.NoError(t, err)
		require.Equal(t, OnHost, seen.Place)
	}
	f.host.RequireRestored(dev)
}

func TestAttachRefusesBadNames(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	for _, name := range []string{"lo", "..", "a/b", "net%d", "sixteen-bytes-ab"} {
		_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: name})
		require.Error(t, err, name)
	}
	_, err := f.Attach(f.ctx, f.pod.Path, podtest.FakeDevice{Name: "vfio"}, types.DeviceConfig{PodIfName: "net1"})
	require.ErrorContains(t, err, "it has no link")
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, podtest.FakeDevice{Name: "vfio"}))
	f.host.RequireRestored(dev)
	require.Empty(t, f.requests.changes())
}

func TestAttachReportsMissingLink(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	require.NoError(t, f.host.LinkDel(f.host.Link("v0")))
	_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.ErrorIs(t, err, ErrLinkGone)
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
}

func TestAttachHonorsCancellation(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	ctx, cancel := context.WithCancel(f.ctx)
	cancel()
	_, err := f.Attach(ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorIs(t, f.Detach(ctx, f.pod.Path, dev), context.Canceled)
	f.host.RequireRestored(dev)
}

func TestUndoComesBeforeTheReturn(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	var inPod []string
	undo := func() { inPod = append(inPod, f.pod.Names()...) }

	// The kernel refuses a multicast address after it has moved the link.
	_, err := f.Mover.Attach(f.ctx, f.pod.Path, dev, 0, types.DeviceConfig{MAC: "01:00:5e:00:00:01"}, undo)
	require.Error(t, err)
	require.Equal(t, []string{"v0"}, inPod)
	f.host.RequireRestored(dev)

	_, err = f.Mover.Attach(f.ctx, f.pod.Path, dev, 0, types.DeviceConfig{}, undo)
	require.NoError(t, err)
	require.Len(t, inPod, 1)
}

func TestNameTakenInPod(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	require.NoError(t, f.host.LinkSetMTU(f.host.Link("v0"), 1400))
	require.NoError(t, f.host.LinkSetUp(f.host.Link("v0")))
	require.NoError(t, f.host.LinkAddAltName(f.host.Link("v0"), "alt0"))
	dev = f.host.Prepared(dev, "v0")
	f.pod.AddLink("net1")

	_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	var taken *NameTakenError
	require.ErrorAs(t, err, &taken)
	require.ErrorIs(t, err, ErrPodConflict)
	require.ErrorContains(t, err, `attach device v0: interface name "net1" is taken`)
	f.host.RequireRestored(dev)
	require.Equal(t, []string{"net1"}, f.pod.Names())

	// The result is the same if the name is taken after the check. The kernel then moves the link before it refuses the
	// name.
	host, err := f.OpenHost()
	require.NoError(t, err)
	defer host.Close()
	pod, err := f.openPod(f.pod.Path, host.NS.ID)
	require.NoError(t, err)
	defer pod.Close()
	link, err := host.Find(dev.ID, nil)
	require.NoError(t, err)
	require.ErrorAs(t, f.moveIn(host, pod, link, "net1", dev, types.DeviceConfig{}), &taken)
	require.ElementsMatch(t, []string{"net1", "v0"}, f.pod.Names(), "the kernel does not behave as expected")
	require.NoError(t, f.moveBack(host, pod, restoreTarget{device: "v0", id: dev.ID, want: nic.Read(link)}))
	f.host.RequireRestored(dev)
	require.Equal(t, []string{"net1"}, f.pod.Names())

	require.NoError(t, f.pod.LinkDel(f.pod.Link("net1")))
	_, err = f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	f.host.RequireRestored(dev)
}

func TestAltNamesThatClashInThePod(t *testing.T) {
	for _, hostNameClashes := range []bool{false, true} {
		f := setup(t)
		dev := f.host.AddLink("v0")
		long := "an-alternative-name-that-is-too-long-for-an-interface-name"
		for _, alt := range []string{"net1", "other", long, "mine"} {
			require.NoError(t, f.host.LinkAddAltName(f.host.Link("v0"), alt))
		}
		dev = f.host.Prepared(dev, "v0")
		f.pod.AddLink("other")
		require.NoError(t, f.pod.LinkAddAltName(f.pod.Link("other"), long))
		if hostNameClashes {
			f.pod.AddLink("v0")
		}

		att, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
		require.NoError(t, err)
		require.Equal(t, "net1", att.IfName)
		require.Equal(t, []string{"mine"}, f.pod.Link("net1").Attrs().AltNames)
		require.Equal(t, []string{long}, f.pod.Link("other").Attrs().AltNames)

		require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
		f.host.RequireRestored(dev)
	}
}

func TestIndexTakenInThePod(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	for n := 0; ; n++ {
		f.pod.AddLink(numbered("p", n))
		if link, err := f.pod.LinkByIndex(dev.ID.Index); err == nil {
			require.False(t, dev.ID.Matches(link))
			break
		}
	}
	att, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	require.NotEqual(t, dev.ID.Index, att.IfIndex)
	seen, err := f.Locate(f.ctx, f.pod.Path, dev)
	require.NoError(t, err)
	require.Equal(t, Location{Place: InPod, NoMaster: true, Attachment: att}, seen)
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	f.host.RequireRestored(dev)
}

func TestLocate(t *testing.T) {
	f := setup(t)
	dev := f.host.AddLink("v0")
	seen, err := f.Locate(f.ctx, f.pod.Path, dev)
	require.NoError(t, err)
	require.Equal(t, OnHost, seen.Place)

	want, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	for _, s := range []string{"192.0.2.4/24", "2001:db8::4/64"} {
		addr, err := netlink.ParseAddr(s)
		require.NoError(t, err)
		addr.Flags = unix.IFA_F_NODAD
		require.NoError(t, f.pod.AddrAdd(f.pod.Link("net1"), addr))
		want.IPs = append(want.IPs, s)
	}
	seen, err = f.Locate(f.ctx, f.pod.Path, dev)
	require.NoError(t, err)
	require.Equal(t, Location{Place: InPod, NoMaster: true, Attachment: want}, seen)

	// The pod's addresses do not return to the host, so the next pod does not get them.
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	att, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	require.Empty(t, att.IPs)
	f.requests.changes()

	// The pod creates a namespace of its own, as router pods do.
	nested := podtest.NewNS(t)
	into, err := netns.GetFromPath(nested.Path)
	require.NoError(t, err)
	defer into.Close()
	require.NoError(t, unix.Unmount(nested.Path, unix.MNT_DETACH), "only a descriptor holds the namespace now")
	require.NoError(t, f.pod.LinkSetNsFd(f.pod.Link("net1"), int(into)))
	for _, path := range []string{f.pod.Path, ""} {
		seen, err = f.Locate(f.ctx, path, dev)
		require.NoError(t, err)
		require.Equal(t, Location{Place: Elsewhere}, seen)
	}
	require.Equal(t, []string{"net1"}, nested.Names())
	require.Empty(t, f.requests.changes())

	require.NoError(t, nested.LinkDel(nested.Link("net1")))
	seen, err = f.Locate(f.ctx, f.pod.Path, dev)
	require.NoError(t, err)
	require.Equal(t, Gone, seen.Place)
	require.Contains(t, seen.Why, "was deleted")
}

// sysfs shows whether a PCI device has a link at all. While the link is in a namespace that this sysfs does not show,
// the net directory exists and is empty.
func TestLocatePCIDevice(t *testing.T) {
	f := setup(t)
	const addr = "0000:03:00.1"
	dev := podtest.FakeDevice{Name: "vf", ID: nic.PCI(addr)}
	dir := filepath.Join(f.cfg.Sysfs, "bus/pci/devices", addr)
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "net"), 0o755))
	locate := func() Location {
		t.Helper()
		seen, err := f.Locate(f.ctx, f.pod.Path, dev)
		require.NoError(t, err)
		return seen
	}
	require.Equal(t, Location{Place: Elsewhere}, locate())
	require.NoError(t, os.Remove(filepath.Join(dir, "net")))
	require.Equal(t, Location{Why: "the device has no driver"}, locate())
	require.NoError(t, os.Symlink("../../drivers/vfio-pci", filepath.Join(dir, "driver")))
	require.Contains(t, locate().Why, "bound to vfio-pci")
	require.NoError(t, os.RemoveAll(dir))
	require.Contains(t, locate().Why, "not on the pci bus any more")
}

func TestNoDescriptorIsLeftOpen(t *testing.T) {
	f := setup(t)
	dev, blocked := f.host.AddLink("v0"), f.host.AddLink("v1")
	before := openFDs(t)
	for range 3 {
		_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
		require.NoError(t, err)
		_, err = f.Attach(f.ctx, f.pod.Path, blocked, types.DeviceConfig{PodIfName: "net1"})
		require.Error(t, err)
		_, err = f.Attach(f.ctx, f.host.Path, blocked, types.DeviceConfig{PodIfName: "net1"})
		require.Error(t, err)
		_, err = f.Attach(f.ctx, "/proc/self/ns/mnt", blocked, types.DeviceConfig{PodIfName: "net1"})
		require.Error(t, err)
		_, err = f.Locate(f.ctx, f.pod.Path, dev)
		require.NoError(t, err)
		require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
		require.NoError(t, f.Repair(f.ctx))
	}
	require.Equal(t, before, openFDs(t))

	// With no descriptor left open, the namespace can be destroyed together with its links.
	_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	f.pod.Destroy()
	require.Eventually(t, func() bool {
		_, err := f.host.LinkByName(dev.Peer)
		return err != nil
	}, wait, poll, "something keeps the pod's namespace alive")
}

func TestConcurrentMoves(t *testing.T) {
	f := setup(t)
	const n = 50
	devs := make([]podtest.FakeDevice, n)
	for i := range devs {
		devs[i] = f.host.AddLink(numbered("v", i))
	}
	var attach, detach errgroup.Group
	for i, dev := range devs {
		attach.Go(func() error {
			_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: numbered("net", i)})
			return err
		})
	}
	require.NoError(t, attach.Wait())
	require.Empty(t, f.host.Names())
	for i, dev := range devs {
		require.True(t, dev.ID.Matches(f.pod.Link(numbered("net", i))))
	}
	for _, dev := range devs {
		detach.Go(func() error { return f.Detach(f.ctx, f.pod.Path, dev) })
	}
	require.NoError(t, detach.Wait())
	for _, dev := range devs {
		f.host.RequireRestored(dev)
	}
}
