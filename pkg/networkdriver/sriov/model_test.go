// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/nic/nicdriver"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/nic/rdma/rdmaname"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

// modelKernel sends the manager's requests to a card model. fakeKernel answers those that do not concern the card.
type modelKernel struct {
	*fakeKernel
	node *cardmodel.Node
}

func (k modelKernel) Link(index int) (link, error) {
	l, _, err := k.node.Link(index)
	return link{index: index, parent: l.Parent, State: nic.State{Name: l.Name, MAC: l.MAC, MTU: l.MTU, Up: l.Up}}, err
}

func (k modelKernel) PortState(index int) (PortState, error) {
	l, carrier, err := k.node.Link(index)
	return PortState{Up: l.Up, Carrier: carrier}, err
}

func (k modelKernel) SetUp(index int) error {
	l, _, _ := k.node.Link(index)
	l.Up = true
	return k.node.SetLink(l)
}

// Restore returns the interface to the host with the changes that [nic.Difference] computes.
func (k modelKernel) Restore(index int, want nic.State) error {
	l, _, err := k.node.Link(index)
	if err != nil {
		return err
	}
	address, _ := net.ParseMAC(l.MAC)
	if mac := nic.Difference(&netlink.Device{LinkAttrs: netlink.LinkAttrs{HardwareAddr: address}}, want).MAC; mac != nil {
		l.MAC = mac.String()
	}
	l.Namespace = ""
	l.Name = want.Name
	l.MTU = want.MTU
	l.Up = want.Up
	return k.node.SetLink(l)
}

func (k modelKernel) VFs(int) (map[int]VFSettings, string, error) {
	table, err := parseVFs(k.node.PFMessage())
	return table, cardmodel.PFAddr, err
}

func (k modelKernel) SetVFVLAN(_, vf int, s VFSettings) error {
	return k.node.SetVLAN(vf, s.VLAN, s.QoS, s.VLANProto == unix.ETH_P_8021AD)
}
func (k modelKernel) SetVFMAC(_, vf int, mac string) error     { return k.node.SetMAC(vf, mac) }
func (k modelKernel) SetVFTrust(_, vf int, on bool) error      { return k.node.SetTrust(vf, on) }
func (k modelKernel) SetVFSpoofCheck(_, vf int, on bool) error { return k.node.SetSpoofCheck(vf, on) }
func (k modelKernel) SetVFRates(_, vf, minTx, maxTx int) error {
	return k.node.SetRates(vf, minTx, maxTx)
}
func (k modelKernel) SetVFLinkState(_, vf int, state string) error {
	return k.node.SetLinkState(vf, uint32(slices.Index(linkStates, state)))
}

// modelSocket sends the requests of an [rdma.Follower] to a card model, which has no Soft-RoCE devices.
type modelSocket struct {
	rdma.Socket
	node      *cardmodel.Node
	namespace string
}

func (s modelSocket) Find(name string) (*netlink.RdmaLink, error) {
	vf, found := s.node.FindRDMA(name, s.namespace)
	if !found {
		return nil, nil
	}
	return &netlink.RdmaLink{Attrs: netlink.RdmaLinkAttrs{Name: name, Index: uint32(vf)}}, nil
}

func (s modelSocket) Rename(d *netlink.RdmaLink, name string) error {
	return s.node.RenameRDMA(d.Attrs.Name, name)
}

func (s modelSocket) Move(d *netlink.RdmaLink, to *netnamespace.Namespace) error {
	return s.node.MoveRDMA(d.Attrs.Name, s.namespace, to.Path)
}

func (modelSocket) Close() {}

// model is a manager on a card model. It implements conformance.Node, with the steps that package podnet takes.
type model struct {
	*cardmodel.Node
	manager   *Manager
	kernel    modelKernel
	follower  *rdma.Follower
	host, pod *netnamespace.Namespace
}

