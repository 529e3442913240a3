// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package routing_test

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"go4.org/netipx"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

// The tests of this package attach a link with package links, and ask the kernel how it routes.

type fixture struct {
	*links.Mover
	cfg       links.Config
	ctx       context.Context
	host, pod *podtest.NS
}

func setup(tb testing.TB) *fixture {
	tb.Helper()
	f := &fixture{ctx: context.Background(), host: podtest.NewNS(tb), pod: podtest.NewNS(tb)}
	f.cfg = links.Config{HostNetNS: f.host.Path, Sysfs: tb.TempDir()}
	f.restart()
	return f
}

// restart replaces the Mover, as a restart of the agent does.
func (f *fixture) restart() { f.Mover = links.New(slog.New(slog.DiscardHandler), f.cfg) }

// listCluster restarts the agent with the ranges that an administrator has listed. There may be none.
func (f *fixture) listCluster(cidrs ...string) {
	var all netipx.IPSetBuilder
	for _, cidr := range cidrs {
		all.AddPrefix(netip.MustParsePrefix(cidr))
	}
	var err error
	f.cfg.ClusterCIDRs, err = all.IPSet()
	require.NoError(f.host.TB, err)
	f.restart()
}

// Attach moves the device's link. Only hardware needs its index, and these tests have none.
func (f *fixture) Attach(ctx context.Context, netns string, dev types.Device, config types.DeviceConfig,
) (*types.Attachment, error) {
	return f.Mover.Attach(ctx, netns, dev, 0, config, nil)
}

// lanFixture is a node with one NIC, another host on its LAN, and a pod.
type lanFixture struct {
	*fixture
	tb       testing.TB
	neighbor *podtest.NS
	// dev is the pod's last device, and attached is the result of its attach.
	dev      podtest.FakeDevice
	attached *types.Attachment
	survey   *drift.Survey
}

func setupLAN(tb testing.TB) *lanFixture {
	f := &lanFixture{fixture: setup(tb), tb: tb, survey: &drift.Survey{}}
	tb.Cleanup(f.survey.FollowPods(f.Mover))
	f.neighbor = podtest.ConnectLAN(f.host, f.pod)
	return f
}

// attach gives the pod a subinterface of the node's NIC.
func (f *lanFixture) attach(kind string, config types.DeviceConfig) {
	var err error
	f.dev = f.host.AddSubinterface(kind, config.PodIfName)
	f.attached, err = f.Attach(f.ctx, f.pod.Path, f.dev, config)
	require.NoError(f.tb, err)
}

// attachNIC gives the pod a device that is no subinterface.
func (f *lanFixture) attachNIC(config types.DeviceConfig) {
	var err error
	f.dev = f.host.AddLink(config.PodIfName)
	f.host.IP("link set up " + f.dev.Peer)
	f.attached, err = f.Attach(f.ctx, f.pod.Path, f.dev, config)
	require.NoError(f.tb, err)
}

func (f *lanFixture) detach(dev podtest.FakeDevice, config types.DeviceConfig) {
	require.NoError(f.tb, f.Detach(f.ctx, f.pod.Path, dev))
	require.NoError(f.tb, f.RemoveRules(f.pod.Path, dev, config))
}

func (f *lanFixture) examine() drift.Finding {
	subject := drift.Subject{Prepared: types.Prepared{Device: f.dev, Attachment: f.attached}}
	return f.survey.Examine(f.Mover, []drift.Subject{subject})[0]
}

// repair does what the periodic scan does, and requires that it finds drift.
func (f *lanFixture) repair() {
	f.tb.Helper()
	require.Error(f.tb, f.examine().Drift)
	outdated, found := errors.AsType[device.RepairableDrift](f.Mover.RouteDrift(f.dev, f.attached))
	require.True(f.tb, found)
	require.NoError(f.tb, outdated.Repair(f.ctx))
	require.NoError(f.tb, f.examine().Drift)
}
