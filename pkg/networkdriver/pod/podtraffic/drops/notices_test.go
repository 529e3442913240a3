// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package drops

import (
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// site is a pod with a gateway and a limit. The neighbor table is the kernel's, and the limit's counter is the test's.
type site struct {
	testing.TB
	pod, router string
	gateway     netip.Addr
	row         *tables.DRAAllocation
	monitor     *Monitor
	limited     uint64
	now         time.Time
	writes      []time.Time
}

func (s *site) Warn(_ types.Sandbox, _, message string) { s.Error("unexpected event:", message) }

func (s *site) Drops(podinterface.Interface, firewall.Counts) (map[traffic.Cause]uint64, error) {
	return map[traffic.Cause]uint64{traffic.BandwidthIngress: s.limited}, nil
}

func newSite(t *testing.T, gateway string) *site {
	testenv.Privileged(t)
	s := &site{TB: t, gateway: netip.MustParseAddr(gateway), now: time.Now()}
	s.pod, s.router = testenv.Segment(t)
	testenv.IP(t, s.pod, "link set net1 up", "address add 10.1.0.5/24 dev net1",
		"address add 2001:db8::5/64 dev net1 nodad")
	link, err := testenv.InNetNS(s.pod, func() (*net.Interface, error) { return net.InterfaceByName("net1") })
	require.NoError(t, err)
	s.row = &tables.DRAAllocation{
		DeviceName: "a", PodUID: "pod", Attachment: &types.Attachment{NetNS: s.pod, IfName: "net1",
			IfIndex: link.Index},
		Config: types.DeviceConfig{Joined: &types.Network{
			Routes: []types.Route{{Via: s.gateway}}, Bandwidth: types.Bandwidth{Ingress: 1000},
		}},
	}
	s.restart()
	return s
}

func (s *site) podInterface() podinterface.Interface {
	return podinterface.Of([]*tables.DRAAllocation{s.row})[0]
}

func (s *site) condition() (c tables.FormerCondition) {
	c.Reason, c.Message = s.monitor.Describe(s.podInterface())
	return c
}

// restart checks that the claim does not change.
func (s *site) restart() {
	if s.monitor != nil {
		s.row.FormerDrops = s.condition()
	}
	s.monitor = &Monitor{
		Logger: slog.New(slog.DiscardHandler), Rules: firewall.Kernel{}, Limits: s, Metric: NewMetric(), Events: s,
		Rows: func() []*tables.DRAAllocation { return []*tables.DRAAllocation{s.row} },
	}
	s.monitor.Resume(s.podInterface())
	require.Equal(s, s.row.FormerDrops, s.condition())
	require.Empty(s, s.monitor.TakeBaselines(s.now))
	require.Equal(s, s.row.FormerDrops, s.condition())
}

func (s *site) scan(times int) tables.FormerCondition {
	for range times {
		s.now = s.now.Add(ScanInterval)
		for range s.monitor.Scan(s.now) {
			s.writes = append(s.writes, s.now)
		}
	}
	return s.condition()
}

// send lets the pod send to its gateway until its neighbor table has the state.
func (s *site) send(state string) {
	conn, err := testenv.InNetNS(s.pod, func() (net.Conn, error) {
		return net.Dial("udp", netip.AddrPortFrom(s.gateway, 9).String())
	})
	require.NoError(s, err)
	defer conn.Close()
	require.Eventually(s, func() bool {
		out, err := testenv.Command(s.TB, s.pod, "ip", "neighbor", "show", s.gateway.String(), "nud", state).Output()
		if len(out) == 0 {
			_, _ = conn.Write([]byte("x")) // It fails after an ICMP error.
		}
		return err == nil && len(out) > 0
	}, time.Minute, 20*time.Millisecond)
}

const scansPerRefresh = int(refreshTime / ScanInterval)

func TestSilentGateway(t *testing.T) {
	for gateway, address := range map[string]string{"10.1.0.1": "10.1.0.1/24", "2001:db8::1": "2001:db8::1/64 nodad"} {
		t.Run(gateway, func(t *testing.T) {
			s := newSite(t, gateway)
			require.Zero(t, s.scan(2*gatewayTurns), "the pod has not asked for its gateway")
			s.send("incomplete")
			require.Zero(t, s.scan(1), "one scan is not enough")
			c := s.scan(gatewayTurns)
			require.Equal(t, traffic.ReasonGatewaySilent, c.Reason)
			require.Regexp(t, "^gateway "+gateway+" does not answer.*router.*VLAN", c.Message)

			s.restart()
			require.Equal(t, c, s.scan(2*scansPerRefresh))
			testenv.IP(t, s.router, "address add "+address+" dev lan")
			s.send("reachable")
			require.Zero(t, s.scan(1))
			require.Len(t, s.writes, 2)
		})
	}
}

func TestReturnOfGatewayIsReportedAtOnce(t *testing.T) {
	s := newSite(t, "10.1.0.1")
	s.send("incomplete")
	require.Equal(t, traffic.ReasonGatewaySilent, s.scan(1+gatewayTurns).Reason)
	require.Equal(t, s.gateway, s.monitor.SilentGateway(s.podInterface()))
	testenv.IP(t, s.router, "address add 10.1.0.1/24 dev lan")
	s.send("reachable")
	require.Zero(t, s.scan(1))
	require.Zero(t, s.monitor.SilentGateway(s.podInterface()))
}

func TestNoticesShareOneWrite(t *testing.T) {
	s := newSite(t, "10.1.0.1")
	s.limited = 7
	first := s.scan(1)
	require.Equal(t, tables.FormerCondition{
		Reason: "BandwidthIngress", Message: "the limit bandwidth.ingress has dropped 7 of the pod's packets",
	}, first)
	s.restart()
	s.send("incomplete")
	require.Equal(t, first, s.scan(scansPerRefresh-1), "the gateway waits for the next write")
	require.Equal(t, s.gateway, s.monitor.SilentGateway(s.podInterface()), "the metric does not wait")
	for range 3 * scansPerRefresh {
		s.limited++
		s.scan(1)
	}
	require.Regexp(t, "^gateway .* the limit", s.condition().Message)
	require.NotContains(t, s.scan(2*scansPerRefresh).Message, "limit", "the limit has dropped nothing lately")
	for n := 1; n < len(s.writes); n++ {
		require.GreaterOrEqual(t, s.writes[n].Sub(s.writes[n-1]), refreshTime)
	}
}

func TestOldFailureSaysNothing(t *testing.T) {
	answer := func(age time.Duration) []byte {
		message := []byte{4: 28, 24: 0x20, 28: 20, 30: 3, 47: 0} // RTM_NEWNEIGH, NUD_FAILED and NDA_CACHEINFO
		ticks := age / clockTick
		message[40], message[41] = byte(ticks), byte(ticks>>8)
		return message
	}
	age, isUnanswered := unansweredFor(answer(refreshTime - time.Second))
	require.True(t, isUnanswered)
	require.Equal(t, refreshTime-time.Second, age)
	_, isUnanswered = unansweredFor(answer(refreshTime))
	require.False(t, isUnanswered)
}

func TestOneFailedRequestIsNoSilence(t *testing.T) {
	gateway := netip.MustParseAddr("10.1.0.1")
	now := time.Now()
	h := newHistory()
	isSilentAt := func(age time.Duration) bool {
		now = now.Add(ScanInterval)
		h.noteGateway(silence{gateway, age}, now)
		return h.notices(now).SilentGateway == gateway
	}
	require.False(t, isSilentAt(0))
	require.False(t, isSilentAt(ScanInterval-3*time.Second), "the same request has failed just after the scan")
	require.False(t, isSilentAt(2*ScanInterval))
	require.True(t, isSilentAt(10*time.Second), "the pod has asked again")
	require.True(t, isSilentAt(2*ScanInterval), "the report stands")
	former := h.notices(now)
	h = newHistory()
	h.resume(former, now)
	require.True(t, isSilentAt(3*ScanInterval), "a restart changes nothing")
	h.noteGateway(silence{}, now)
	require.Zero(t, h.notices(now))
}

func TestForgedFramesDoNotHideASilentGateway(t *testing.T) {
	c := condition{
		report:  reportOf(map[traffic.Cause]episode{traffic.ForeignMAC: {packets: 3}}, nil),
		notices: traffic.Notices{SilentGateway: netip.MustParseAddr("10.1.0.1")},
	}
	var former tables.FormerCondition
	former.Reason, former.Message = c.describe()
	require.Equal(t, traffic.ReasonGatewaySilent, former.Reason)
	require.Regexp(t, "^gateway 10.1.0.1 .* 3 packets", former.Message)

	reason, message := formerCondition(former).describe()
	require.Equal(t, former, tables.FormerCondition{Reason: reason, Message: message}, "after a restart")
	require.Equal(t, traffic.ForeignMAC,
		mostForged(map[traffic.Cause]uint64{traffic.ForeignMAC: 3, traffic.ForeignSource: 1, traffic.BandwidthEgress: 9}))

	c.notices = traffic.Notices{Egress: 1}
	reason, _ = c.describe()
	require.Equal(t, traffic.ForeignMAC.String(), reason)
}
