// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/gopacket/gopacket/pcapgo"
	"github.com/stretchr/testify/require"
	"go4.org/netipx"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/streaming/pkg/httpstream/wsstream"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/claimdevices/statustest"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/ndev"
	"github.com/cilium/networkdriver/pkg/ndev/agents"
	"github.com/cilium/networkdriver/pkg/ndev/observe"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/debug"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/firewall"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic/tap"
	"github.com/cilium/networkdriver/pkg/networkdriver/sriov"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/forge"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/pkg/traffic"
)

// tapped connects the real plugin, through an API server's exec, this program and the agent's socket, to the pod db.
// That pod has 10.1.0.5 and admits only port 5432. Its peer is the pod app.
type tapped struct {
	*testing.T
	api, socket, pod, peer string
	db                     *statedb.DB
	table                  statedb.RWTable[*tables.DRAAllocation]
	row                    *tables.DRAAllocation
	// insideCilium and mayExec describe the cluster.
	insideCilium, mayExec bool
	// limited is the counter of the pod's ingress limit, whose reading package bandwidth tests.
	limited atomic.Uint64
}

func (c *tapped) Drops(podinterface.Interface, firewall.Counts) (map[traffic.Cause]uint64, error) {
	return map[traffic.Cause]uint64{traffic.BandwidthIngress: c.limited.Load()}, nil
}

var dbMAC = net.HardwareAddr{2, 0, 0, 0, 0, 5}

func newTapped(t *testing.T) *tapped {
	testenv.Privileged(t)
	c := &tapped{T: t, db: statedb.New(), mayExec: true}
	rules := firewall.Kernel{KeepsExamples: true, Logs: true}
	c.pod, c.peer = testenv.Segment(t)
	testenv.IP(t, c.pod, "link set net1 down", "link set net1 addrgenmode none address "+dbMAC.String(), "address flush net1",
		"link set net1 up", "address add 10.1.0.5/24 dev net1")
	testenv.IP(t, c.peer, "link set lan down", "link set lan addrgenmode none", "link set lan up", "address add 10.1.0.6/24 dev lan")
	link, err := testenv.InNetNS(c.pod, func() (*net.Interface, error) { return net.InterfaceByName("net1") })
	require.NoError(t, err)
	own := []netip.Addr{netip.MustParseAddr("10.1.0.5")}
	_, err = rules.InstallSources(c.pod, "a", firewall.Sources{
		Links: []string{"net1"}, MACs: []net.HardwareAddr{dbMAC}, Addresses: own, IPv4: firewall.FamilyCheck{OnlyOwn: true},
	})
	require.NoError(t, err)
	_, err = rules.Install(c.pod, firewall.Table{Interface: "net1", Addresses: own, Rules: netpolicy.Rules{{
		Isolated: true, Spans: []netpolicy.Span{{IPRange: netipx.MustParseIPRange("10.1.0.6-10.1.0.6")}},
		Classes: [][]netpolicy.PortRange{{{Protocol: "TCP", First: 5432, Last: 5432}, {Protocol: "UDP", First: 5432, Last: 5432}}},
	}}})
	require.NoError(t, err)

	c.table, err = tables.NewAllocationTable(c.db)
	require.NoError(t, err)
	c.row = &tables.DRAAllocation{
		DeviceName: "a", PodUID: "db", PodName: "db", ClaimNamespace: "default",
		PreparedDevice: &sriov.VFDevice{KernelIfaceName: "v"},
		Config:         types.DeviceConfig{Network: "storage"}, Attachment: &types.Attachment{NetNS: c.pod, IfName: "net1", IfIndex: link.Index},
	}
	c.store(c.row)
	routes := debug.NewHandler(c.db, nil)
	socket := filepath.Join(t.TempDir(), "s")
	routes.ServeTaps(&tap.Taps{DB: c.db, Allocations: c.table, Limits: c,
		Rules: func() firewall.Kernel { return rules }})
	listener, err := net.Listen("unix", socket)
	require.NoError(t, err)
	agent := &httptest.Server{Listener: listener, Config: &http.Server{Handler: routes}}
	agent.Start()
	t.Cleanup(agent.Close)
	api := httptest.NewServer(c.apiServer(socket))
	t.Cleanup(api.Close)
	c.api = api.URL
	c.socket = socket
	return c
}

