// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package sriov

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/hostnet"
	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/conformance"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/ownership"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic/nicowner"
	"github.com/cilium/networkdriver/pkg/nic/rdma"
	"github.com/cilium/networkdriver/pkg/nic/rdma/rdmaname"
	"github.com/cilium/networkdriver/pkg/testutils/cardmodel"
)

// modelKernel is the agent's own [kernel] on a card model. rest answers the requests that do not concern the card.
type modelKernel struct {
	rtnetlink
	node *cardmodel.Node
	rest *fakeKernel
}

func (k modelKernel) HostNetwork(nodeIPs []netip.Addr) (*hostnet.View, error) {
	return k.rest.HostNetwork(nodeIPs)
}
func (k modelKernel) CiliumProgram(index int) (string, error) { return k.rest.CiliumProgram(index) }
func (k modelKernel) Namespaces() ([]netnamespace.ID, error)  { return k.rest.Namespaces() }
func (k modelKernel) RDMAUsers() (map[string]uint64, error)   { return k.rest.RDMAUsers() }
func (k modelKernel) Replug(indexes ...int) error             { return k.rest.Replug(indexes...) }

func (k modelKernel) CheckUnshared(ctx context.Context, index int, searched []netnamespace.ID) error {
	return k.rest.CheckUnshared(ctx, index, searched)
}

func (k modelKernel) Shared(ctx context.Context, searched []netnamespace.ID) (map[int]string, error) {
	return k.rest.Shared(ctx, searched)
}

func (k modelKernel) WatchLinks(ctx context.Context, ready func(), changed func(int, string)) error {
	return k.rest.WatchLinks(ctx, ready, changed)
}

// modelMachine is a card model as a [conformance.Kernel].
type modelMachine struct{ *cardmodel.Node }

func (k modelMachine) NewNamespace() (*netnamespace.Namespace, error) {
	return k.OpenNamespace(cardmodel.Pod)
}

func (k modelMachine) Connect(
	_ *netnamespace.Namespace, from, to *netlink.LinkAttrs, filter net.HardwareAddr,
) (conformance.Connection, error) {
	return &modelConnection{delivers: func() bool { return k.Delivers(from.Index, to.Index, filter != nil) }}, nil
}

type modelConnection struct {
	delivers   func() bool
	hasArrived bool
}

func (c *modelConnection) Send() error {
	c.hasArrived = c.hasArrived || c.delivers()
	return nil
}
func (c *modelConnection) Received() bool { return c.hasArrived }
func (c *modelConnection) Close()         {}

// modelMover is the agent's mover without a network's IP configuration, which the model lacks and no card sees.
type modelMover struct{ *links.Mover }

func (m modelMover) Attach(
	ctx context.Context, netns string, d types.Device, index int, cfg types.DeviceConfig, undo func(),
) (*types.Attachment, error) {
	cfg.Joined = nil
	return m.Mover.Attach(ctx, netns, d, index, cfg, undo)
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

// model is a manager on a card model, with a pod.
type model struct {
	*cardmodel.Node
	manager *Manager
	kernel  modelKernel
	mover   *links.Mover
	host    *conformance.Host
	pod     *netnamespace.Namespace
}

func newModel(t *testing.T, card cardmodel.Card, vfs int) *model {
	log := slog.New(slog.DiscardHandler)
	node := cardmodel.NewNode(t, card, vfs)
	follower := rdma.NewFollowerOn(func(ns *netnamespace.Namespace) (rdma.Socket, error) {
		return modelSocket{node: node, namespace: ns.Path}, nil
	})
	mover := links.New(log, links.Config{Kernel: node, Sysfs: node.Sysfs, RDMA: follower})
	host, err := conformance.NewHostOn(modelMachine{node}, log, node.Sysfs, modelMover{mover})
	require.NoError(t, err)
	m := &model{
		Node: node, mover: mover, host: host, pod: &netnamespace.Namespace{Path: cardmodel.Pod},
		kernel: modelKernel{
			rtnetlink{log: log, sysfs: node.Sysfs, model: node, socketCache: &socketCache{}}, node, &fakeKernel{},
		},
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
func (m *model) vf(t *testing.T, id int) *VFDevice {
	t.Helper()
	s, err := m.manager.scan()
	require.NoError(t, err)
	i := slices.IndexFunc(s.Devices, func(d types.Device) bool { return d.(*VFDevice).VFID == id })
	require.GreaterOrEqual(t, i, 0, "VF %d is not published; skipped: %v", id, s.Skipped)
	return s.Devices[i].(*VFDevice)
}

// claim prepares and attaches the VF with the index.
func (m *model) claim(t *testing.T, id int, cfg types.DeviceConfig) device.Extended {
	t.Helper()
	d, err := devicetest.From(m.vf(t, id).Setup(t.Context(), cfg))
	require.NoError(t, err)
	require.NoError(t, m.Attach(t.Context(), d, cfg))
	return d
}

func (m *model) release(ctx context.Context, d device.Extended, cfg types.DeviceConfig) error {
	if err := m.Detach(ctx, d); err != nil {
		return err
	}
	return device.Free(ctx, d, cfg, func(d device.Extended) error { return m.Detach(ctx, d) })
}

// faults returns the device's health conditions.
func (m *model) faults(t *testing.T, d device.Extended, cfg types.DeviceConfig) []types.Fault {
	t.Helper()
	faults, errs := m.manager.Examine(t.Context(), []types.Prepared{{Device: d, Config: cfg}}, true)
	require.NoError(t, errs[0])
	return faults[0]
}

func (m *model) Attach(ctx context.Context, d device.Extended, cfg types.DeviceConfig) error {
	return m.host.Attach(ctx, d, cfg)
}

func (m *model) Detach(ctx context.Context, d device.Extended) error { return m.host.Detach(ctx, d) }

// Send returns why a frame from a prepared device would not reach its peer. Unlike the device check, it also knows that
// for RDMA and for a userspace driver.
func (m *model) Send(_ context.Context, from device.Extended, cfg types.DeviceConfig, peer device.Extended) error {
	id := from.Info().VF.Index
	if cfg.RDMA {
		if err := m.CheckRDMACM(id, m.pod.Path); err != nil {
			return err
		}
	}
	return m.Node.Send(id, peer.Info().VF.Index)
}
