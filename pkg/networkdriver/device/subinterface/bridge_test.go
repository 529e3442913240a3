// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"github.com/cilium/networkdriver/pkg/kernel/bridgeport"
	"github.com/cilium/networkdriver/pkg/networkdriver/device"
	"github.com/cilium/networkdriver/pkg/networkdriver/device/devicetest"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// bridgeHost is a node whose configuration lists the bridge br0.
type bridgeHost struct {
	*host
	m bridgeManager
}

// newBridgeHost returns a node on which the driver creates br0, or, without a mode, one that has br0 with the uplink
// up0.
func newBridgeHost(t *testing.T, mode string) bridgeHost {
	node := newHost(t, types.DeviceManagerTypeBridge)
	h := bridgeHost{node, bridgeManager{&Manager{
		log: node.k.log, kernel: node.k, kind: types.DeviceManagerTypeBridge,
		parents: []Parent{{IfName: "br0", Mode: mode, Links: 9}},
	}}}
	if mode == "" {
		h.ip("link add br0 up type bridge",
			"link add name up0 up link nic0 address f8:00:00:00:00:01 master br0 type macvlan")
	}
	return h
}

func (h bridgeHost) ip(commands ...string) string { return testenv.IP(h.t, h.k.netns, commands...) }

func (h bridgeHost) scan() types.Snapshot {
	s, err := h.m.scan()
	require.NoError(h.t, err)
	return s
}

// claim returns the device and the configuration of pod n, whose address is 10.0.0.n.
func (h bridgeHost) claim(n int, parameters string) (device.Extended, types.DeviceConfig) {
	cfg, err := types.ParseDeviceConfig(
		fmt.Appendf(nil, `{%s "podIfName": "net1", "addresses": ["10.0.0.%d/24"]}`, parameters, n))
	require.NoError(h.t, err)
	name := fmt.Sprint("bridge-br0-", n)
	return device.InfoOf(h.scan().Devices[0]).NewShare(name, name), cfg
}

func (h bridgeHost) start(dev device.Extended, cfg types.DeviceConfig) *pod {
	h.t.Helper()
	dev, err := devicetest.From(dev.Setup(h.t.Context(), cfg))
	require.NoError(h.t, err)
	p := &pod{types.Prepared{Device: dev, Config: cfg}, h.host}
	require.NoError(h.t, h.drift(p))
	p.Attachment, err = h.mover().Attach(h.t.Context(), h.newNamespace(), p.Device, 0, cfg, nil)
	require.NoError(h.t, err)
	return p
}

func (h bridgeHost) drift(p *pod) error {
	return h.m.Check(h.t.Context(), []types.Prepared{p.Prepared})[0]
}

func (h bridgeHost) repair(p *pod) error {
	h.t.Helper()
	var drift device.RepairableDrift
	require.ErrorAs(h.t, h.drift(p), &drift)
	if err := drift.Repair(h.t.Context()); err != nil {
		return err
	}
	return h.drift(p)
}

func (h bridgeHost) health(p *pod) string {
	faults, errs := h.m.Examine(h.t.Context(), []types.Prepared{p.Prepared}, true)
	require.NoError(h.t, errs[0])
	return fmt.Sprint(faults[0])
}

func (h bridgeHost) port(name string) bridgeport.Port {
	conn, err := h.k.open()
	require.NoError(h.t, err)
	h.t.Cleanup(conn.Close)
	return bridgeport.Port{Conn: conn, Index: h.link(name).Attrs().Index}
}

func (h bridgeHost) needsVLANFiltering() {
	probe := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "probe"}, VlanFiltering: new(true)}
	if err := h.LinkAdd(probe); err != nil {
		h.t.Skipf("the kernel's bridges do not filter VLANs: %v", err)
	}
	h.ip("link del probe")
}

func (p *pod) portName() string { return port{link: p.Device.(*link)}.hostEndName() }

// resolves reports whether pod n answers an ARP request. A veth delivers both frames before the request returns.
func (p *pod) resolves(n int) bool {
	neighbor := fmt.Sprintf("10.0.0.%d dev net1", n)
	return testenv.IP(p.h.t, p.Attachment.NetNS, "neigh flush nud all", "neigh replace "+neighbor+" nud none use",
		"neigh show "+neighbor+" nud reachable") != ""
}

