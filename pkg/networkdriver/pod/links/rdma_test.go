// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package links

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

// rdmaCapable is a link with an RDMA device.
type rdmaCapable struct{ podtest.FakeDevice }

func (r rdmaCapable) Info() device.Info {
	info := r.FakeDevice.Info()
	info.ReadRDMADevice = func() rdma.IBDevice { return rdma.IBDevice{Name: "mlx5_3"} }
	return info
}

// recordingFollower records the calls that the Mover makes for RDMA devices.
type recordingFollower struct {
	calls []string
	enter error
	// moved, if not nil, is called when the device has moved.
	moved func()
}

func (f *recordingFollower) Leave(d rdma.IBDevice, _ *netnamespace.Namespace) error {
	f.calls = append(f.calls, "leave "+d.Name)
	return nil
}

func (f *recordingFollower) Enter(d rdma.IBDevice, host, pod *netnamespace.Namespace, ifName string) error {
	f.calls = append(f.calls, "enter "+d.Name+" "+ifName)
	if f.moved != nil {
		f.moved()
	}
	return f.enter
}

func (f *recordingFollower) Return(d rdma.IBDevice, host, pod *netnamespace.Namespace, ifName string) error {
	source := "nowhere"
	if pod != nil {
		source = "pod"
	}
	f.calls = append(f.calls, "return "+d.Name+" from "+source+" "+ifName)
	if f.moved != nil {
		f.moved()
	}
	return nil
}

func (f *recordingFollower) took() []string {
	calls := f.calls
	f.calls = nil
	return calls
}

// An RDMA device follows its link into the pod if the claim requests RDMA. It always returns with the link: after the
// pod terminates, after the pod's namespace is destroyed, and after a failed attach.
func TestRDMAFollows(t *testing.T) {
	f := setup(t)
	follower := &recordingFollower{}
	f.Mover = New(slog.New(f.requests), Config{HostNetNS: f.host.Path, Sysfs: t.TempDir(), RDMA: follower})
	plain := f.host.AddLink("v0")
	dev := rdmaCapable{plain}
	cfg := types.DeviceConfig{PodIfName: "net1", RDMA: true}

	_, err := f.Attach(f.ctx, f.pod.Path, dev, cfg)
	require.NoError(t, err)
	require.Equal(t, []string{"leave mlx5_3", "enter mlx5_3 "}, follower.took())
	_, err = f.Attach(f.ctx, f.pod.Path, dev, cfg)
	require.NoError(t, err)
	require.Equal(t, []string{"enter mlx5_3 net1"}, follower.took(), "the link is already in the pod")
	for _, path := range []string{f.pod.Path, "", "/nonexistent", f.host.Path} {
		require.NoError(t, f.Detach(f.ctx, path, dev))
		require.Equal(t, []string{"return mlx5_3 from " + map[bool]string{true: "pod",
			false: "nowhere"}[path == f.pod.Path] + " v0"}, follower.took())
	}

	_, err = f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{})
	require.NoError(t, err)
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	require.Equal(t, []string{"leave mlx5_3",
		"return mlx5_3 from pod v0"}, follower.took(), "the claim does not request RDMA")

	follower.enter = errors.New("operation not supported")
	_, err = f.Attach(f.ctx, f.pod.Path, dev, cfg)
	require.ErrorIs(t, err, follower.enter)
	require.Equal(t, []string{"leave mlx5_3", "enter mlx5_3 ", "return mlx5_3 from pod v0"}, follower.took())
	f.host.RequireRestored(plain)

	_, err = f.Attach(f.ctx, f.pod.Path, plain, types.DeviceConfig{})
	require.NoError(t, err)
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, plain))
	require.Empty(t, follower.took(), "the link has no RDMA device")
}

// The kernel deletes an IPoIB link and creates another one whenever its RDMA device moves.
func TestRDMAMoveRecreatesLink(t *testing.T) {
	for _, recreatedInPod := range []bool{false, true} {
		f := setup(t)
		follower := &recordingFollower{}
		f.Mover = New(slog.New(f.requests), Config{HostNetNS: f.host.Path, Sysfs: t.TempDir(), RDMA: follower})
		dev := rdmaCapable{f.host.AddLink("v0")}
		recreateIn := func(ns *podtest.NS) func() {
			return func() {
				require.NoError(t, f.host.LinkDel(f.host.Link("v0")))
				attrs := netlink.NewLinkAttrs()
				attrs.Name = "ib0"
				require.NoError(t, ns.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: dev.Peer}))
				require.NoError(t, ns.LinkSetAlias(ns.Link("ib0"), dev.ID.Alias))
			}
		}
		follower.moved = recreateIn(f.host)
		if recreatedInPod {
			follower.moved = recreateIn(f.pod)
		}
		att, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{PodIfName: "net1", RDMA: true})
		require.NoError(t, err)
		require.Equal(t, []string{"net1"}, f.pod.Names())
		require.Equal(t, f.pod.Link("net1").Attrs().Index, att.IfIndex)

		follower.moved = recreateIn(f.host)
		require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
		f.host.RequireRestored(dev.FakeDevice)
	}
}

func TestRDMADeviceWithoutLink(t *testing.T) {
	f := setup(t)
	follower := &recordingFollower{}
	f.Mover = New(slog.New(f.requests), Config{HostNetNS: f.host.Path, Sysfs: t.TempDir(), RDMA: follower})
	dev := rdmaCapable{podtest.FakeDevice{Name: "efa"}}
	_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{RDMA: true})
	require.NoError(t, err)
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	require.Equal(t, []string{"enter mlx5_3 ", "return mlx5_3 from pod "}, follower.took())
}

// asVF describes a link as a VF's.
type asVF struct{ podtest.FakeDevice }

func (v asVF) Info() device.Info {
	return device.Info{Traits: device.Traits{Manager: types.DeviceManagerTypeSRIOV}, Name: v.Name}
}

// A VF is still in its claim's VLAN when it leaves the pod.
func TestVFReturnsDown(t *testing.T) {
	f := setup(t)
	link := f.host.AddLink("v0")
	link.Host.Up = true
	dev := asVF{link}
	_, err := f.Attach(f.ctx, f.pod.Path, dev, types.DeviceConfig{})
	require.NoError(t, err)
	require.NoError(t, f.Detach(f.ctx, f.pod.Path, dev))
	require.False(t, nic.Read(f.host.Link("v0")).Up)

	require.NoError(t, f.host.LinkSetUp(f.host.Link("v0")))
	require.NoError(t, f.Detach(f.ctx, "", dev))
	require.True(t, nic.Read(f.host.Link("v0")).Up, "a link that a CNI plugin has restored keeps its routes")
}