func (c *tapped) store(row *tables.DRAAllocation) {
	txn := c.db.WriteTxn(c.table)
	defer txn.Commit()
	_, _, err := c.table.Insert(txn, row)
	require.NoError(c, err)
}

func (c *tapped) apiServer(socket string) http.Handler {
	mux := http.NewServeMux()
	serve := func(path string, object func(*http.Request) any) {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(object(r))
		})
	}
	pod := func(name string) *corev1.Pod {
		return &corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, UID: kubetypes.UID(name)},
			Spec:       corev1.PodSpec{NodeName: "node1"}, Status: corev1.PodStatus{Phase: corev1.PodRunning},
		}
	}
	serve("/api/v1/namespaces/default/pods/{name}", func(r *http.Request) any { return pod(r.PathValue("name")) })
	serve("/api/v1/pods", func(r *http.Request) any {
		agent := pod("agent")
		agent.Spec.HostNetwork = true
		if c.insideCilium {
			agent.Annotations = map[string]string{agents.InsideAnnotation: "1"}
		} else if r.FormValue("labelSelector") == agents.CiliumSelector {
			agent.Name = "cilium"
		}
		if c.insideCilium && r.FormValue("labelSelector") == agents.Selector {
			return corev1.PodList{}
		}
		return corev1.PodList{Items: []corev1.Pod{*pod("impostor"), *agent}}
	})
	var claims resourceapi.ResourceClaimList
	for name, address := range map[string]string{"db": "10.1.0.5/24", "app": "10.1.0.6/24"} {
		claims.Items = append(claims.Items, resourceapi.ResourceClaim{ObjectMeta: pod(name).ObjectMeta,
			Status: statustest.Status(c.T, pod(name), statustest.Device{
				Request: "net", Network: "storage", Interface: "net1", Allocated: []string{address},
			})})
	}
	serve("/apis/resource.k8s.io/v1/resourceclaims", func(*http.Request) any { return claims })
	mux.HandleFunc("/api/v1/namespaces/default/pods/agent/exec", func(w http.ResponseWriter, r *http.Request) {
		args := r.URL.Query()["command"]
		if !c.mayExec || (args[0] == "networkdriver-dbg") != c.insideCilium {
			http.Error(w, "pods \"agent\" is forbidden", http.StatusForbidden)
			return
		}
		in := wsstream.ReadChannel
		out := wsstream.WriteChannel
		conn := wsstream.NewConn(map[string]wsstream.ChannelProtocolConfig{
			"v5.channel.k8s.io": {Binary: true, Channels: []wsstream.ChannelType{in, out, out, out}},
		})
		_, channels, err := conn.Open(w, r)
		if err != nil {
			return
		}
		defer conn.Close()
		cmd := command(args[0])
		status := metav1.Status{Status: metav1.StatusSuccess}
		cmd.SetArgs(append(args[1:], "--socket-path", socket))
		cmd.SetIn(channels[0])
		cmd.SetOut(channels[1])
		cmd.SetErr(channels[2])
		if cmd.Execute() != nil {
			status = metav1.Status{Status: metav1.StatusFailure, Message: "exit code 1"}
		}
		_ = json.NewEncoder(channels[3]).Encode(status)
	})
	return mux
}

// plugin is a running kubectl ndev.
type plugin struct {
	stdout, stderr testenv.LogBuffer
	cancel         func()
	done           chan error
}

// start returns when the plugin is listening or has ended.
func (c *tapped) start(args ...string) *plugin {
	ctx, cancel := context.WithTimeout(c.Context(), time.Minute)
	p := &plugin{cancel: cancel, done: make(chan error, 1)}
	cmd := ndev.Command(genericiooptions.IOStreams{Out: &p.stdout, ErrOut: &p.stderr})
	cmd.SetArgs(append(args, "--server", c.api, "--kubeconfig", os.DevNull))
	go func() { p.done <- cmd.ExecuteContext(ctx) }()
	c.await(func() bool { return len(p.done) > 0 || p.stderr.Count("Listening on net1 of default/db") > 0 })
	return p
}

