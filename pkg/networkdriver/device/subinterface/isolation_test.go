// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package subinterface

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/device/netmanager"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

func (h *host) writeSysctl(name, value string) (path string) {
	path = filepath.Join(h.k.sysctls, name)
	require.NoError(h.t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(h.t, os.WriteFile(path, []byte(value), 0o600))
	return path
}

func TestHostStaysOffTheDriversLinks(t *testing.T) {
	h := newBridgeHost(t, modeCreate)
	run := t.TempDir()
	h.hasNodeAndPods("192.0.2.1")
	h.m.kernel = h.k
	h.k.state.managers = netmanager.New(run)
	p := h.start(h.claim(1, ""))
	check := func() (problems, disableIPv6 string, exempt bool) {
		sysctl := h.writeSysctl("ipv6/conf/br0/disable_ipv6", "0")
		require.NoError(t, h.k.checkIsolation(nil))
		found, _ := h.k.state.managers.Problems()
		value, _ := os.ReadFile(sysctl)
		rules, _ := os.ReadFile(filepath.Join(run, "udev/rules.d/99-cilium-network-driver-links.rules"))
		return fmt.Sprint(found), string(value), strings.Contains(string(rules), fmt.Sprintf(`!="%d"`, h.link("br0").Attrs().Index))
	}
	h.ip("address add 10.0.0.9/24 dev br0")
	require.Equal(t, "[] 0 true\n", fmt.Sprintln(check()), "a static address is the administrator's")
	h.ip("address change 10.0.0.9/24 dev br0 valid_lft 600 preferred_lft 600")
	require.Regexp(t, "configures br0.* 1 false", fmt.Sprintln(check()))
	state := filepath.Join(run, "systemd/netif/links", fmt.Sprint(h.link("br0").Attrs().Index))
	require.NoError(t, os.MkdirAll(filepath.Dir(state), 0o700))
	require.NoError(t, os.WriteFile(state, []byte("ADMIN_STATE=configured"), 0o600))
	require.Regexp(t, "created br0, delete all pods that use it; otherwise, .*networkctl reload", fmt.Sprintln(check()))
	h.ip("route add default dev br0 proto dhcp")
	require.Equal(t, "[] 0 true\n", fmt.Sprintln(check()), "the node has no other default route")
	h.ip("route add default dev nic0 metric 5")
	p.stop()
	require.NotContains(t, h.names(), "br0", "a lease keeps no link")
}

func TestNodeAddressBreaksATie(t *testing.T) {
	h := newHost(t, macvlan)
	h.hasNodeAndPods("192.0.2.1")
	testenv.IP(t, h.k.netns, "address add 192.0.2.1/24 dev switch", "route add default dev nic0",
		"route append default dev switch")
	require.Equal(t, "switch", h.scanDefault().KernelIfName)
}

// runFix runs the command with which a pod's only health condition ends.
func (h bridgeHost) runFix(p *pod) {
	_, command, found := strings.Cut(strings.TrimSuffix(h.health(p), "}]"), "on the node, run: ")
	require.True(h.t, found, h.health(p))
	h.shell(command)
	require.Equal(h.t, "[]", h.health(p))
}

func (h bridgeHost) shell(script string) {
	out, err := testenv.Command(h.t, h.k.netns, "sh", "-ec", script).CombinedOutput()
	require.NoError(h.t, err, "%s", out)
}

func TestUplinkCutsPortOff(t *testing.T) {
	h := newBridgeHost(t, "")
	p := h.start(h.claim(1, `"mtu": 1400, "bridgePort": {"isolated": true},`))
	for _, script := range []string{
		"bridge link set dev up0 isolated on", "bridge link set dev up0 bcast_flood off",
		"ip link set br0 mtu 1450; ip link set up0 mtu 1300",
	} {
		h.shell(script)
		h.runFix(p)
	}
	h.shell("bridge link set dev up0 state disabled")
	require.Contains(t, h.health(p), "disabled its uplink up0")
}

// The kernel decides each case, and the claim's health must agree.
func TestFirewallCutsPortOff(t *testing.T) {
	h := newBridgeHost(t, modeCreate)
	if _, err := os.Stat("/proc/sys/net/bridge"); err != nil {
		t.Skip("the module br_netfilter is not loaded")
	}
	one, two := h.start(h.claim(1, "")), h.start(h.claim(2, ""))
	one.mustReach(2)
	server, err := testenv.InNetNS(two.Attachment.NetNS, func() (net.Listener, error) { return net.Listen("tcp4", ":80") })
	require.NoError(t, err)
	defer server.Close()
	connects := func(timeout time.Duration) bool {
		conn, err := testenv.InNetNS(one.Attachment.NetNS,
			func() (net.Conn, error) { return net.DialTimeout("tcp4", "10.0.0.2:80", timeout) })
		return err == nil && conn.Close() == nil
	}
	load := func(family, rules string) {
		h.shell(fmt.Sprintf(`nft flush ruleset; nft 'table %s t { chain empty { counter; }; chain zone { udp dport 53 accept; drop; };`+
			`chain c { type filter hook forward priority 0; %s; }; }'`, family, rules))
	}
	load("ip", "drop")
	require.Equal(t, "[]", h.health(one), "without br_netfilter")
	h.writeSysctl("bridge/bridge-nf-call-iptables", "1")
	for _, tc := range []struct {
		family, rules string
		drops         bool
	}{
		{"ip", "policy drop; jump empty; ip saddr 10.244.0.0/16 accept; meta mark & 4 == 4 accept", true},
		{"inet", `ct state { established, related } accept; iifname "lxc*" accept; ip6 saddr fd00::/8 accept; reject`, true},
		{"inet", "goto zone; accept", true},
		{"bridge", "policy drop; iifname veth0 drop", true},
		{"ip", "policy drop; ip saddr 10.0.0.0/23 accept", false},
		{"ip", "policy drop; tcp dport 80 accept; tcp sport 80 accept", false},
		{"inet", "policy drop; iifname vmap { br0 : accept }", false},
		{"inet", "iifname != br0 jump zone; tcp dport 25 drop", false},
		{"ip6", "drop", false},
	} {
		t.Log(tc)
		load(tc.family, tc.rules)
		if tc.drops {
			require.False(t, connects(100*time.Millisecond))
			h.runFix(one)
		}
		require.Equal(t, "[]", h.health(one))
		require.True(t, connects(time.Minute))
	}
}

func TestUnreadableFirewallIsLoggedOnce(t *testing.T) {
	h := newBridgeHost(t, modeCreate)
	var log strings.Builder
	h.m.kernel.log = slog.New(slog.NewTextHandler(&log, nil))
	p := h.start(h.claim(1, ""))
	h.shell("nft 'table ip t { chain c { type filter hook forward priority 0; policy drop; }; }'")
	warnings := func() int {
		require.Equal(t, "[]", h.health(p))
		return strings.Count(log.String(), "Cannot read the node's firewall rules")
	}
	require.Zero(t, warnings(), "br_netfilter need not be loaded")
	for failures := 1; failures <= 2; failures++ {
		sysctl := filepath.Dir(h.writeSysctl("bridge/bridge-nf-call-iptables/unreadable", ""))
		require.Equal(t, failures, warnings())
		require.Equal(t, failures, warnings(), "the failure lasts")
		require.NoError(t, os.RemoveAll(sysctl))
		require.Equal(t, failures, warnings(), "the failure has ended")
	}
}
