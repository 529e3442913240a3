// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnet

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
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// These tests move VFs of a real PF. The kernel returns the physical links of a destroyed namespace to the initial
// namespace, so the namespace that the test runs in serves as the host.

// labVFs returns the PF's VFs that have a link on the host. It creates VFs if the PF has none.
func labVFs(t *testing.T) (*fixture, []fakeDevice) {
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

	f := &fixture{ctx: t.Context(), pod: newNS(t)}
	f.host = &testNS{Handle: host, tb: t, path: "/proc/thread-self/ns/net"}
	f.Mover = New(slog.New(slog.DiscardHandler), Config{})

	var devs []fakeDevice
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
					devs = append(devs, fakeDevice{name: id.Device, id: id, host: nic.Read(l)})
				}
			}
		}
		// Shortly after the kernel creates a VF, the node renames it to its PF's name plus a number.
		named := !slices.ContainsFunc(devs, func(d fakeDevice) bool { return !strings.HasPrefix(d.host.Name, pf+"v") })
		return named && len(devs) >= 3
	}, wait, poll, "the VFs of %s get no links", pf)
	return f, devs
}

func TestLabVFInAndOut(t *testing.T) {
	f, devs := labVFs(t)
	for i, dev := range devs {
		require.NoError(t, f.host.LinkAddAltName(f.host.link(dev.host.Name), fmt.Sprint("vf-alt", i)))
		dev = f.host.prepared(dev, dev.host.Name)
		for range 2 {
			att, err := f.Attach(f.ctx, f.pod.path, dev, types.DeviceConfig{PodIfName: "net1"})
			require.NoError(t, err)
			require.Equal(t, dev.host.MAC, att.MAC)
			link := f.pod.link("net1")
			require.True(t, dev.id.Matches(link))
			require.NoError(t, f.pod.LinkSetMTU(link, 1400))
			require.NoError(t, f.pod.LinkSetDown(link)) // kernels before 6.2 cannot rename a link that is up
			require.NoError(t, f.pod.LinkSetName(link, "foo"))
			require.NoError(t, f.pod.LinkSetUp(link))
			require.NoError(t, f.Detach(f.ctx, f.pod.path, dev))
			f.host.requireRestored(dev)
		}
		require.NoError(t, f.host.LinkDelAltName(f.host.link(dev.host.Name), fmt.Sprint("vf-alt", i)))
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
	_, err = f.Mover.Attach(f.ctx, f.pod.path, dev, former, types.DeviceConfig{PodIfName: "net1"})
	require.ErrorIs(t, err, ErrLinkGone)
	require.NoError(t, os.WriteFile(numVFs, count, 0o644))
	require.Eventually(t, func() bool {
		link, err := f.host.LinkByName(dev.host.Name)
		return err == nil && dev.id.Matches(link)
	}, wait, poll, "the VF gets no link")
	dev = f.host.prepared(dev, dev.host.Name)
	_, err = f.Mover.Attach(f.ctx, f.pod.path, dev, former, types.DeviceConfig{PodIfName: "net1"})
	require.ErrorIs(t, err, ErrLinkReplaced)
	require.Empty(t, f.pod.names())
	_, err = f.Attach(f.ctx, f.pod.path, dev, types.DeviceConfig{PodIfName: "net1"})
	require.NoError(t, err)
	require.NoError(t, f.Detach(f.ctx, f.pod.path, dev))
	f.host.requireRestored(dev)
}

func TestLabVFOfDestroyedNamespace(t *testing.T) {
	f, devs := labVFs(t)
	// One VF returns under its name in the pod. Another returns as devN, because that name is taken on the host.
	renamed, fallback, held := devs[0], devs[1], devs[2]
	for i, dev := range devs[:3] {
		_, err := f.Attach(f.ctx, f.pod.path, dev, types.DeviceConfig{PodIfName: numbered("podnet-t", i)})
		require.NoError(t, err)
		require.NoError(t, f.pod.LinkSetMTU(f.pod.link(numbered("podnet-t", i)), 1400))
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "podnet-t1"
	require.NoError(t, f.host.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}))
	defer func() { require.NoError(t, f.host.LinkDel(&netlink.Bridge{LinkAttrs: attrs})) }()

	// While a process holds the namespace open, Detach takes the VF from there.
	fd, err := unix.Open(f.pod.path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	require.NoError(t, err)
	f.pod.destroy()
	require.NoError(t, f.Detach(f.ctx, f.pod.path, held))
	f.host.requireRestored(held)
	require.NoError(t, unix.Close(fd))

	for _, dev := range []fakeDevice{renamed, fallback} {
		require.NoError(t, f.Detach(f.ctx, "", dev))
		f.host.requireRestored(dev)
	}
	require.NoError(t, f.Detach(f.ctx, f.pod.path, renamed))
	f.host.requireRestored(renamed)
}

func TestLabRenamesDuringAttach(t *testing.T) {
	f, devs := labVFs(t)
	dev, other := devs[0], devs[1]
	stop := make(chan struct{})
	stopped := make(chan error, 1)
	go func() {
		rename := func(d fakeDevice, name string) {
			links, _ := f.host.LinkList()
			for _, l := range links {
				if d.id.Matches(l) {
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
				rename(dev, "podnet-tmp")
				rename(other, dev.host.Name)
				rename(other, other.host.Name)
				rename(dev, dev.host.Name)
			}
		}
	}()
	for range 20 {
		_, err := f.Attach(f.ctx, f.pod.path, dev, types.DeviceConfig{PodIfName: "net1"})
		require.NoError(t, err)
		require.True(t, dev.id.Matches(f.pod.link("net1")))
		require.NoError(t, f.Detach(f.ctx, f.pod.path, dev))
	}
	close(stop)
	require.NoError(t, <-stopped)
	for _, d := range []fakeDevice{dev, other} {
		require.NoError(t, f.Detach(f.ctx, "", d))
	}
	for _, d := range []fakeDevice{dev, other} {
		require.NoError(t, f.Repair(f.ctx))
		f.host.requireRestored(d)
	}
}