func (c *tapped) await(condition func() bool) {
	c.Helper()
	require.Eventually(c, condition, 30*time.Second, 5*time.Millisecond)
}

func (c *tapped) sendUDP(port, count int, payload string) {
	conn, err := testenv.InNetNS(c.peer, func() (net.PacketConn, error) { return net.ListenPacket("udp4", ":4000") })
	require.NoError(c, err)
	defer conn.Close()
	for range count {
		_, err := conn.WriteTo([]byte(payload), &net.UDPAddr{IP: net.IPv4(10, 1, 0, 5), Port: port})
		require.NoError(c, err)
	}
}

func (c *tapped) forge() {
	frame := forge.Host{MAC: dbMAC, IPv4: netip.MustParseAddr("10.1.0.99")}.UDP4()
	_, err := testenv.InNetNS(c.pod, func() (any, error) { return nil, forge.Packet.Send("net1", frame) })
	require.NoError(c, err)
}

// leave takes the device out of the pod, which ends each stream after its last frames.
func (c *tapped) leave(plugins ...*plugin) {
	c.store(c.row.With(func(r *tables.DRAAllocation) { r.Attachment = nil }))
	for _, p := range plugins {
		require.NoError(c, <-p.done)
		require.Contains(c, p.stderr.String(), "because no pod has the devices any more")
	}
	c.store(c.row)
}

// sockets counts the packet sockets and the listeners of nfnetlink_log in the pod.
func (c *tapped) sockets() int {
	out, err := testenv.Command(c, c.pod, "cat", "/proc/net/packet", "/proc/net/netfilter/nfnetlink_log").Output()
	require.NoError(c, err)
	return bytes.Count(out, []byte("\n")) - 1
}

func TestCaptureAndObserve(t *testing.T) {
	c := newTapped(t)
	c.sendUDP(79, 1, "earlier")
	rules := func() string {
		out, err := testenv.Command(t, c.pod, "nft", "--stateless", "--terse", "list", "ruleset").Output()
		require.NoError(t, err)
		return string(out)
	}
	before := rules()
	capture, flows := c.start("capture", "db"), c.start("observe", "db")
	drops := c.start("observe", "--network", "storage", "--verdict", "dropped", "-o", "json")
	top := c.start("observe", "db", "--top", "-o", "json")
	require.ErrorContains(t, <-c.start("capture", "db").done, "already runs 4 captures")
	require.Equal(t, 5, c.sockets())
	require.Equal(t, before, rules())

	server, err := testenv.InNetNS(c.pod, func() (net.PacketConn, error) { return net.ListenPacket("udp4", ":5432") })
	require.NoError(t, err)
	defer server.Close()
	c.sendUDP(5432, 100, strings.Repeat("x", 958))
	c.sendUDP(80, 1, "secret")
	c.forge()
	c.await(func() bool { return drops.stdout.Count("verdict") == 3 })
	drops.cancel()
	require.NoError(t, <-drops.done)
	c.leave(capture, flows, top)
	c.await(func() bool { return c.sockets() == 0 })

	t.Log("\n" + flows.stdout.String())
	for _, line := range []string{
		"default/app -> default/db:79 DROPPED PolicyIngress (UDP, earlier)", "default/app:4000 -> default/db:5432 FORWARDED (UDP)",
		"default/db:80 ", "default/app:4000 -> default/db:80 DROPPED PolicyIngress (UDP)",
		"[default/db net1] 10.1.0.99:9 -> 255.255.255.255:9 DROPPED ForeignSource (UDP)",
	} {
		require.Equal(t, 1, flows.stdout.Count(line), line)
	}
	require.Equal(t, 3, drops.stdout.Count(`"verdict":"DROPPED"`, `"fix":`))
	var peer observe.Peer
	require.NoError(t, json.NewDecoder(strings.NewReader(top.stdout.String())).Decode(&peer))
	require.Equal(t, "default/app", peer.Peer.Pod)
	require.InEpsilon(t, 100_000, peer.ReceivedBytes, 0.01)

	require.Contains(t, capture.stderr.String(), "2 of them dropped by the driver's rules; 0 missed")
	reader, err := pcapgo.NewNgReader(strings.NewReader(capture.stdout.String()), pcapgo.DefaultNgReaderOptions)
	require.NoError(t, err)
	var comments []string
	for err == nil {
		var options pcapgo.NgPacketOptions
		_, _, options, err = reader.ReadPacketDataWithOptions()
		comments = append(comments, options.Comments...)
	}
	require.ErrorIs(t, err, io.EOF)
	require.Regexp(t, `^\[DROPPED PolicyIngress, .* DROPPED ForeignSource, because that is not this pod's address]$`, fmt.Sprint(comments))
	t.Run("tcpdump reads it", func(t *testing.T) {
		testenv.Program(t, "tcpdump")
		tcpdump := exec.CommandContext(t.Context(), "tcpdump", "-n", "-A", "-r", "-", "not port 5432")
		tcpdump.Stdin = strings.NewReader(capture.stdout.String())
		out, err := tcpdump.CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.Regexp(t, `(?s)10.1.0.6.4000 > 10.1.0.5.80: UDP.*secret.*10.1.0.99.9 > 255.255.255.255.9`, string(out))
	})
}

