// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	resourceapi "k8s.io/api/resource/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/k8s/claims/devicefit"
	"github.com/cilium/networkdriver/pkg/kernel/rtlink"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/drift"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/links"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/nic"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// newNodeNIC returns a host whose only NIC is nic0. Most of its tests need no ipvlan in the kernel.
func newNodeNIC(t *testing.T, pool poolConfig) *host {
	h := newHost(t, ipvlan)
	testenv.IP(t, h.k.netns, "address add 192.0.2.11/24 dev nic0", "route add default via 192.0.2.1")
	pool.Filter = &v2alpha1.CiliumNetworkDriverDeviceFilter{}
	h.k.node = &types.Node{Pools: func() []poolConfig { return []poolConfig{pool} }}
	return h
}

func restrictedPool() poolConfig {
	return poolConfig{PoolName: "p", Claims: v2alpha1.ClaimsNetworkOnly}
}

func withAddress(address string) types.DeviceConfig {
	cfg := network(0, 0)
	cfg.Joined.Addresses = []netip.Prefix{netip.MustParsePrefix(address + "/24")}
	return cfg
}

func TestPoolsOnNodeNIC(t *testing.T) {
	for _, c := range []struct{ mode, claims, capabilities, refusal string }{
		{"L2", "NetworkOnly", "", ""},
		{"L2", "NetworkOnly", "NetRaw", ""},
		{"L2", "None", "None", ""},
		{"L2", "Any", "None", "its claims may choose any address; to fix it: set claims: NetworkOnly"},
		{"L2", "", "", "its claims may choose any address"},
		{"L2", "NetworkOnly", "NetAdmin", "its pods may have NET_ADMIN"},
		{"L3", "NetworkOnly", "None", "needs the mode L2"},
	} {
		t.Run(c.mode+" "+c.claims+" "+c.capabilities, func(t *testing.T) {
			pool := poolConfig{PoolName: "p", Claims: c.claims, PodCapabilities: c.capabilities}
			h := newNodeNIC(t, pool)
			m := h.manager(Parent{IfName: "nic0", Mode: c.mode, Links: 2})
			share := h.share(c.mode, "one", "1")
			s, err := m.scan()
			require.NoError(t, err)
			err = Permit(share, network(0, 0), pool)
			if c.refusal == "" {
				require.NoError(t, err)
				require.Empty(t, s.Problems)
				require.Contains(t, s.Devices[0].Attrs(), resourceapi.QualifiedName("nodeNIC"))
				return
			}
			require.ErrorContains(t, err, c.refusal)
			require.True(t, devicefit.IsMisconfiguration(err))
			require.Empty(t, s.Devices)
			require.Regexp(t, "^nic0 carries a default route of the node.*"+c.refusal, s.Problems[0].Message)

			testenv.IP(t, h.k.netns, "route del default")
			require.NoError(t, Permit(share, network(0, 0), pool), "another parent serves any pool")
			s, err = m.scan()
			require.NoError(t, err)
			require.NotContains(t, s.Devices[0].Attrs(), resourceapi.QualifiedName("nodeNIC"))

			h.k.node.Addresses = func() ([]netip.Addr, <-chan struct{}) {
				return []netip.Addr{netip.MustParseAddr("192.0.2.11")}, nil
			}
			require.ErrorContains(t, Permit(share, network(0, 0), pool), "nic0 has the address of the node")
		})
	}
}

func TestIPvlanFollowsDefaultRouteToWiFi(t *testing.T) {
	h := newNodeNIC(t, restrictedPool())
	require.NoError(t, os.MkdirAll(filepath.Join(h.k.sysfs, "class/net/nic0/phy80211"), 0o700))
	m := h.manager(Parent{IfName: v2alpha1.DefaultParent, Mode: "L2", Links: 2})
	s, err := m.scan()
	require.NoError(t, err)
	require.Empty(t, s.Problems)
	share := device.InfoOf(s.Devices[0]).NewShare("ipvlan-default-0", "a")
	stored, err := share.Encode(device.Journal)
	require.NoError(t, err)
	share, err = devicetest.From(m.Decode(stored, device.UncommittedJournal))
	require.NoError(t, err)
	require.True(t, IsOn(share, "ipvlan-nic0"))
}

func TestPrepareRefusesNeededAddresses(t *testing.T) {
	h := newNodeNIC(t, restrictedPool())
	testenv.IP(t, h.k.netns, "route add 192.0.2.64/28 dev switch")
	before := h.names()
	share := h.share("L2", "one", "1")
	for address, want := range map[string]string{
		"192.0.2.11": "is the node's own", "192.0.2.1": "is a gateway", "192.0.2.65": "is in 192.0.2.64/28",
	} {
		inline, err := types.ParseDeviceConfig([]byte(`{"addresses": ["` + address + `/24"]}`))
		require.NoError(t, err)
		for _, cfg := range []types.DeviceConfig{inline, withAddress(address)} {
			_, err = share.Setup(t.Context(), cfg)
			require.ErrorContains(t, err, "address "+address+" "+want)
		}
	}
	require.Equal(t, before, h.names())
	require.NoError(t, h.k.checkNode(h.conn(), h.link("nic0"), withAddress("192.0.2.50")))

	testenv.IP(t, h.k.netns, "route del default")
	require.NoError(t, h.k.checkNode(h.conn(), h.link("nic0"), withAddress("192.0.2.65")),
		"another parent stays as it is")
}

