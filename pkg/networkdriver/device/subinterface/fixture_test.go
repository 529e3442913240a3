// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"context"
	"fmt"
	"iter"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const (
	macvlan = types.DeviceManagerTypeMacvlan
	ipvlan  = types.DeviceManagerTypeIPvlan
)

// forBothKinds runs a test with VLAN interfaces for macvlan and for ipvlan, in the default mode.
func forBothKinds(t *testing.T, test func(t *testing.T, h *host, mode string)) {
	for kind, mode := range map[types.DeviceManagerType]string{macvlan: "bridge", ipvlan: "L2"} {
		t.Run(kind.String(), func(t *testing.T) {
			h := newHost(t, kind)
			h.needs("vlan")
			h.needs(kind.String())
			test(t, h, mode)
		})
	}
}

func network(vlan, mtu int) types.DeviceConfig {
	return types.DeviceConfig{PodIfName: "net1", Network: "n", Joined: &types.Network{VLAN: vlan, MTU: mtu}}
}

// search is the [netnamespace.Search] of the namespaces that the test has created.
func (h *host) search(context.Context, netnamespace.ID) iter.Seq2[*netnamespace.Namespace, error] {
	return func(yield func(*netnamespace.Namespace, error) bool) {
		for _, path := range h.namespaces {
			ns, err := netnamespace.Open(path)
			require.NoError(h.t, err)
			more := yield(ns, nil)
			ns.Close()
			if !more {
				return
			}
		}
	}
}

func (h *host) newNamespace() string {
	path := testenv.NetNS(h.t)
	h.namespaces = append(h.namespaces, path)
	return path
}

func (h *host) manager(parents ...Parent) *Manager {
	m := newManager(types.DeviceManagerType(h.k.kind), parents...)
	m.kernel = h.k
	return m
}

// restartAgent forgets all that the agent does not store.
func (h *host) restartAgent() {
	*h.k.state = state{namespaces: h.search, untagged: newUntagged(types.DeviceManagerType(h.k.kind))}
}

// replaceNIC renames nic0 to former, and gives its name to a new NIC.
func (h *host) replaceNIC() {
	testenv.IP(h.t, h.k.netns, "link set nic0 down", "link set nic0 name former up",
		"link add name nic0 up type veth peer name switch2")
}

func (h *host) link(name string) netlink.Link {
	h.t.Helper()
	l, err := h.LinkByName(name)
	require.NoError(h.t, err)
	return l
}

// on returns the attributes of a new interface on top of another one.
func (h *host) on(lower, name string) netlink.LinkAttrs {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	attrs.ParentIndex = h.link(lower).Attrs().Index
	return attrs
}

func (h *host) setMTU(name string, mtu int) {
	h.t.Helper()
	require.NoError(h.t, h.LinkSetMTU(h.link(name), mtu))
}

// addForeign adds an interface as a CNI plugin does: in another namespace. The result deletes it.
func (h *host) addForeign(l netlink.Link) (remove func()) {
	h.t.Helper()
	ns, err := netnamespace.Open(h.newNamespace())
	require.NoError(h.t, err)
	defer ns.Close()
	conn, err := h.k.open()
	require.NoError(h.t, err)
	defer conn.Close()
	require.NoError(h.t, h.LinkAdd(l))
	require.NoError(h.t, conn.Change(l.Attrs().Index, rtlink.Change{To: ns}))
	there, err := rtlink.Dial(h.k.log, ns)
	require.NoError(h.t, err)
	h.t.Cleanup(there.Close)
	return func() {
		moved, err := there.ByName(l.Attrs().Name)
		require.NoError(h.t, err)
		require.NoError(h.t, there.Delete(moved.Attrs().Index))
	}
}

// pod is a claim's subinterface with the steps that the agent takes for it.
type pod struct {
	types.Prepared
	h *host
}

// prepare prepares a subinterface on nic0, as that is now.
func (h *host) prepare(name, mode string, cfg types.DeviceConfig) (*pod, error) {
	s, err := h.manager(Parent{IfName: "nic0", Mode: mode, Links: 9}).scan()
	require.NoError(h.t, err)
	require.Len(h.t, s.Devices, 1)
	info := device.InfoOf(s.Devices[0])
	dev, err := info.NewShare(info.Name+"-"+name, name).Setup(h.t.Context(), cfg)
	return &pod{types.Prepared{Device: dev, Config: cfg}, h}, err
}

func (h *host) run(name, mode string, cfg types.DeviceConfig) *pod {
	h.t.Helper()
	p, err := h.prepare(name, mode, cfg)
	require.NoError(h.t, err)
	require.NoError(h.t, p.drift())
	p.Attachment, err = h.mover().Attach(h.t.Context(), h.newNamespace(), p.Device, 0, cfg, nil)
	require.NoError(h.t, err)
	return p
}

func (h *host) mover() *links.Mover {
	return links.New(h.k.log, links.Config{HostNetNS: h.k.netns, Sysfs: h.k.sysfs, NetSysctls: "/proc/sys/net"})
}

func (p *pod) stop() {
	p.h.t.Helper()
	require.NoError(p.h.t, p.h.mover().Detach(p.h.t.Context(), p.Attachment.NetNS, p.Device))
	require.NoError(p.h.t, p.Device.Free(p.h.t.Context(), p.Config))
}

func (p *pod) conn() *rtlink.Conn {
	conn, err := rtlink.DialPath(p.h.k.log, p.Attachment.NetNS)
	require.NoError(p.h.t, err)
	p.h.t.Cleanup(conn.Close)
	return conn
}

func (p *pod) link() netlink.Link {
	l, err := p.conn().ByName("net1")
	require.NoError(p.h.t, err)
	require.NotNil(p.h.t, l)
	return l
}

func (p *pod) hasARP() bool { return p.link().Attrs().RawFlags&unix.IFF_NOARP == 0 }

// health returns the health conditions as "cause: message".
func (p *pod) health() (conditions []string) {
	faults, errs := p.h.manager().Examine(p.h.t.Context(), []types.Prepared{p.Prepared}, true)
	require.NoError(p.h.t, errs[0])
	for _, f := range faults[0] {
		conditions = append(conditions, fmt.Sprintf("%s: %s", f.Cause, f.Message))
	}
	return conditions
}

func (p *pod) drift() error {
	return p.h.manager().Check(p.h.t.Context(), []types.Prepared{p.Prepared})[0]
}

// repair requires drift and repairs it.
func (p *pod) repair() {
	p.h.t.Helper()
	var drift device.RepairableDrift
	require.ErrorAs(p.h.t, p.drift(), &drift)
	require.NoError(p.h.t, drift.Repair(p.h.t.Context()))
	require.NoError(p.h.t, p.drift())
}

// hasPods makes the managers that are created next aware of the pods.
func (h *host) hasPods(pods ...*pod) {
	h.k.node = &types.Node{PreparedShares: func() (shares []types.Prepared) {
		for _, p := range pods {
			shares = append(shares, p.Prepared)
		}
		return shares
	}}
}

func (h *host) problems(parents ...Parent) []types.Problem {
	s, err := h.manager(parents...).scan()
	require.NoError(h.t, err)
	return s.Problems
}