func TestCaptureEnds(t *testing.T) {
	c := newTapped(t)
	c.insideCilium = true
	file := filepath.Join(t.TempDir(), "pcapng")
	counted := c.start("capture", "db", "-i", "net1", "-c", "2", "--snap-length", "60", "-w", file)
	c.sendUDP(80, 5, strings.Repeat("x", 100)+"secret")
	require.NoError(t, <-counted.done)
	require.Contains(t, counted.stderr.String(), "2 frames captured")
	content, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NotContains(t, string(content), "secret")

	timed := c.start("observe", "db", "--top", "--duration", "10ms")
	require.NoError(t, <-timed.done)
	require.Contains(t, timed.stderr.String(), "the time is over")

	interrupted := c.start("capture", "db")
	require.NotZero(t, c.sockets())
	interrupted.cancel()
	require.NoError(t, <-interrupted.done)
	c.await(func() bool { return c.sockets() == 0 })
}

func TestLimitsDropsAreShown(t *testing.T) {
	c := newTapped(t)
	c.limited.Store(1000)
	c.row = c.row.With(func(r *tables.DRAAllocation) {
		r.Config.Joined = &types.Network{Bandwidth: types.Bandwidth{Ingress: 1}}
	})
	c.store(c.row)
	capture := c.start("capture", "db")
	top := c.start("observe", "db", "--top")
	flows := c.start("observe", "db")
	c.limited.Add(64)
	c.await(func() bool {
		return flows.stdout.Count("[default/db net1] 64 packets DROPPED BandwidthIngress, because") == 1
	})
	c.leave(capture, top, flows)
	require.Contains(t, capture.stderr.String(), "bandwidth limit has also dropped 64 packets")
	require.Regexp(t, `default/db +net1 +BandwidthIngress +- +0 B +0 B +64\n`, top.stdout.String())
}

func TestObserveNamesSilentNeighbors(t *testing.T) {
	c := newTapped(t)
	testenv.IP(t, c.pod, "address add 2001:db8::5/64 dev net1 nodad")
	testenv.IP(t, c.peer, "address add 2001:db8::6/64 dev lan nodad")
	flows := c.start("observe", "db", "--verdict", "unanswered")
	for _, to := range []string{"10.1.0.6", "2001:db8::6", "10.1.0.1", "2001:db8::1"} {
		for range 3 { // Those that answer are also asked three times.
			testenv.IP(t, c.pod, "neighbor flush to "+to+" nud reachable")
			conn, err := testenv.InNetNS(c.pod,
				func() (net.Conn, error) { return net.Dial("udp", net.JoinHostPort(to, "9")) })
			require.NoError(t, err)
			_, err = conn.Write([]byte("x"))
			require.NoError(t, errors.Join(err, conn.Close()))
		}
	}
	c.await(func() bool {
		return flows.stdout.Count("default/db -> 10.1.0.1 UNANSWERED (ARP request, 10.1.0.1 does not answer)") == 1 &&
			flows.stdout.Count("-> 2001:db8::1 UNANSWERED", "2001:db8::1 does not answer") == 1
	})
	c.leave(flows)
	require.Equal(t, 2, flows.stdout.Count("UNANSWERED"), flows.stdout.String())
}