// mustReach waits, because the kernel enables a port some time after the port got its carrier.
func (p *pod) mustReach(n int) {
	p.h.t.Helper()
	require.Eventually(p.h.t, func() bool { return p.resolves(n) }, time.Minute, 20*time.Millisecond)
}

func TestBridgeIsCreatedAndRemoved(t *testing.T) {
	h := newBridgeHost(t, modeCreate)
	names := h.names()
	published := h.scan()
	one, two := h.start(h.claim(1, `"mtu": 1300,`)), h.start(h.claim(2, `"mtu": 9000,`))
	one.mustReach(2)
	require.Equal(t, 9000, two.link().Attrs().MTU)
	require.Equal(t, "[]", h.health(two))
	require.Equal(t, published, h.scan())

	for _, change := range []string{"del br0", "set br0 down"} {
		h.ip("link " + change)
		require.NoError(t, h.repair(one), change)
	}
	require.NoError(t, h.repair(two))
	one.mustReach(2)

	one.stop()
	require.Contains(t, h.names(), "br0")
	require.NoError(t, two.Device.Free(t.Context(), two.Config), "the pod still has its end")
	require.Equal(t, names, h.names())
}

func TestBridgeOfTheNodeStaysUnchanged(t *testing.T) {
	h := newBridgeHost(t, "")
	state := func() string {
		attrs := h.link("br0").Attrs()
		return fmt.Sprint(attrs.MTU, attrs.HardwareAddr, attrs.Alias, attrs.Promisc)
	}
	names := h.names()
	before := state()
	p := h.start(h.claim(1, `"mtu": 1300, "mac": "02:00:00:00:00:01",`))
	require.Equal(t, before, state())
	p.stop()

	h.ip("address add 10.0.0.9/24 dev br0")
	for n, c := range map[int]struct{ parameters, message string }{
		2: {`"vlan": 5,`, "ip link set br0 type bridge vlan_filtering 1"},
		3: {`"bridgePort": {"trunk": [5]},`, "does not separate VLANs"},
		4: {`"mtu": 9000,`, "more than the MTU"},
		5: {`"mac": "f8:00:00:00:00:01",`, "the address of br0 itself"},
		6: {`"vlan": 5, "bridgePort": {"trunk": [6], "taggedOnly": true},`, "would drop the untagged frames"},
		9: {``, "is the node's own"},
	} {
		dev, cfg := h.claim(n, c.parameters)
		_, err := dev.Setup(t.Context(), cfg)
		require.ErrorContains(t, err, c.message)
	}
	require.Equal(t, names, h.names())
	require.Equal(t, before, state())
}

func TestBridgeHealth(t *testing.T) {
	h := newBridgeHost(t, "")
	p := h.start(h.claim(1, `"mtu": 1500,`))
	h.ip("link set up0 down mtu 1400")
	require.Regexp(t, "PFDown .*uplink up0 is down.*MTUTooSmall", h.health(p))
	require.Equal(t, types.CausePFDown, h.scan().Skipped[0].Cause)
	h.ip("link del br0")
	require.ErrorContains(t, h.repair(p), "the node has no Linux bridge br0")
	h.ip("link add br0 up type bridge")
	require.Len(t, h.scan().Devices, 1, "a bridge without ports is usable")
	require.NoError(t, h.repair(p))
	require.Contains(t, h.health(p), "has lost its last uplink", "the new bridge lacks it")
	h.ip("link set up0 up mtu 1500 master br0")
	require.Eventually(t, func() bool { return h.health(p) == "[]" }, time.Minute, 20*time.Millisecond)
	h.m.parents[0].IfName = "nic0"
	require.Contains(t, h.scan().Problems[0].Message, "is not a Linux bridge")
}

func TestBridgePortIsolation(t *testing.T) {
	h := newBridgeHost(t, modeCreate)
	const isolated = `"bridgePort": {"isolated": true, "hairpin": true},`
	one, two := h.start(h.claim(1, isolated)), h.start(h.claim(2, isolated))
	h.start(h.claim(3, ""))
	one.mustReach(3)
	two.mustReach(3)
	require.False(t, one.resolves(2))

	h.ip("link set " + one.portName() + " type bridge_slave isolated off")
	one.mustReach(2)
	require.NoError(t, h.repair(one))
	require.False(t, one.resolves(2))
}

