// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package executor

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const firstMAC, secondMAC = "02:00:00:00:00:01", "02:00:00:00:00:02"

// runningPod is an executor on the real kernel with one pod, whose interface net1 has a router at its other end.
type runningPod struct {
	*fixture
	hostNetNS string
	sandbox   types.Sandbox
}

func newRunningPod(t *testing.T) *runningPod {
	p := &runningPod{fixture: newFixture(t), hostNetNS: testenv.NetNS(t), sandbox: newSandbox("pod", "one")}
	p.sandbox.NetNS = testenv.NetNS(t)
	p.sandbox.Populated = true
	testenv.IP(t, p.hostNetNS, "link add name sub address "+firstMAC+" type veth peer name router",
		"link set sub alias ours", "link set router up", "address add fe80::1/64 dev router nodad")
	p.startAgent()
	row, _ := p.newRow("pod", "sub", -1)
	row.PreparedDevice = fakeDevice{Name: "sub", ID: nic.Identity{Kind: "veth", Alias: "ours"}}
	row.Config = types.DeviceConfig{
		PodIfName: "net1", Network: "lan",
		InterfaceSysctlIPv6: map[string]string{"accept_dad": "0", "use_tempaddr": "2"},
		Joined: &types.Network{
			Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24")},
			Interface: types.InterfaceSettings{AcceptRA: new(1)},
		},
	}
	p.insert(row)
	require.NoError(t, p.AttachFor(t.Context(), p.sandbox, Caller{Exists: func() bool { return true }}))
	return p
}

// startAgent forgets what only a running agent knows.
func (p *runningPod) startAgent() {
	log := slog.New(slog.DiscardHandler)
	host := NewHost(HostParams{
		Mover:     links.New(log, links.Config{HostNetNS: p.hostNetNS, Sysfs: p.tb.TempDir()}),
		Announcer: links.NewAnnouncer(log),
	})
	p.deps.Links = host
	p.deps.Devices = host
	p.tb.Cleanup(p.Executor.FollowPods())
	for _, row := range p.rows() {
		p.insert(row.With(func(r *tables.DRAAllocation) {
			r.Attachment = nil
			r.Progress = tables.Progress{}
			r.FormerIPs = row.NetworkData().IPs
		}))
	}
	p.SynchronizeFor(p.tb.Context(), []types.Sandbox{p.sandbox}, func() {})
}

func (p *runningPod) ip(commands ...string) string {
	return testenv.IP(p.tb, p.sandbox.NetNS, commands...)
}

func (p *runningPod) scan() *types.Attachment {
	p.scanAndRepair(p.tb.Context(), func(kubetypes.UID) []types.Sandbox { return []types.Sandbox{p.sandbox} })
	require.Empty(p.tb, p.row("sub").Error)
	return p.row("sub").Attachment
}

// learn advertises a prefix until the pod has a stable and a temporary address in it.
func (p *runningPod) learn(prefix string) {
	require.Eventually(p.tb, func() bool {
		testenv.AdvertiseRouter(p.tb, p.hostNetNS, "router",
			netip.MustParseAddr("fe80::1"), netip.MustParsePrefix(prefix))
		shown := p.ip("address show to " + prefix)
		return strings.Count(shown, "inet6") == 2 && !strings.Contains(shown, "tentative")
	}, time.Minute, 10*time.Millisecond)
}

func TestRowFollowsTheInterface(t *testing.T) {
	p := newRunningPod(t)
	require.Equal(t, firstMAC, p.scan().MAC)
	p.learn("2001:db8:1::/64")
	learned := []string{"2001:db8:1::ff:fe00:1/64"}
	require.Equal(t, learned, p.scan().Learned)

	// The next change waits, even if the pod has the agent repair it for another reason.
	p.ip("link set net1 address "+secondMAC, "route delete 192.0.2.0/24")
	shown := p.scan()
	require.NotZero(t, shown.Loss)
	require.Equal(t, firstMAC, shown.MAC)
	require.Empty(t, p.ScanForDrift(t.Context()))
	p.node.now = p.node.now.Add(time.Minute)
	require.Equal(t, secondMAC, p.scan().MAC)

	p.node.now = p.node.now.Add(time.Minute)
	require.Empty(t, p.ScanForDrift(t.Context()), "nothing has changed")
	p.startAgent()
	require.Equal(t, learned, p.row("sub").Attachment.Learned)
	require.Equal(t, secondMAC, p.row("sub").NetworkData().HardwareAddress)
}