func (h *host) conn() *rtlink.Conn {
	conn, err := h.k.open()
	require.NoError(h.t, err)
	h.t.Cleanup(conn.Close)
	return conn
}

// vethDevice is the veth with the alias "share".
type vethDevice struct{ types.Device }

func (vethDevice) Link() nic.Identity { return nic.Identity{Kind: "veth", Alias: "share"} }

// A veth stands for the subinterface in the pod.
func TestNodeGetsAddressOfPod(t *testing.T) {
	h := newNodeNIC(t, restrictedPool())
	require.Empty(t, h.problems(Parent{IfName: "nic0", Mode: "L2"}))
	p := &pod{types.Prepared{Attachment: &types.Attachment{NetNS: h.newNamespace()}}, h}
	testenv.IP(t, p.Attachment.NetNS, "link add net1 type veth", "link set net1 alias share")
	running := &observed{
		share{h.share("L2", "one", "1").(*link), withAddress("192.0.2.50"), p.Attachment}, path{parent: h.link("nic0")},
		p.link(),
	}
	waiting := *running
	waiting.attachment = nil
	check := (*observed).checkInterception
	defer h.k.state.guard.forget(running.name)
	survey := &drift.Survey{}
	mover := links.New(h.k.log, links.Config{HostNetNS: h.k.netns})
	defer survey.FollowPods(mover)()
	running.kernel.node = &types.Node{LastChange: survey.LastChange}
	p.Attachment.IfIndex = running.own.Attrs().Index
	subject := drift.Subject{Prepared: types.Prepared{Device: vethDevice{}, Attachment: p.Attachment}}
	require.True(t, survey.Examine(mover, []drift.Subject{subject})[0].InPod) // The pod now sends its events.
	require.False(t, running.IsOnNodeNIC())
	for change, want := range map[string]string{
		"address %s 192.0.2.50/32 dev switch": "is the node's own",
		"route %s 10.9.0.0/16 via 192.0.2.50": "is a gateway",
		"route %s 192.0.2.48/28 dev switch":   "through another interface",
	} {
		require.NoError(t, check(running))
		testenv.IP(t, h.k.netns, fmt.Sprintf(change, "add"))
		require.ErrorAs(t, check(running), new(device.InterceptError))
		require.ErrorContains(t, check(&waiting), want)
		testenv.IP(t, h.k.netns, fmt.Sprintf(change, "del"))
		require.NoError(t, check(&waiting))
	}

	require.True(t, running.IsOnNodeNIC())

	testenv.IP(t, h.k.netns, "address add 2001:db8::11/64 dev nic0 nodad", "route add 2001:db8:1::/64 dev switch")
	const lifetime = " valid_lft 100 preferred_lft 100"
	testenv.IP(t, p.Attachment.NetNS, "address add 192.0.2.51/24 dev net1", "address add 2001:db8:1::5/64 dev net1"+lifetime)
	for _, address := range []string{"192.0.2.11/24", "192.0.2.1/24" + lifetime, "2001:db8::11/64" + lifetime} {
		require.NoError(t, check(running))
		testenv.IP(t, p.Attachment.NetNS, "address add dev net1 "+address)
		require.ErrorAs(t, check(running), new(device.InterceptError), address)
		testenv.IP(t, p.Attachment.NetNS, "address del dev net1 "+strings.Fields(address)[0])
	}

	// The kernel's own events, such as those of DAD, end after a moment.
	require.Eventually(t, func() bool {
		_ = check(running)
		h.k.state.guard.needed.Clear()
		err := check(running)
		_, isRead := h.k.state.guard.needed.Load("nic0")
		return err == nil && !isRead
	}, time.Minute, 10*time.Millisecond, "an idle node causes no read")

	// A change in the pod concerns only that pod.
	require.Eventually(t, func() bool {
		host, pod := survey.LastChange(""), survey.LastChange(p.Attachment.NetNS)
		testenv.IP(t, p.Attachment.NetNS, "address add 192.0.2.52/24 dev net1", "address del 192.0.2.52/24 dev net1")
		return survey.LastChange("") == host && survey.LastChange(p.Attachment.NetNS) > pod
	}, time.Minute, 10*time.Millisecond)
}

// A macvlan interface stands for the node's VLAN interface.
func TestParentBelowNodeNIC(t *testing.T) {
	h := newNodeNIC(t, poolConfig{PoolName: "open"})
	testenv.IP(t, h.k.netns, "link add nic0.100 link nic0 up type macvlan", "route replace default dev nic0.100")
	s, err := h.manager(Parent{IfName: "nic0", Mode: "L2", Links: 2}).scan()
	require.NoError(t, err)
	require.Contains(t, s.Devices[0].Attrs(), resourceapi.QualifiedName("nodeNIC"))
}
