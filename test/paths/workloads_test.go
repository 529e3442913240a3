// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package paths

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

const istio, tailscale, gluetun, wgQuick = "Istio ambient", "Tailscale", "gluetun", "wg-quick"

// workloads holds the routing that a pod's own programs add after the pod has started. The link own is their tunnel.
// The programs themselves do not run.
var workloads = map[string]string{
	"none": "",
	// KubeVirt or OpenVPN adds routes, here inside and outside those of the second network.
	"routes": "route add 10.88.0.128/26 dev own\nroute add 10.50.7.0/24 dev own\nroute add 10.77.0.0/16 dev own",
	// Marked replies go to the proxy.
	istio: "rule add priority 32764 fwmark 0x111/0xfff lookup 100\nroute add local default dev lo table 100",
	// One of the tailnet's routes is inside the LAN.
	tailscale: `rule add priority 5210 fwmark 0x80000/0xff0000 lookup main
		rule add priority 5230 fwmark 0x80000/0xff0000 lookup default
		rule add priority 5250 fwmark 0x80000/0xff0000 unreachable
		rule add priority 5270 lookup 52
		route add 10.88.0.130 dev own table 52
		route add 10.77.0.0/16 dev own table 52`,
	// The cluster and the home network are FIREWALL_OUTBOUND_SUBNETS. See also [scenario.start].
	gluetun: "rule add priority 98 to 10.244.1.1 lookup main\n" +
		forHome("route add %[1]s via 10.244.1.1 table 199\nrule add priority 99 to %[1]s lookup 199\n") +
		`route add default via 10.244.1.1 table 200
		rule add priority 100 from 10.244.1.5 lookup 200
		route add default dev own table 51820
		rule add priority 101 not fwmark 51820 lookup 51820`,
	// AllowedIPs has everything, and PostUp adds routes for the cluster and the home network.
	wgQuick: `route add default dev own table 51820
		rule add not fwmark 51820 lookup 51820
		rule add lookup main suppress_prefixlength 0
		` + forHome("route add %s via 10.244.1.1\n"),
}

func forHome(format string) (script string) {
	for _, prefix := range []string{"10.244.0.0/15", "10.96.0.0/16", "10.88.0.0/16", "10.50.0.0/15"} {
		script += fmt.Sprintf(format, prefix)
	}
	return script
}

// start starts the pod, with its second network.
func (s scenario) start(t *testing.T, site *site) (a attachment) {
	s.plainPod.start(t, site, func(pod string) { a = s.attach(t, site, pod) })
	if s.workload == gluetun && s.routing != sbr && s.routing != vrf { // it adds a rule for each subnet of the main table
		ip(t, site.hosts[podAddress], s.lanFamilies, "rule add priority 98 to "+lanSubnet+" lookup main")
	}
	return a
}

// hasFullTunnel reports whether the workload's rules decide on all packets, before any rule of the agent.
func (p plainPod) hasFullTunnel() bool { return p.workload == gluetun || p.workload == wgQuick }

// addRemedy adds the rules that the manual recommends beside a full tunnel.
func (s scenario) addRemedy(t *testing.T, site *site) {
	ip(t, site.hosts[podAddress], s.families, "rule add priority 90 from "+podAddress+" goto 32765")
	ip(t, site.hosts[podAddress], s.lanFamilies,
		"rule add priority 90 from "+s.lanAddress()+" goto 32765\nrule add priority 90 to "+lanSubnet+" goto 32765")
}

// requireOwnRules looks up the packets that the workload's rules select, with and without the LAN address.
func (s scenario) requireOwnRules(t *testing.T, site *site) {
	lookups := []string{"10.77.0.7"}
	device := "own"
	switch s.workload {
	case istio:
		lookups = nil
		device = "lo"
		for _, client := range []string{lanHost, ownNode, remoteHost, loadBalancer, "10.244.2.9"} {
			lookups = append(lookups, client+" mark 0x111")
		}
	case tailscale:
		lookups = append(lookups, "10.88.0.130")
	case "none", "routes":
		return
	}
	for _, f := range s.families {
		sources := []string{""}
		if slices.Contains(s.lanFamilies, f) && s.routing != vrf {
			sources = append(sources, " from "+s.lanAddress())
		}
		for _, source := range sources {
			for _, to := range lookups {
				require.Contains(t, testenv.IP(t, site.hosts[podAddress], f.of("route get "+to+source)), " dev "+device+" ",
					"the workload's own rules must win")
			}
		}
	}
}