func TestOnlyGivenAddressesAreEndpoints(t *testing.T) {
	p := newRunningPod(t)
	given := []string{"192.0.2.10/24"}
	p.learn("2001:db8:1::/64")
	p.ip("address add 198.51.100.7/24 dev net1", "address add 2001:db8:2::7/64 dev net1",
		"address add 192.0.2.10/8 dev net1")
	p.startAgent()
	require.Equal(t, given, p.row("sub").NetworkData().IPs, "after a restart")
	p.ip("route delete 192.0.2.0/24")
	require.Equal(t, given, p.scan().IPs, "after a repair")

	// The addresses of an AllocateOnly device are its CNI plugin's.
	p.insert(p.row("sub").With(func(r *tables.DRAAllocation) {
		r.Config = types.DeviceConfig{AllocateOnly: true}
		r.Attachment = nil
	}))
	require.NoError(t, p.AttachFor(t.Context(), p.sandbox, Caller{Exists: func() bool { return true }}))
	given = append(given, "198.51.100.7/24", "192.0.2.10/8", "2001:db8:2::7/64")
	require.Equal(t, given, p.row("sub").NetworkData().IPs)
	p.ip("address add 203.0.113.7/24 dev net1", "link set net1 address "+secondMAC)
	require.Equal(t, secondMAC, p.scan().MAC)
	require.Equal(t, given, p.row("sub").NetworkData().IPs)
	p.startAgent()
	require.Equal(t, given, p.row("sub").NetworkData().IPs)
}

// nicWithAddress is the pod's device, which had an address on the host.
type nicWithAddress struct{ device.Extended }

func (n nicWithAddress) Info() device.Info {
	info := n.Extended.Info()
	info.Addressing.Addresses = []nic.Address{{Local: netip.MustParseAddr("198.51.100.7"), PrefixLen: 24}}
	return info
}

func TestKeptAndLeasedAddressesAreEndpoints(t *testing.T) {
	p := newRunningPod(t)
	p.ip("address add 198.51.100.7/24 dev net1", "address add 203.0.113.7/24 dev net1 valid_lft 600 preferred_lft 600")
	original := p.row("sub")
	for want, config := range map[string]types.DeviceConfig{
		"198.51.100.7/24": {PodIfName: "net1", KeepAddresses: true},
		"203.0.113.7/24": types.DeviceConfig{PodIfName: "net1", Network: "lan",
			Joined: &types.Network{DHCP: &v2alpha1.NetworkDHCP{}}}.
			WithLease(&types.Lease{Address: netip.MustParsePrefix("203.0.113.7/24")}),
	} {
		p.insert(original.With(func(r *tables.DRAAllocation) {
			r.Config = config
			r.PreparedDevice = nicWithAddress{device.From(r.PreparedDevice)}
		}))
		p.startAgent()
		require.Equal(t, []string{want}, p.row("sub").NetworkData().IPs)

		p.insert(p.row("sub").With(func(r *tables.DRAAllocation) {
			r.PreparedDevice = original.PreparedDevice
			if config.Lease() != nil {
				r.Config = config.WithLease(nil)
			}
		}))
		p.startAgent()
		require.Equal(t, []string{want}, p.row("sub").NetworkData().IPs, "after the loss of the journal")
	}
}

func TestAddressOfALostLeaseEnds(t *testing.T) {
	const former, next = "203.0.113.7/24", "203.0.113.8/24"
	p := newRunningPod(t)
	p.ip("address add " + former + " dev net1 valid_lft 600 preferred_lft 600")
	config := types.DeviceConfig{PodIfName: "net1", Network: "lan", Joined: &types.Network{DHCP: &v2alpha1.NetworkDHCP{}}}
	p.insert(p.row("sub").With(func(r *tables.DRAAllocation) {
		r.Config = config
		r.Attachment = new(*r.Attachment)
		r.Attachment.IPs = []string{former}
	}))
	p.startAgent()
	require.Equal(t, []string{former}, p.scan().IPs)

	leased := config.WithLease(&types.Lease{Address: netip.MustParsePrefix(next)})
	require.Equal(t, []string{next}, withLeasedAddress(p.row("sub").Attachment, nil, leased).IPs, "a server answers")
	p.ip("address delete " + former + " dev net1")
	require.Empty(t, p.scan().IPs, "no server answers")
}
