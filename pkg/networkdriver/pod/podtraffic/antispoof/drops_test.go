// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package antispoof

import (
	"fmt"
	"log/slog"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/drops"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/problem"
	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// watched is a fixture with the monitor of its drops.
type watched struct {
	*fixture
	monitor *drops.Monitor
	now     time.Time
	// writes has the time of each change of the claim, and of each event.
	writes  []time.Time
	written map[tables.ClaimRef]int
	events  []string
}

func (w *watched) Warn(_ types.Sandbox, _, message string) {
	w.writes = append(w.writes, w.now)
	w.events = append(w.events, message)
}

func watch(t *testing.T, kernel firewall.Kernel) *watched {
	w := &watched{fixture: onSegment(t), now: time.Now()}
	w.Rules = kernel
	w.apply(true)
	w.restart(kernel)
	return w
}

func (w *watched) restart(kernel firewall.Kernel) {
	w.written = map[tables.ClaimRef]int{}
	w.monitor = &drops.Monitor{
		Logger: slog.New(slog.DiscardHandler), Rules: kernel, Metric: drops.NewMetric(),
		Rows: func() []*tables.DRAAllocation { return w.RowsOf("pod") }, Events: w,
	}
	w.monitor.Resume(w.podInterface())
	w.monitor.TakeBaselines(w.now)
}

func (w *watched) scan() (reason, message string) {
	w.now = w.now.Add(drops.ScanInterval)
	for _, claim := range w.monitor.Scan(w.now) {
		w.written[claim]++
		w.writes = append(w.writes, w.now)
	}
	return w.monitor.Describe(w.podInterface())
}

func (w *watched) send(frames ...forge.Frame) {
	_, err := testenv.InNetNS(w.pod, func() (any, error) { return nil, forge.Packet.Send("net1", frames...) })
	require.NoError(w.t, err)
}

// follow sets the first field that the fix names.
func (w *watched) follow(fix string) {
	config := &w.row.Config
	switch field := regexp.MustCompile(`allow\w+|\w+\.\w+`).FindString(fix); field {
	case "allowSpoofing":
		config.Joined.AllowSpoofing = true
	case "allowInfrastructure":
		config.Joined.AllowInfrastructure = true
	case "interface.forwarding":
		config.Joined.Interface.Forwarding = new(true)
	case "bridgePort.trunk":
		config.BridgePort = &types.BridgePort{Trunk: []types.VLANRange{{First: 77, Last: 77}}}
	case "allowChosenMAC":
		testenv.IP(w.t, w.pod, "link set net1 address "+other.MAC.String())
		w.row.Attachment.MAC = other.MAC.String()
	default:
		w.t.Fatalf("the fix %q names the unknown field %q", fix, field)
	}
	w.apply(false)
}

// The tests of package firewall have the causes of policies.
func TestCatalogueOfDrops(t *testing.T) {
	_, forged := forge.Cases(own, other)
	roles := union(asInfrastructure(), advertisements(), forTheSwitch())
	const mac, v4, v6 = "02:00:00:00:00:05", "192.0.2.5", "2001:db8::5"
	var covered []traffic.Cause
	for n, c := range []struct {
		frame  forge.Frame
		cause  traffic.Cause
		source string
	}{
		{forged["mac4"], traffic.ForeignMAC, "02:00:00:00:00:06"},
		{forged["source4"], traffic.ForeignSource, "192.0.2.6"},
		{forged["source6"], traffic.ForeignSource, "2001:db8::6"},
		{forged["foreign-arp"], traffic.ForeignNeighbor, "192.0.2.6"},
		{forged["foreign-na"], traffic.ForeignNeighbor, v6},
		{forged["tag4"], traffic.VLANTag, mac},
		{roles["DHCP offer"], traffic.DHCPServer, v4},
		{roles["DHCPv6"], traffic.DHCPServer, v6},
		{roles["RA"], traffic.RouterRole, v6},
		{roles["IPv4 RA"], traffic.RouterRole, v4},
		{roles["VRRP"], traffic.RouterRole, v4},
		{roles["IGMP query"], traffic.MulticastQuery, v4},
		{roles["MLD query"], traffic.MulticastQuery, v6},
		{forged["redirect4"], traffic.Redirect, v4},
		{forged["redirect6"], traffic.Redirect, v6},
		{roles["LLDP"], traffic.SwitchProtocol, mac},
		{own.Ethernet(38, 0xaa, 0xaa, 3, 0, 0, 0, 8, 0), traffic.Uncheckable, mac},
		{own.UDP4().Tagged(unix.ETH_P_QINQ1, 77), traffic.Uncheckable, mac},
	} {
		covered = append(covered, c.cause)
		t.Run(fmt.Sprint(c.cause, "-", n), func(t *testing.T) {
			t.Parallel()
			w := watch(t, recording)
			frame := frames{"frame": c.frame}
			w.require(nil, frame)
			reason, message := w.scan()
			require.Equal(t, c.cause.String(), reason)
			cause, fix := problem.Split(message)
			require.Equal(t, "2 packets from "+c.source+" were dropped, because "+c.cause.Why(), cause)
			require.Equal(t, []string{"interface net1: " + message}, w.events)
			w.follow(fix)
			w.require(frame, nil)
		})
	}
	require.Equal(t, traffic.Causes()[:traffic.StrictSource-1], slices.Compact(covered))
}

func TestDropsSurviveAnUpdateAndEnd(t *testing.T) {
	w := watch(t, recording)
	forged := from("10.1.0.99").UDP4()
	w.send(own.UDP4())
	_, message := w.scan()
	require.Empty(t, message)
	w.send(slices.Repeat([]forge.Frame{forged}, 20)...)
	w.row.Config.Joined.Addresses = append(w.row.Config.Joined.Addresses, prefix("192.0.2.7/24"))
	w.apply(false)
	_, message = w.scan()
	require.Contains(t, message, "20 packets from 10.1.0.99 were dropped, because that is not this pod's address")
	require.EqualValues(t, 20, testutil.ToFloat64(w.monitor.Metric.WithLabelValues("ForeignSource")))
	for range 3 {
		_, message = w.scan()
	}
	require.Empty(t, message)
	require.Len(t, w.writes, 3, "the claim, the event, and the claim again")

	t.Log("After a restart, only drops that still have an example count as recent.")
	w.restart(recording)
	_, message = w.scan()
	require.Contains(t, message, "20 packets")
	require.Zero(t, testutil.ToFloat64(w.monitor.Metric.WithLabelValues("ForeignSource")), "the former agent has counted them")
	out, err := testenv.Command(t, w.pod, "nft", "list ruleset; flush set netdev cilium-sources-a examples").CombinedOutput()
	require.NoError(t, err, "%s", out)
	w.restart(recording)
	_, message = w.scan()
	require.Empty(t, message)

	t.Log("The example of another cause does not make them recent.")
	w.send(own.UDP4().Tagged(unix.ETH_P_8021Q, 77))
	w.restart(recording)
	reason, message := w.scan()
	require.Equal(t, "VLANTag", reason)
	require.NotContains(t, message, "20 packets")
	w.send(forged)
	w.scan()
	require.EqualValues(t, 1, testutil.ToFloat64(w.monitor.Metric.WithLabelValues("ForeignSource")))
}

func TestRestartKeepsTheReport(t *testing.T) {
	for name, kernel := range map[string]firewall.Kernel{"with examples": recording, "without": {}} {
		w := watch(t, kernel)
		w.send(from("10.1.0.99").UDP4())
		reason, message := w.scan()
		w.send(from("10.1.0.98").UDP4())

		w.row.FormerDrops = tables.FormerCondition{Reason: reason, Message: message}
		w.restart(kernel)
		w.now = time.Now()
		_, resumed := w.monitor.Describe(w.podInterface())
		require.Equal(t, message, resumed, name)

		w.monitor.Resume(w.podInterface())
		link := w.row.Attachment
		w.row.Attachment = nil
		w.monitor.Scan(w.now) // This scan comes before the executor has written the row.
		w.row.Attachment = link
		_, scanned := w.scan()
		require.Equal(t, message, scanned, name)
		require.Empty(t, w.written, name)
		require.Len(t, w.events, 1, name)
		require.Zero(t, testutil.ToFloat64(w.monitor.Metric.WithLabelValues("ForeignSource")), name)
	}
}

// A restored row knows neither its policy nor, without the API server, what its claim says.
func TestRestartFromTheJournalRepeatsNothing(t *testing.T) {
	w := watch(t, recording)
	w.send(from("10.1.0.99").UDP4())
	_, message := w.scan()

	w.row.FormerDrops.IsUnknown = true
	w.row.Spoofing.Exempt = true
	w.restart(recording)
	w.row.Policy.Reason = "Enforced"
	_, scanned := w.scan()
	require.Equal(t, message, scanned)
	require.Len(t, w.events, 1)
	require.Zero(t, testutil.ToFloat64(w.monitor.Metric.WithLabelValues("ForeignSource")))
}

func TestPodThatEndsBetweenScansReportsItsDrops(t *testing.T) {
	for _, wasScanned := range []bool{false, true} {
		w := watch(t, recording)
		w.send(from("10.1.0.99").UDP4())
		if wasScanned {
			w.scan()
		}
		w.send(from("10.1.0.99").UDP4())
		w.monitor.End(w.podInterface())
		w.monitor.Rows = func() []*tables.DRAAllocation { return nil }
		w.scan()
		w.scan()
		require.EqualValues(t, 2, testutil.ToFloat64(w.monitor.Metric.WithLabelValues("ForeignSource")))
		require.Len(t, w.events, 1)
		require.Contains(t, w.events[0], "from 10.1.0.99")
	}
}

func TestClaimsOfAPodShareItsWrites(t *testing.T) {
	w := watch(t, recording)
	for n := range 7 { // These claims have the same rules, so each has the drop.
		w.siblings = append(w.siblings, w.row.With(func(r *tables.DRAAllocation) {
			link := *r.Attachment
			link.SandboxID = fmt.Sprint(n)
			r.ClaimName = fmt.Sprint("claim", n)
			r.Attachment = &link
		}))
	}
	w.send(from("10.1.0.99").UDP4())
	for range 20 {
		w.scan()
	}
	require.Len(t, w.events, 1)
	require.Len(t, w.written, 8)
	for _, writes := range w.written {
		require.Equal(t, 2, writes, "the report and its end")
	}
	for n, at := range w.writes[2:] {
		require.Greater(t, at.Sub(w.writes[n]), time.Minute)
	}
}

func TestHugeSetOfExamplesIsRefused(t *testing.T) {
	w := watch(t, firewall.Kernel{})
	var elements []string
	for n := range 10_000 {
		elements = append(elements, fmt.Sprint(n))
	}
	script := "add set netdev cilium-sources-a examples { type mark; elements = { " + strings.Join(elements, ",") + " }; }\n"
	nft := testenv.Command(t, w.pod, "nft", "-f", "-")
	nft.Stdin = strings.NewReader(script)
	out, err := nft.CombinedOutput()
	require.NoError(t, err, "%s", out)
	_, err = recording.Examples(w.pod, drops.TablesOf(w.podInterface()))
	require.ErrorContains(t, err, "larger than the driver makes it")
}

func TestKernelWithoutExamplesCounts(t *testing.T) {
	w := watch(t, firewall.Kernel{})
	w.require(nil, frames{"forged": from("10.1.0.99").UDP4()})
	_, message := w.scan()
	require.Contains(t, message, "2 packets from another address were dropped")
}

func TestFloodIsBounded(t *testing.T) {
	w := watch(t, recording)
	_, forged := forge.Cases(own, other)
	for addr := netip.MustParseAddr("10.1.0.0"); addr.As4()[2] < 4; addr = addr.Next() {
		forged[addr.String()] = from(addr.String()).UDP4()
	}
	w.require(nil, forged)
	examples, err := recording.Examples(w.pod, drops.TablesOf(w.podInterface()))
	require.NoError(t, err)
	require.Len(t, examples, firewall.MaxExamples)
	_, message := w.scan()
	require.Contains(t, message, "packets, for example from 10.1.")
	require.Less(t, len(message), 1024)

	t.Log("The pod changes its causes and pauses, to cause as many writes as it can.")
	for n := range 200 {
		if n%11 < 7 {
			w.send(forged[[]string{"mac4", "tag4", "ra", "redirect4", "source4"}[n%5]])
		}
		w.scan()
	}
	require.Greater(t, len(w.writes), 100)
	for n, at := range w.writes[2:] {
		require.Greater(t, at.Sub(w.writes[n]), time.Minute)
	}
}
