// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package firewall

import (
	"errors"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

const cluster = "x/a x/b x/c w/a w/b z/a /outside"

// expand replaces the shorthands POD(a) and NS(x) with selectors.
func expand(policies string) []string {
	policies = regexp.MustCompile(`POD\((\w+)\)`).ReplaceAllString(policies, "podSelector: {matchLabels: {pod: $1}}")
	policies = regexp.MustCompile(`NS\((\w+)\)`).ReplaceAllString(policies, "namespaceSelector: {matchLabels: {ns: $1}}")
	return strings.FieldsFunc(policies, func(r rune) bool { return r == ';' })
}

// outcome reads patterns for the start of [probe.String], in which * is any word. The last match decides: - denies and
// + allows. A probe without a match is allowed.
func outcome(patterns string) func(probe) bool {
	var compiled []*regexp.Regexp
	texts := strings.Split(patterns, ", ")
	for _, text := range texts {
		compiled = append(compiled, regexp.MustCompile("^"+strings.ReplaceAll(text[1:], "*", `\S*`)))
	}
	return func(p probe) bool {
		allowed := true
		text := p.String()
		for i, pattern := range compiled {
			if pattern.MatchString(text) {
				allowed = texts[i][0] == '+'
			}
		}
		return allowed
	}
}

// TestSituations follows the situations that Kubernetes tests for NetworkPolicy, and adds faults of other
// implementations. Each situation replaces the rules of the one before, so all of them test updates too.
func TestSituations(t *testing.T) {
	s := newSegment(t, cluster)
	const (
		in  = "x: POD(a), ingress: "
		out = "x: POD(a), policyTypes: [Egress], egress: "
	)
	relabel := map[string]func(){
		"a namespace gains the label":  func() { s.namespaces["z"]["ns"] = "w" },
		"a peer gains the label":       func() { s.hosts[2].labels["pod"] = "b" },
		"a peer loses the label":       func() { s.hosts[1].labels = nil },
		"a pod becomes the target":     func() { s.hosts[2].labels["pod"] = "a" },
		"a pod stops being the target": func() { s.hosts[0].labels = nil },
	}
	for _, c := range []struct{ name, policies, outcome string }{
		// This comes first, while no host knows a neighbor.
		{"neighbor discovery works for an isolated pod",
			"x: ingress: [{ports: [{port: 80}]}], egress: [{ports: [{port: 80}]}]", "-* x/, -x/, +* * TCP/80"},
		{"deny ingress", "x: policyTypes: [Ingress]", "-* x/"},
		{"deny egress", "x: policyTypes: [Egress]", "-x/"},
		{"deny both", "x: policyTypes: [Ingress, Egress]", "-* x/, -x/"},
		{"the last policy is deleted", "", "+*"},
		{"allow all ingress", "x: ingress: [{}]", "+*"},
		{"no policyTypes and no rules", "x: POD(a)", "-* x/a"},
		{"no policyTypes and egress rules", "x: POD(a), egress: [{to: [{NS(w)}]}]", "-* x/a, -x/a, +x/a w/"},
		{"rules of a direction that is not listed", out + "[{}], ingress: [{ports: [{port: 80}]}]", "+*"},
		{"a pod of the own namespace", in + "[{from: [{POD(b)}]}]", "-* x/a, +x/b"},
		{"a peer gains the label", in + "[{from: [{POD(b)}]}]", "-* x/a, +x/[bc]"},
		{"a peer loses the label", in + "[{from: [{POD(b)}]}]", "-* x/a"},
		{"a pod becomes the target", in + "[]", "-* x/[ac]"},
		{"a pod stops being the target", in + "[]", "+*"},
		{"all pods of the own namespace", in + "[{from: [{podSelector: {}}]}]", "-* x/a, +x/"},
		{"a lone namespace selector", in + "[{from: [{NS(w)}]}]", "-* x/a, +w/"},
		{"a namespace gains the label", in + "[{from: [{NS(w)}]}]", "-* x/a, +[wz]/"},
		{"all namespaces, but no outside host", in + "[{from: [{namespaceSelector: {}}]}]", "-/outside x/a"},
		{"a namespace by name",
			in + "[{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: z}}}]}]", "-* x/a, +z/"},
		{"pod expressions",
			in + "[{from: [{podSelector: {matchExpressions: [{key: pod, operator: In, values: [b, c]}]}}]}]",
			"-* x/a, +x/[bc]"},
		{"namespace expressions",
			in + "[{from: [{namespaceSelector: {matchExpressions: [{key: ns, operator: NotIn, values: [x]}]}}]}]",
			"-* x/a, +[wz]/"},
		{"namespace or pod", in + "[{from: [{NS(z)}, {POD(b)}]}]", "-* x/a, +z/, +x/b"},
		{"namespace and pod", in + "[{from: [{NS(w), POD(b)}]}]", "-* x/a, +w/b"},
		{"a pod in any namespace", in + "[{from: [{namespaceSelector: {}, POD(b)}]}]", "-* x/a, +./b"},
		{"one port, TCP by default", in + "[{ports: [{port: 81}]}]", "-* x/a, +* x/a TCP/81"},
		{"a UDP port of a peer", in + "[{from: [{POD(b)}], ports: [{port: 81, protocol: UDP}]}]",
			"-* x/a, +x/b x/a UDP/81"},
		{"an SCTP port opens no other protocol", in + "[{ports: [{port: 81, protocol: SCTP}]}]", "-* x/a"},
		{"a protocol without a port", in + "[{ports: [{protocol: UDP}]}]", "-* x/a, +* x/a UDP"},
		{"a port range", in + "[{ports: [{port: 81, endPort: 65535}, {port: 7}]}]", "-* x/a, +* x/a TCP/8[12]"},
		{"a name means the target's port", "x: ingress: [{ports: [{port: web}]}]",
			"-* x/, +* x/[ac] TCP/80, +* x/b TCP/81"},
		{"a named port of a namespace", in + "[{from: [{NS(w)}], ports: [{port: dns, protocol: UDP}]}]",
			"-* x/a, +w/* x/a UDP/82"},
		{"a name that the pod lacks for the protocol", in + "[{ports: [{port: dns}]}]", "-* x/a"},
		{"egress to a named port", out + "[{ports: [{port: web}]}]", "-x/a, +x/a ./[ac] TCP/80, +x/a ./b TCP/81"},
		{"rules do not mix", in + "[{from: [{NS(w)}], ports: [{port: 80}]}, {from: [{NS(z)}], ports: [{port: 81}]}]",
			"-* x/a, +w/* x/a TCP/80, +z/* x/a TCP/81"},
		{"policies add up", in + "[{ports: [{port: 80}]}];x: ingress: [{ports: [{port: 82}]}]",
			"-* x/, +* x/a TCP/80, +* * TCP/82"},
		{"allow all wins in ingress", in + "[{ports: [{port: 80}]}];" + in + "[{}]", "+*"},
		{"allow all wins in egress", out + "[{ports: [{port: 80}]}];" + out + "[{}]", "+*"},
		{"egress to a pod of another namespace", out + "[{to: [{NS(w), POD(a)}]}]", "-x/a, +x/a w/a"},
		{"both ends must agree", out + "[{to: [{NS(w)}]}];w: POD(b);z: ingress: [{from: [{NS(x)}]}]",
			"-* z/, +x/* z/, -x/a, +x/a w/a, -* w/b"},
		{"replies pass several policies", in + "[{from: [{POD(b)}]}];" + out + "[{to: [{POD(c)}]}]",
			"-* x/a, -x/a, +x/b x/a, +x/a x/c"},
		{"a block of one family", out + "[{to: [{ipBlock: {cidr: 192.0.2.4/31}}]}]", "-x/a, +x/a w/* * v4"},
		{"except", in + "[{from: [{ipBlock: {cidr: '::/0', except: ['2001:db8::4/127']}}]}]",
			"-* x/a * v4, -w/* x/a"},
		{"an except stays with its block",
			out + "[{to: [{ipBlock: {cidr: 0.0.0.0/0, except: [192.0.2.4/30]}}, {ipBlock: {cidr: 192.0.2.6/31}}]}]",
			"-x/a * * v6, -x/a w/"},
		{"another policy allows an excepted address",
			out + "[{to: [{ipBlock: {cidr: 192.0.2.0/24, except: [192.0.2.2/32]}}]}];" +
				out + "[{to: [{ipBlock: {cidr: 192.0.2.2/32}}]}]", "-x/a * * v6"},
	} {
		if !t.Run(c.name, func(t *testing.T) {
			s.tb = t
			s.resetLabels()
			if relabel[c.name] != nil {
				relabel[c.name]()
			}
			s.enforce(expand(c.policies)...)
			s.requireAll(outcome(c.outcome))
		}) {
			return // each failure takes the full timeout
		}
	}
}

// TestNetworkNames has pods on three networks that share a subnet. The network n lists a definition of another namespace.
func TestNetworkNames(t *testing.T) {
	s := newSegment(t, "x/a x/b x/c")
	s.attachments = map[string][]string{"n": {"default/n"}, "x-n": {"x/n"}, "x-m": {"x/m"}}
	s.hosts[0].network, s.hosts[1].network, s.hosts[2].network = "n", "x-n", "x-m"
	const fromAll = "POD(a), ingress: [{from: [{podSelector: {}}], ports: [{port: "
	for _, c := range []struct{ policies, outcome string }{
		{"", "+*"},
		{"x for default/n: policyTypes: [Ingress];x for n: ingress: [{}]", "-* x/a"},
		{"x for n: policyTypes: [Ingress]", "-* x/b"},
		{"x for x-n: policyTypes: [Ingress]", "-* x/b"},
		{"x for default/n,n,m: POD(a), ingress: [{from: [{POD(b)}]}]", "-x/c x/a"},
		{"x for default/n,n: " + fromAll + "80}]}];x for default/n,m: " + fromAll + "81}]}]",
			"-* x/a, +x/b x/a TCP/80, +x/c x/a TCP/81"},
	} {
		s.enforce(expand(c.policies)...)
		s.requireAll(outcome(c.outcome))
	}
}

// TestOnePortAtBothEnds follows a server that has sent a datagram before its first policy.
func TestOnePortAtBothEnds(t *testing.T) {
	s := newSegment(t, "x/a /outside")
	pod, outside := s.hosts[0], s.hosts[1]
	listen := func(h *host, port uint16) (conn *net.UDPConn) {
		address := net.UDPAddrFromAddrPort(netip.AddrPortFrom(h.table.Addresses[0], port))
		h.enter(t, func() (err error) { conn, err = net.ListenUDP("udp4", address); return err })
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	deliver := func(from, to *net.UDPConn) error {
		if _, err := from.WriteTo([]byte{1}, to.LocalAddr()); err != nil {
			return err
		}
		_ = to.SetReadDeadline(time.Now().Add(maxWait))
		_, err := to.Read(make([]byte, 1))
		return err
	}
	server, peer := listen(pod, 2152), listen(outside, 2152)
	s.enforce()
	require.NoError(t, deliver(server, peer))
	others := []*net.UDPConn{listen(outside, 2153), listen(outside, 2152+1<<15)}
	for _, other := range others {
		require.NoError(t, errors.Join(deliver(server, other), deliver(other, server)))
	}

	s.enforce("x: policyTypes: [Ingress, Egress], ingress: [{ports: [{port: 2152, protocol: UDP}]}]")
	require.ErrorIs(t, deliver(server, peer), unix.EPERM, "the peer has not sent yet")
	require.NoError(t, deliver(peer, server))
	require.NoError(t, deliver(server, peer), "the answer")
	for _, other := range others {
		require.NoError(t, deliver(other, server))
		require.ErrorIs(t, deliver(server, other), unix.EPERM, "the pod is this flow's client")
	}
	s.enforce("x: policyTypes: [Ingress, Egress]")
	require.ErrorIs(t, deliver(server, peer), unix.EPERM)
}
