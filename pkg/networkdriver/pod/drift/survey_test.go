// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drift

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/routing"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/podtest"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// entersPod reports whether a scan makes a request in the pod.
func (f *lanFixture) entersPod() bool {
	log := &testenv.LogBuffer{}
	before := f.Mover
	f.Mover = links.New(slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})), f.cfg)
	defer func() { f.Mover = before }()
	require.Equal(f.tb, Finding{InPod: true}, f.examine())
	return strings.Contains(log.String(), f.pod.Path)
}

// awaitQuiet waits until the kernel has finished the link-local addresses.
func (f *lanFixture) awaitQuiet() {
	require.Eventually(f.tb, func() bool {
		return strings.Count(f.pod.IP("route show table all"), "local fe80:") == 2 && !f.entersPod()
	}, time.Minute, time.Millisecond)
}

// flood overflows the queue of events from the namespace of the neighbor, which has no claim.
func (f *lanFixture) flood() {
	var script []string
	for i := range 8000 {
		script = append(script, fmt.Sprintf("route add 100.64.%d.%d dev lan", i/256, i%256))
	}
	f.neighbor.IP(script...)
}

func TestSurveyEntersOnlyChangedPods(t *testing.T) {
	f := setupLAN(t)
	socket, err := openEventSocket()
	require.NoError(t, err)
	socket.Close()
	f.attach("macvlan", podtest.WithAddresses(false))
	f.awaitQuiet()
	for _, c := range []struct {
		in      *podtest.NS
		command string
		enters  bool
	}{
		{f.pod, "link set net1 txqueuelen 77", true},
		{f.pod, "address add 100.64.0.1/32 dev lo", true},
		{f.pod, "route add 203.0.113.0/24 dev eth0", true},
		{f.pod, "route add 2001:db8:7::/64 dev eth0", true},
		{f.pod, "rule add priority 5 from 100.64.0.1 lookup 5", true},
		{f.host, "address add 198.51.100.1/24 dev lxc", true},
		// The kernel adds a link-local address for every new pod, and changes the flags of addresses by itself.
		{f.host, "address add fe80::77/64 dev lxc", false},
		{f.host, "address change 2001:db8::2/64 dev nic preferred_lft 0", false},
		{f.host, "route add 10.244.1.6 dev lxc", false},
		{f.neighbor, "address add 192.0.2.99/24 dev lan", false},
	} {
		c.in.IP(c.command)
		require.Equal(t, c.enters, f.entersPod(), c.command)
		f.awaitQuiet()
	}
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(routing.RecheckInterval)
		require.False(t, f.entersPod(), "the node has no subinterface of its own")
	})

	f.flood()
	require.True(t, f.entersPod(), "events were lost")
	require.False(t, f.entersPod(), "the subscription was renewed")
	f.survey.events.listen(nil)
	require.True(t, f.entersPod())
	require.True(t, f.entersPod())
}

func TestNodesAddressesMarkOnlyThePodsThatFollowThem(t *testing.T) {
	f := setupLAN(t)
	f.attachNIC(podtest.WithAddresses(false))
	f.awaitQuiet()
	f.host.IP("address add 198.51.100.1/24 dev lxc")
	require.False(t, f.entersPod())
}

func TestSteadyFloodEndsTheReading(t *testing.T) {
	f := setupLAN(t)
	events := &f.survey.events
	before := events.beginScan()
	events.left = 2
	f.pod.IP("route add 203.0.113.1 dev eth0", "route add 203.0.113.2 dev eth0", "route add 203.0.113.3 dev eth0")
	const otherPod = 1000
	require.False(t, events.changedSince(before, otherPod))
	events.now()
	require.Nil(t, events.socket)
	require.True(t, events.changedSince(before, otherPod))
}

func TestSurveyNoticesADeletedNamespace(t *testing.T) {
	f := setupLAN(t)
	f.attach("macvlan", podtest.WithAddresses(false))
	f.awaitQuiet()
	f.pod.Destroy()
	require.Eventually(t, func() bool { return !f.examine().InPod }, time.Minute, 10*time.Millisecond)
}

func TestSurveyMissesALinkThatLeft(t *testing.T) {
	for _, command := range []string{"link delete net1", "link set net1 alias other"} {
		f := setupLAN(t)
		f.attach("macvlan", podtest.WithAddresses(false))
		require.True(t, f.examine().InPod)
		f.pod.IP(command)
		require.False(t, f.examine().InPod, command)
	}
}

func TestSurveySkipsACrowdedPod(t *testing.T) {
	f := setupLAN(t)
	f.attach("macvlan", podtest.WithAddresses(false))
	f.host.IP("address add 192.0.2.77/24 dev nic")
	require.Error(t, f.examine().Drift)
	var script []string
	for i := range maxPodObjects {
		script = append(script, fmt.Sprintf("rule add priority 5 to 100.64.%d.%d lookup 5", i/256, i%256))
	}
	f.pod.IP(script...)
	require.Equal(t, Finding{InPod: true}, f.examine())

	configured := []Subject{{Prepared: types.Prepared{Device: f.dev, Attachment: f.attached}, IsConfigured: true}}
	require.False(t, f.survey.Examine(f.Mover, configured)[0].NeedsRestore)
	f.pod.IP("link set net1 down")
	require.True(t, f.survey.Examine(f.Mover, configured)[0].NeedsRestore)
}
