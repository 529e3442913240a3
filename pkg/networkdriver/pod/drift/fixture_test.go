// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drift

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
)

// lanFixture is a node with one NIC, another host on its LAN, and a pod.
type lanFixture struct {
	*links.Mover
	cfg                 links.Config
	tb                  testing.TB
	host, pod, neighbor *podtest.NS
	// dev is the pod's device, and attached is the result of its attach.
	dev      podtest.FakeDevice
	attached *types.Attachment
	survey   *Survey
}

func setupLAN(tb testing.TB) *lanFixture {
	f := &lanFixture{tb: tb, host: podtest.NewNS(tb), pod: podtest.NewNS(tb), survey: &Survey{}}
	f.cfg = links.Config{HostNetNS: f.host.Path, Sysfs: tb.TempDir()}
	f.Mover = links.New(slog.New(slog.DiscardHandler), f.cfg)
	tb.Cleanup(f.survey.FollowPods(f.Mover))
	f.neighbor = podtest.ConnectLAN(f.host, f.pod)
	return f
}

// attach gives the pod a subinterface of the node's NIC.
func (f *lanFixture) attach(kind string, config types.DeviceConfig) {
	f.attachDevice(f.host.AddSubinterface(kind, config.PodIfName), config)
}

// attachNIC gives the pod a device that is no subinterface.
func (f *lanFixture) attachNIC(config types.DeviceConfig) {
	dev := f.host.AddLink(config.PodIfName)
	f.host.IP("link set up " + dev.Peer)
	f.attachDevice(dev, config)
}

func (f *lanFixture) attachDevice(dev podtest.FakeDevice, config types.DeviceConfig) {
	var err error
	f.dev = dev
	f.attached, err = f.Attach(f.tb.Context(), f.pod.Path, dev, 0, config, nil)
	require.NoError(f.tb, err)
}

func (f *lanFixture) examine() Finding {
	subject := Subject{Prepared: types.Prepared{Device: f.dev, Attachment: f.attached}}
	return f.survey.Examine(f.Mover, []Subject{subject})[0]
}

// repair does what the periodic scan does, and requires that it finds drift.
func (f *lanFixture) repair() {
	f.tb.Helper()
	outdated, found := errors.AsType[device.RepairableDrift](f.examine().Drift)
	require.True(f.tb, found)
	require.NoError(f.tb, outdated.Repair(f.tb.Context()))
	require.NoError(f.tb, f.examine().Drift)
}