func TestBridgeSpoofCheck(t *testing.T) {
	h := newBridgeHost(t, modeCreate)
	const check = `"bridgePort": {"spoofCheck": true},`
	h.start(h.claim(1, check))
	p := h.start(h.claim(2, check+`"mac": "02:00:00:00:00:02",`))
	p.mustReach(1)
	for _, forged := range []string{"02:00:00:00:00:03", "06:00:00:00:00:02"} {
		testenv.IP(t, p.Attachment.NetNS, "link set net1 address "+forged)
		require.False(t, p.resolves(1), forged)
	}
	require.NoError(t, h.QdiscDel(&netlink.Clsact{QdiscAttrs: netlink.QdiscAttrs{
		LinkIndex: h.link(p.portName()).Attrs().Index, Parent: netlink.HANDLE_CLSACT,
	}}))
	p.mustReach(1)
	require.NoError(t, h.repair(p))
	require.False(t, p.resolves(1))

	reused := net.HardwareAddr{2, 0, 0, 0, 0, 4}
	dev, cfg := h.claim(4, check)
	dev, err := devicetest.From(dev.Remember(t.Context(), types.DeviceConfig{MAC: reused.String(), MACIsDerived: true}))
	require.NoError(t, err)
	p = h.start(dev, cfg)
	require.Equal(t, reused, p.link().Attrs().HardwareAddr)
	p.mustReach(1)
}

func TestBridgeAfterCrash(t *testing.T) {
	h := newBridgeHost(t, modeCreate)
	names := h.names()
	dev, cfg := h.claim(1, "")
	const entry = `{"name":"bridge-br0-1","of":"bridge-br0","owner":"0123456789ab","ifIndex":0,"mtu":65535,` +
		`"mac":"02:00:00:00:00:01","on":{"parent":"br0","mode":"create"}}`
	restored, err := devicetest.From(h.m.Decode([]byte(entry), device.UncommittedJournal))
	require.NoError(t, err)
	steps := []string{
		fmt.Sprintf("link add br0 group %d type bridge", unfinishedGroup),
		fmt.Sprintf("link add %s group %d type veth peer name %s",
			port{link: dev.(*link)}.hostEndName(), unfinishedGroup, dev.Info().KernelIfName),
	}
	for i := range steps {
		h.ip(steps[:i+1]...)
		require.NoError(t, restored.Free(t.Context(), cfg))
		require.Equal(t, names, h.names())

		h.ip(steps[:i+1]...)
		prepared, err := devicetest.From(dev.Setup(t.Context(), cfg))
		require.NoError(t, err)
		again, err := devicetest.From(prepared.Setup(t.Context(), cfg))
		require.NoError(t, err)
		require.Equal(t, prepared, again)
		data, err := prepared.Encode(device.ClaimStatus)
		require.NoError(t, err)
		fromStatus, err := devicetest.From(h.m.Decode(data, device.ClaimStatus))
		require.NoError(t, err)
		require.NoError(t, fromStatus.Free(t.Context(), cfg))
		require.Equal(t, names, h.names())
	}
}

func TestBridgeVLANs(t *testing.T) {
	h := newBridgeHost(t, modeCreate)
	h.needsVLANFiltering()
	plain := h.start(h.claim(1, ""))
	blue := h.start(h.claim(2, `"vlan": 10,`))
	red := h.start(h.claim(3, `"vlan": 20,`))
	trunk := h.start(h.claim(4, `"vlan": 10, "bridgePort": {"trunk": [5, "15-4094"]},`))
	blue.mustReach(4)
	testenv.IP(t, trunk.Attachment.NetNS, "link add red up link net1 type vlan id 20", "address flush dev net1",
		"address add 10.0.0.4/24 dev red")
	red.mustReach(4)
	require.False(t, blue.resolves(3))
	require.False(t, plain.resolves(2))
	require.NoError(t, h.drift(plain))

	tagged := h.start(h.claim(5, `"bridgePort": {"trunk": ["7-8"], "taggedOnly": true},`))
	vlans, err := h.port(tagged.portName()).VLANs()
	require.NoError(t, err)
	require.True(t, bridgeport.VLANs{7: bridgeport.Tagged, 8: bridgeport.Tagged} == *vlans)

	require.NoError(t, h.BridgeVlanAdd(h.link(blue.portName()), 20, true, true, false, true))
	blue.mustReach(3)
	require.ErrorAs(t, h.drift(blue), &types.WrongVLANError{})
	require.NoError(t, h.repair(blue))
	require.False(t, blue.resolves(3))
}

