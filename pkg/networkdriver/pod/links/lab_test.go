// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// These tests move VFs of a real PF. The kernel returns the physical links of a destroyed namespace to the initial
// namespace, so the namespace that the test runs in serves as the host.

// labVFs returns the PF's VFs that have a link on the host. It creates VFs if the PF has none.
func labVFs(t *testing.T) (*fixture, []podtest.FakeDevice) {
	t.Helper()
	pf := testenv.LabPF(t)
	dir := filepath.Join("/sys/class/net", pf, "device")
	raw, err := os.ReadFile(filepath.Join(dir, "sriov_numvfs"))
	require.NoError(t, err)
	if strings.TrimSpace(string(raw)) == "0" {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "sriov_numvfs"), []byte("4"), 0o644))
	}
	host, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	require.NoError(t, err)
	t.Cleanup(host.Close)
	link, err := host.LinkByName(pf)
	require.NoError(t, err)
	require.NoError(t, host.LinkSetUp(link), "VFs need their PF to be up")

	f := &fixture{ctx: t.Context(), pod: podtest.NewNS(t)}
	f.host = &podtest.NS{Handle: host, TB: t, Path: "/proc/thread-self/ns/net"}
	f.Mover = New(slog.New(slog.DiscardHandler), Config{})

	var devs []podtest.FakeDevice
	require.Eventually(t, func() bool {
		devs = devs[:0]
		links, err := host.LinkList()
		require.NoError(t, err)
		functions, err := filepath.Glob(filepath.Join(dir, "virtfn*"))
		require.NoError(t, err)
		for _, fn := range functions {
			path, err := filepath.EvalSymlinks(fn)
			require.NoError(t, err)
			id := nic.PCI(filepath.Base(path))
			for _, l := range links {
				if id.Matches(l) {
					devs = append(devs, podtest.FakeDevice{Name: id.Device, ID: id, Host: nic.Read(l)})
				}
			}
		}
		// Shortly after the kernel creates a VF, the node renames it to its PF's name plus a number.
		named := !slices.ContainsFunc(devs,
			func(d podtest.FakeDevice) bool { return !strings.HasPrefix(d.Host.Name, pf+"v") })
		return named && len(devs) >= 3
	}, wait, poll, "the VFs of %s get no links", pf)
	return f, devs
}

func TestLabVFInAndOut(t *testing.T) {
	f, devs := labVFs(t)
	for i, dev := range devs {
		require.NoError(t, f.host.LinkAddAltName(f.host.Link(dev.Host.Name), fmt.Sprint("vf-alt", i)))
		dev = f.host.Prepared(dev, dev.Host.Name)
		for range 2 {
			att, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
			require.NoError(t, err)
			require.Equal(t, dev.Host.MAC, att.MAC)
			link := f.pod.Link("net1")
			require.True(t, dev.ID.Matches(link))
			require.NoError(t, f.pod.LinkSetMTU(link, 1400))
			require.NoError(t, f.pod.LinkSetDown(link)) // kernels before 6.2 cannot rename a link that is up
			require.NoError(t, f.pod.LinkSetName(link, "foo"))
			require.NoError(t, f.pod.LinkSetUp(link))
			require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
			f.host.RequireRestored(dev)
		}
		require.NoError(t, f.host.LinkDelAltName(f.host.Link(dev.Host.Name), fmt.Sprint("vf-alt", i)))
	}
}

// Attach does not move a recreated VF in place of the former one.
func TestLabRecreatedVF(t *testing.T) {
	f, devs := labVFs(t)
	dev := devs[0]
	former, err := f.HostIndex(f.ctx, dev)
	require.NoError(t, err)
	numVFs := filepath.Join("/sys/class/net", testenv.LabPF(t), "device/sriov_numvfs")
	count, err := os.ReadFile(numVFs)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(numVFs, []byte("0"), 0o644))
	_, err = f.Mover.Attach(f.ctx, f.pod.Path, dev, former, types.DeviceConfig{PodIfName: "net1"}, nil)
	require.ErrorIs(t, err, ErrLinkGone)
	require.NoError(t, os.WriteFile(numVFs, count, 0o644))
	require.Eventually(t, func() bool {
		link, err := f.host.LinkByName(dev.Host.Name)
		return err == nil && dev.ID.Matches(link)
	}, wait, poll, "the VF gets no link")
	dev = f.host.Prepared(dev, dev.Host.Name)
	_, err = f.Mover.Attach(f.ctx, f.pod.Path, dev, former, types.DeviceConfig{PodIfName: "net1"}, nil)
	require.ErrorIs(t, err, ErrLinkReplaced)
	require.Empty(t, f.pod.Names())
	_, err = f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	f.host.RequireRestored(dev)
}

func TestLabVFOfDestroyedNamespace(t *testing.T) {
	f, devs := labVFs(t)
	// One VF returns under its name in the pod. Another returns as devN, because that name is taken on the host.
	renamed, fallback, held := devs[0], devs[1], devs[2]
	for i, dev := range devs[:3] {
		_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: numbered("links-t", i)})
		require.NoError(t, err)
		require.NoError(t, f.pod.LinkSetMTU(f.pod.Link(numbered("links-t", i)), 1400))
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "links-t1"
	require.NoError(t, f.host.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}))
	defer func() { require.NoError(t, f.host.LinkDel(&netlink.Bridge{LinkAttrs: attrs})) }()

	// While a process holds the namespace open, Detach takes the VF from there.
	fd, err := unix.Open(f.pod.Path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	require.NoError(t, err)
	f.pod.Destroy()
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, held))
	f.host.RequireRestored(held)
	require.NoError(t, unix.Close(fd))

	for _, dev := range []podtest.FakeDevice{renamed, fallback} {
		require.NoError(t, f.Detach(f.ctx, "", dev))
		f.host.RequireRestored(dev)
	}
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, renamed))
	f.host.RequireRestored(renamed)
}

func TestLabRenamesDuringAttach(t *testing.T) {
	f, devs := labVFs(t)
	dev, other := devs[0], devs[1]
	stop := make(chan struct{})
	stopped := make(chan error, 1)
	go func() {
		rename := func(d podtest.FakeDevice, name string) {
			links, _ := f.host.LinkList()
			for _, l := range links {
				if d.ID.Matches(l) {
					_ = f.host.LinkSetName(l, name) // fails while the link is in the pod
				}
			}
		}
		for {
			select {
			case <-stop:
				stopped <- nil
				return
			default:
				rename(dev, "links-tmp")
				rename(other, dev.Host.Name)
				rename(other, other.Host.Name)
				rename(dev, dev.Host.Name)
			}
		}
	}()
	for range 20 {
		_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1"})
		require.NoError(t, err)
		require.True(t, dev.ID.Matches(f.pod.Link("net1")))
		require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	}
	close(stop)
	require.NoError(t, <-stopped)
	for _, d := range []podtest.FakeDevice{dev, other} {
		require.NoError(t, f.Detach(f.ctx, "", d))
	}
	for _, d := range []podtest.FakeDevice{dev, other} {
		require.NoError(t, f.Repair(f.ctx))
		f.host.RequireRestored(d)
	}
}