func TestObserveFollowsNewPodsAndFilters(t *testing.T) {
	c := newTapped(t)
	flows := c.start("observe", "--network", "storage", "--address", "10.1.0.6", "--port", "81")
	other := c.start("observe", "--network", "storage", "--address", "10.2.0.0/16")
	c.store(c.row.With(func(r *tables.DRAAllocation) { r.Attachment = nil }))
	c.await(func() bool { return c.sockets() == 0 })
	c.store(c.row.With(func(r *tables.DRAAllocation) { r.PodName = "next" }))
	c.await(func() bool {
		const listening = "Listening on net1 of default/next"
		return flows.stderr.Count(listening) == 1 && other.stderr.Count(listening) == 1
	})
	c.sendUDP(80, 1, "x")
	c.sendUDP(81, 1, "x")
	c.await(func() bool { return flows.stdout.Count("[default/next net1]", ":81 ") > 0 })
	for _, p := range []*plugin{flows, other} {
		p.cancel()
		require.NoError(t, <-p.done)
	}
	require.NotContains(t, flows.stdout.String(), ":80 ")
	require.Empty(t, other.stdout.String())
}

func TestTapWaitsUntilItsClientHangsUp(t *testing.T) {
	c := newTapped(t)
	in, client := io.Pipe()
	stream, out := io.Pipe()
	cmd := command("cilium-dbg")
	done := make(chan error, 1)
	cmd.SetArgs([]string{"networkdriver", "tap", `{"pod": "db", "duration": 1}`, "--socket-path", c.socket})
	cmd.SetIn(in)
	cmd.SetOut(out)
	go func() { done <- cmd.Execute() }()
	require.NoError(t, traffic.Read(stream, func(traffic.Batch) error { return nil }))
	require.Never(t, func() bool { return len(done) > 0 }, 300*time.Millisecond, 10*time.Millisecond)
	require.NoError(t, client.Close())
	require.NoError(t, <-done)
}

func TestCaptureRefusals(t *testing.T) {
	c := newTapped(t)
	file := filepath.Join(t.TempDir(), "pcapng")
	refuses := func(want string, args ...string) {
		t.Helper()
		require.ErrorContains(t, <-c.start(args...).done, want)
	}
	refuses("choose one of net1", "capture", "db", "-i", "eth0", "-w", file)
	require.NoFileExists(t, file)
	refuses("has no device for that pod", "capture", "app")
	refuses("--snap-length", "capture", "db", "--snap-length", "0")
	refuses("--verdict", "observe", "db", "--verdict", "lost")
	refuses("is on network other", "observe", "--network", "other")
	c.store(c.row.With(func(r *tables.DRAAllocation) {
		r.Attachment = nil
		r.Config.Driver = v2alpha1.DriverVFIO
	}))
	refuses("with vfio-pci its frames never pass the node's kernel", "capture", "db")
	c.store(c.row.With(func(r *tables.DRAAllocation) {
		r.Attachment = nil
		r.Config.Joined = &types.Network{VLAN: 7, DHCP: &v2alpha1.NetworkDHCP{}}
	}))
	refuses("each attempt sends DHCP requests to UDP port 67 in VLAN 7", "capture", "db")
	refuses("--address", "observe", "db", "--address", "db")
	c.mayExec = false
	refuses("you need the right to exec into its pod", "capture", "db")
}

func TestSilentClientEndsTheTap(t *testing.T) {
	in, client := io.Pipe()
	defer client.Close()
	awaitSilence(in, time.Millisecond)
	awaitSilence(strings.NewReader("\n"), time.Hour)
}
