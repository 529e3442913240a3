// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package netpolicy_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/k8s/netpolicy"
	"github.com/cilium/networkdriver/pkg/k8s/netpolicy/policytest"
)

// The tests of package firewall check the meaning of valid policies with real packets.

func scopeOf(t *testing.T, specs ...string) netpolicy.Scope {
	var policies []*netpolicy.Policy
	for i, spec := range specs {
		policies = append(policies, netpolicy.Parse(policytest.Object(t, "x", fmt.Sprint("p", i), "blue", spec)))
	}
	return netpolicy.NewScope(policies, "blue", nil)
}

func repeat(n int, format string) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, format+",", i+1)
	}
	return text.String()
}

func TestRefusedPoliciesIsolate(t *testing.T) {
	for want, spec := range map[string]string{
		"spec.podSelector":       "podSelector: {matchExpressions: [{key: a, operator: In}]}, ingress: [{}]",
		"spec.policyTypes[0]":    "policyTypes: [Inbound], ingress: [{}]",
		"cannot unmarshal":       "ingress: all",
		"from[0]: set either":    "ingress: [{}, {from: [{}]}]",
		"is not a CIDR":          "ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0, except: [10.0.0/8]}}]}]",
		"ports[0].protocol":      "ingress: [{ports: [{protocol: ICMP}]}]",
		"ports[0].port":          "ingress: [{ports: [{port: 65616}]}]",
		"79 is not in 80..65535": "ingress: [{ports: [{port: 80, endPort: 79}]}]",
		"requires a port number": "ingress: [{ports: [{endPort: 79}]}]",
		"have 10001 entries": "ingress: [{from: [" + repeat(100, "{ipBlock: {cidr: 10.0.0.%d}}") +
			"], ports: [" + repeat(100, "{port: %d}") + "]}]",
		"257 distinct peer selectors": "ingress: [{}, {from: [" + repeat(257, "{podSelector: {matchLabels: {a: v%d}}}") + "]}]",
		"too many distinct combinations": "ingress: [" +
			repeat(2001, "{from: [{ipBlock: {cidr: '2001:db8::%[1]d'}}], ports: [{port: %[1]d}]}") + "]",
	} {
		rules, err := scopeOf(t, spec).Rules(netpolicy.Pod{}, nil)
		require.ErrorContains(t, err, want)
		require.Equal(t, netpolicy.Filter{Isolated: true}, rules[netpolicy.Ingress], want)
	}
}

func TestInvalidPolicyLeavesOthersAlone(t *testing.T) {
	scope := scopeOf(t, "podSelector: {matchLabels: {a: b}}, ingress: [{from: [{}]}]",
		"policyTypes: [ingress], ingress: [{from: [{ipBlock: {cidr: 10.1.2.3/8}}], ports: [{port: '53', protocol: udp}]}]")
	_, err := scope.Rules(netpolicy.Pod{}, nil)
	require.NoError(t, err)
	rules, err := scope.Rules(netpolicy.Pod{Labels: map[string]string{"a": "b"}}, nil)
	require.ErrorContains(t, err, "policy p0 is invalid")
	require.True(t, rules[netpolicy.Ingress].Allows(netip.MustParseAddr("10.0.0.1"), "UDP", 53))
	require.False(t, rules[netpolicy.Egress].Isolated)
}

func TestPolicyFor(t *testing.T) {
	attachments := netpolicy.Attachments{}
	attachments.Add("blue", "x/own", "default/shared")
	attachments.Add("red", "y/blue")
	for annotation, want := range map[string]bool{
		"blue": true, "red, blue": true, "own": true, "x/own": true, "default/shared,": true,
		"": false, "shared": false, "default/own": false, "default/blue": false,
	} {
		p := netpolicy.Parse(policytest.Object(t, "x", "p", annotation, ""))
		require.Equal(t, want, attachments.IsFor(p, "blue"), annotation)
	}
	p := netpolicy.Parse(policytest.Object(t, "y", "p", "blue", ""))
	require.Equal(t, []string{"red"}, attachments.Networks(p, "blue"), "a listed definition hides a network's name")
}

func TestPolicyNamesFewNetworks(t *testing.T) {
	parse := func(annotation string) *netpolicy.Policy {
		return netpolicy.Parse(policytest.Object(t, "x", "p", annotation, ""))
	}
	p := parse(strings.Repeat("a,", 1000) + repeat(63, "n%d"))
	require.NoError(t, p.Invalid)
	require.Len(t, p.For, 64)
	p = parse(repeat(65, "n%d"))
	require.ErrorContains(t, p.Invalid, "more than 64 networks")
	require.Len(t, p.For, 64)
}

func TestGap(t *testing.T) {
	pod := policytest.Annotated(`[{"name": "a"}, {"name": "b", "namespace": "y", "interface": "bond0"}]`)
	require.Equal(t, "x/a", netpolicy.AttachmentOf(pod, "x", "net1", ""))
	require.Equal(t, "y/b", netpolicy.AttachmentOf(pod, "x", "net1", "bond0"))
	require.Empty(t, netpolicy.AttachmentOf(pod, "x", "net3", ""))
	attachments := netpolicy.Attachments{"x/listed": {"blue"}}
	for _, c := range []struct {
		names, spec string
		device      netpolicy.Device
		want        string
	}{
		{"blue", "", netpolicy.Device{Network: "blue"}, ""},
		{"red", "", netpolicy.Device{Network: "blue"}, ""},
		{"red", "", netpolicy.Device{}, ""},
		{"a", "podSelector: {matchLabels: {a: b}}", netpolicy.Device{Attachment: "x/a"}, ""},
		{"a,blue", "", netpolicy.Device{Network: "blue", Attachment: "x/a"}, ""},
		{"listed", "", netpolicy.Device{Network: "blue"}, ""},
		{"a", "", netpolicy.Device{Attachment: "x/a"}, "x/a had no network"},
		{"x/a", "", netpolicy.Device{Network: "blue", Attachment: "x/a"}, "attachments, or name the network"},
	} {
		p := netpolicy.Parse(policytest.Object(t, "x", "p", c.names, c.spec))
		if err := attachments.Gap([]*netpolicy.Policy{p}, pod, c.device); c.want == "" {
			require.NoError(t, err, c)
		} else {
			require.Regexp(t, c.want, err, c)
		}
	}
}

// Agents and operators of different releases meet during an upgrade.
func TestStoredNamesStay(t *testing.T) {
	peers, err := scopeOf(t, "ingress: [{from: [{podSelector: {matchLabels: {a: b}}, namespaceSelector: {}}]}]").
		Peers(map[string]netpolicy.Network{"blue": {Namespaces: []netpolicy.Namespace{{Pods: map[netip.Addr]netpolicy.Pod{
			netip.MustParseAddr("192.0.2.1"): {Labels: map[string]string{"a": "b"}},
		}}}}})
	require.NoError(t, err)
	require.Equal(t, []string{"741d30be31c16691"}, peers[0].Selectors)
	require.Equal(t, "blue.x.attachments", netpolicy.AttachmentSetName("blue", "x"))
	require.Equal(t, "blue.owners-37", netpolicy.OwnerSetName("blue", "192.0.2.1"))
}
