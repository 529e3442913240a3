// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package rdma

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// fakeKernel holds RDMA devices and records changes to them. It follows drivers/infiniband/core: shared devices are
// visible everywhere and cannot be moved, exclusive devices are visible only in their namespace, and the devices of a
// destroyed namespace return to the initial one.
type fakeKernel struct {
	exclusive bool
	// devices maps a device's name to the namespace that contains it.
	devices map[string]*netnamespace.Namespace
	changes []string
	refuse  error
}

func (k *fakeKernel) follower() *Follower {
	return &Follower{func(ns *netnamespace.Namespace) (Socket, error) { return fakeSocket{k, ns}, nil }}
}

func (k *fakeKernel) took() []string {
	changes := k.changes
	k.changes = nil
	return changes
}

type fakeSocket struct {
	*fakeKernel
	in *netnamespace.Namespace
}

func (s fakeSocket) Find(name string) (*netlink.RdmaLink, error) {
	if at := s.devices[name]; at == nil || s.exclusive && at != s.in {
		return nil, nil
	}
	return &netlink.RdmaLink{Attrs: netlink.RdmaLinkAttrs{Name: name}}, nil
}

func (s fakeSocket) Move(d *netlink.RdmaLink, to *netnamespace.Namespace) error {
	if !s.exclusive {
		return errors.New("operation not supported")
	}
	s.changes = append(s.changes, fmt.Sprintf("%s from %s to %s", d.Attrs.Name, s.in.Path, to.Path))
	if s.refuse == nil {
		s.devices[d.Attrs.Name] = to
	}
	return s.refuse
}

func (s fakeSocket) MakeSoft(name, ifName string) error {
	s.changes = append(s.changes, fmt.Sprintf("make %s of %s in %s", name, ifName, s.in.Path))
	s.devices[name] = host
	return nil
}

func (s fakeSocket) RemoveSoft(name string) error {
	s.changes = append(s.changes, "remove "+name)
	delete(s.devices, name)
	return nil
}

func (s fakeSocket) Close() {}

var (
	host = &netnamespace.Namespace{Path: "host"}
	pod  = &netnamespace.Namespace{Path: "pod"}
)

// In shared mode, a NIC's RDMA device does not move.
func TestSharedStays(t *testing.T) {
	k := &fakeKernel{devices: map[string]*netnamespace.Namespace{"mlx5_3": host}}
	f := k.follower()
	d := IBDevice{Name: "mlx5_3"}
	require.NoError(t, f.Leave(d, host))
	require.NoError(t, f.Enter(d, host, pod, "net1"))
	require.NoError(t, f.Return(d, host, pod, "ens1f0v0"))
	require.Empty(t, k.took())
}

// In exclusive mode, the device leaves and returns with its interface. Both steps are idempotent.
func TestExclusiveMoves(t *testing.T) {
	k := &fakeKernel{exclusive: true, devices: map[string]*netnamespace.Namespace{"mlx5_3": host}}
	f := k.follower()
	d := IBDevice{Name: "mlx5_3"}
	require.NoError(t, f.Leave(d, host))
	for _, want := range [][]string{{"mlx5_3 from host to pod"}, nil} {
		require.NoError(t, f.Enter(d, host, pod, "net1"))
		require.Equal(t, want, k.took())
	}
	for _, want := range [][]string{{"mlx5_3 from pod to host"}, nil} {
		require.NoError(t, f.Return(d, host, pod, "ens1f0v0"))
		require.Equal(t, want, k.took())
	}
	// If the namespace was destroyed, the kernel has already returned the device.
	require.NoError(t, f.Return(d, host, nil, "ens1f0v0"))

	k.refuse = errors.New("refused")
	require.ErrorIs(t, f.Enter(d, host, pod, "net1"), k.refuse)
	require.Same(t, host, k.devices["mlx5_3"])

	// The device may be in a third namespace that a privileged pod created, or it may have disappeared with its NIC's
	// module.
	k.devices["mlx5_3"] = &netnamespace.Namespace{Path: "third"}
	require.EqualError(t, f.Enter(d, host, pod, "net1"), "RDMA device mlx5_3 is not in the host's network namespace")
	require.NoError(t, f.Return(d, host, pod, "ens1f0v0"))
}

// A Soft-RoCE device does not survive the move of its interface. It is recreated in the pod if the claim requests RDMA,
// and always recreated on the host.
func TestSoftRoCEIsRecreated(t *testing.T) {
	k := &fakeKernel{devices: map[string]*netnamespace.Namespace{"rxe0": host}}
	f := k.follower()
	d := IBDevice{Name: "rxe0", Soft: true}
	for _, want := range [][]string{{"remove rxe0"}, nil} {
		require.NoError(t, f.Leave(d, host))
		require.Equal(t, want, k.took())
	}
	for _, want := range [][]string{{"make rxe0 of net1 in pod"}, nil} {
		require.NoError(t, f.Enter(d, host, pod, "net1"))
		require.Equal(t, want, k.took())
	}
	delete(k.devices, "rxe0") // the interface has left
	for _, want := range [][]string{{"make rxe0 of ens1f0v0 in host"}, nil} {
		require.NoError(t, f.Return(d, host, nil, "ens1f0v0"))
		require.Equal(t, want, k.took())
	}
}

// In exclusive mode, a new Soft-RoCE device appears on the host, where an interrupted Enter can also leave it.
func TestSoftRoCEInExclusiveMode(t *testing.T) {
	k := &fakeKernel{exclusive: true, devices: map[string]*netnamespace.Namespace{}, refuse: errors.New("interrupted")}
	f := k.follower()
	d := IBDevice{Name: "rxe0", Soft: true}
	require.ErrorIs(t, f.Enter(d, host, pod, "net1"), k.refuse)
	require.Equal(t, []string{"make rxe0 of net1 in pod", "rxe0 from host to pod"}, k.took())
	k.refuse = nil
	for _, want := range [][]string{{"rxe0 from host to pod"}, nil} {
		require.NoError(t, f.Enter(d, host, pod, "net1"))
		require.Equal(t, want, k.took())
	}
}

// The device returns from a namespace that has lost its path but that a process still holds.
func TestReturnSearchesNamespaces(t *testing.T) {
	testenv.Privileged(t)
	var held *netnamespace.Namespace
	require.NoError(t, kernel.OnOwnThread(func() (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			held, err = netnamespace.Open("/proc/thread-self/ns/net")
		}
		return err
	}))
	defer held.Close()
	k := &fakeKernel{exclusive: true, devices: map[string]*netnamespace.Namespace{"mlx5_3": held}}
	f := NewFollowerOn(func(ns *netnamespace.Namespace) (Socket, error) {
		if ns.ID == held.ID {
			ns = held
		}
		return fakeSocket{k, ns}, nil
	})
	require.NoError(t, f.Return(IBDevice{Name: "mlx5_3"}, host, nil, ""))
	require.Same(t, host, k.devices["mlx5_3"])
}