func newModel(t *testing.T, card cardmodel.Card, vfs int) *model {
	node := cardmodel.NewNode(t, card, vfs)
	m := &model{
		Node: node, host: &netnamespace.Namespace{}, pod: &netnamespace.Namespace{Path: "pod"},
		kernel: modelKernel{&fakeKernel{settings: map[int]nic.Settings{}}, node},
		follower: rdma.NewFollowerOn(func(ns *netnamespace.Namespace) (rdma.Socket, error) {
			return modelSocket{node: node, namespace: ns.Path}, nil
		}),
	}
	m.start(Params{Owners: ownership.NICs{Dir: nicowner.Dir(t.TempDir())}})
	return m
}

// start replaces the manager, as a restart of the agent does.
func (m *model) start(p Params) {
	p.Logger = slog.New(slog.DiscardHandler)
	p.SysfsPath = m.Sysfs
	m.manager = newManager(withState(p), m.kernel)
	m.manager.sysfs.write, m.manager.provisioner.write = m.WriteAttribute, m.WriteAttribute
	m.manager.rdmaNames.Dial = func() (rdmaname.Socket, error) { return modelSocket{node: m.Node}, nil }
}

// vf scans, and returns the published VF with the index.
func (m *model) vf(t *testing.T, id int) *Device {
	t.Helper()
	s, err := m.manager.scan()
	require.NoError(t, err)
	i := slices.IndexFunc(s.Devices, func(d types.Device) bool { return d.(*Device).VFID == id })
	require.GreaterOrEqual(t, i, 0, "VF %d is not published; skipped: %v", id, s.Skipped)
	return s.Devices[i].(*Device)
}

// claim prepares and attaches the VF with the index.
func (m *model) claim(t *testing.T, id int, cfg types.DeviceConfig) device.Device {
	t.Helper()
	d, err := devicetest.From(m.vf(t, id).Setup(t.Context(), cfg))
	require.NoError(t, err)
	require.NoError(t, m.Attach(t.Context(), d, cfg))
	return d
}

func (m *model) release(ctx context.Context, d device.Device, cfg types.DeviceConfig) error {
	if err := m.Detach(ctx, d); err != nil {
		return err
	}
	return device.Free(ctx, d, cfg, func(d device.Device) error { return m.Detach(ctx, d) })
}

// faults returns the device's health conditions.
func (m *model) faults(t *testing.T, d device.Device, cfg types.DeviceConfig) []types.Fault {
	t.Helper()
	faults, errs := m.manager.Examine(t.Context(), []types.Prepared{{Device: d, Config: cfg}}, true)
	require.NoError(t, errs[0])
	return faults[0]
}

func (m *model) Attach(ctx context.Context, d device.Device, cfg types.DeviceConfig) error {
	info := d.Info()
	if cfg.RDMA {
		if err := m.follower.Enter(info.RDMADevice(), m.host, m.pod, ""); err != nil {
			return err
		}
	}
	if d.Link().IsZero() {
		return nil
	}
	l := m.LinkOf(info.VF.Index)
	l.Namespace = m.pod.Path
	l.Up = true
	l.MAC = cmp.Or(cfg.MAC, l.MAC)
	return nicdriver.Retry(ctx, func() error { return m.SetLink(l) })
}

func (m *model) Detach(_ context.Context, d device.Device) error {
	info := d.Info()
	if _, inPod := m.FindRDMA(info.RDMADevice().Name, m.pod.Path); inPod {
		if err := m.follower.Return(info.RDMADevice(), m.host, m.pod, ""); err != nil {
			return err
		}
	}
	l := m.LinkOf(info.VF.Index)
	if d.Link().IsZero() || l.Index == 0 {
		return nil
	}
	return m.kernel.Restore(l.Index, device.IdleState(d))
}

func (m *model) Send(_ context.Context, from device.Device, cfg types.DeviceConfig, peer device.Device) error {
	id := from.Info().VF.Index
	if cfg.RDMA {
		if err := m.CheckRDMACM(id, m.pod.Path); err != nil {
			return err
		}
	}
	return m.Node.Send(id, peer.Info().VF.Index)
}

func (m *model) Overhears(_ context.Context, d, _ device.Device) (bool, error) {
	return m.AcceptsMACFilter(d.Info().VF.Index), nil
}

func (m *model) State(_ context.Context, dev device.Device) (map[string]string, error) {
	d := dev.Info()
	return m.Node.State(d.VF.Index), nil
}