func TestBridgeUplinkVLANs(t *testing.T) {
	h := newBridgeHost(t, "")
	h.needsVLANFiltering()
	h.ip("link set br0 type bridge vlan_filtering 1")
	p := h.start(h.claim(1, `"vlan": 10,`))
	require.Contains(t, h.health(p), "bridge vlan add dev up0 vid 10")
	require.NoError(t, h.BridgeVlanAdd(h.link("up0"), 10, false, false, false, true))
	require.Equal(t, "[]", h.health(p))

	h.ip("link set br0 type bridge vlan_filtering 0")
	require.ErrorAs(t, h.drift(p), &types.WrongVLANError{})
	require.ErrorContains(t, h.repair(p), "does not separate VLANs")
}

// A pod whose gateway is the bridge keeps the bridge's MAC address in its ARP cache.
func TestBridgeWithoutUplinkKeepsItsAddress(t *testing.T) {
	for first := range 3 {
		h := newBridgeHost(t, "")
		h.ip("link del up0", "address add 10.0.0.9/24 dev br0")
		pods := []*pod{h.start(h.claim(1, ""))}
		before := h.bridgeState()
		pods = append(pods, h.start(h.claim(2, `"mtu": 1300,`)), h.start(h.claim(3, "")))
		require.Equal(t, before, h.bridgeState())
		pods[first].stop()
		require.Equal(t, before, h.bridgeState())
		pods[(first+1)%3].stop()
		require.Equal(t, before, h.bridgeState())
		pods[(first+2)%3].mustReach(9)
	}
}

func (h bridgeHost) bridgeState() string {
	attrs := h.link("br0").Attrs()
	return fmt.Sprint(attrs.HardwareAddr, " MTU ", attrs.MTU)
}

func TestBridgeKeepsItsMTU(t *testing.T) {
	t.Run("created by the driver", func(t *testing.T) {
		h := newBridgeHost(t, modeCreate)
		h.start(h.claim(1, `"mtu": 9000,`))
		before := h.bridgeState()
		h.start(h.claim(2, `"mtu": 1300,`))
		require.Equal(t, before, h.bridgeState())
	})
	t.Run("recreated under a pod", func(t *testing.T) {
		h := newBridgeHost(t, "")
		p := h.start(h.claim(1, ""))
		h.setMTU("nic0", 9000)
		h.ip("link del br0", "link add br0 up type bridge", "link set up0 mtu 9000 master br0")
		before := h.bridgeState()
		require.NoError(t, h.repair(p))
		require.Equal(t, before, h.bridgeState())
	})
	t.Run("uplink raised under a pod", func(t *testing.T) {
		h := newBridgeHost(t, "")
		p := h.start(h.claim(1, ""))
		h.setMTU("nic0", 9000)
		h.setMTU("up0", 9000)
		require.NoError(t, h.repair(p))
		require.Equal(t, 9000, h.link("br0").Attrs().MTU)
		require.Equal(t, 1500, p.link().Attrs().MTU)
	})
}

func TestBridgeForwardDelayIsHealthy(t *testing.T) {
	h := newBridgeHost(t, "")
	h.ip("link set br0 type bridge stp_state 1")
	p := h.start(h.claim(1, ""))
	awaitState := func(name, state string) {
		require.Eventually(t, func() bool {
			out, _ := testenv.Command(t, h.k.netns, "ip", "-details", "link", "show", "dev", name).Output()
			return strings.Contains(string(out), "bridge_slave state "+state)
		}, time.Minute, 20*time.Millisecond)
	}
	awaitState(p.portName(), "listening")
	require.Equal(t, "[]", h.health(p))

	// The pod joins two ports, so the bridge blocks one of them.
	h.ip("link add name loop up master br0 type veth peer name net2 netns "+p.Attachment.NetNS,
		"link set loop type bridge_slave priority 0")
	testenv.IP(t, p.Attachment.NetNS, "link add name inner up type bridge", "link set net1 master inner",
		"link set net2 up master inner")
	awaitState(p.portName(), "blocking")
	require.Contains(t, h.health(p), "the spanning tree of br0 blocks its port")
}
