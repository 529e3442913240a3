// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func (s *site) testLANRoutes(t *testing.T) {
	s.add(t, `{apiVersion: v1, kind: Service, metadata: {name: web, namespace: default},
  spec: {type: LoadBalancer, ports: [{port: 80}]},
  status: {loadBalancer: {ingress: [{ip: 192.0.2.240}, {ip: 192.0.2.250}, {ip: 203.0.113.1}, {hostname: lb.example}]}}}`)
	const create = "create lan --subnet 192.0.2.0/24 --vlan 30 --multicast --keep-on-eth0 "
	out := s.must(t, create+"192.0.2.248/30")
	require.Contains(t, out, "range contains LoadBalancer addresses: 192.0.2.240 (default/web). ")

	s.must(t, "set lan --keep-on-eth0 192.0.2.240,192.0.2.248-192.0.2.251")
	require.NotContains(t, s.must(t, create+"192.0.2.248/30,192.0.2.240"), "LoadBalancer")
	spec := s.network(t, "lan")
	require.Equal(t, []v2alpha1.NetworkRoute{{To: "224.0.0.0/4", Metric: 30}, {To: "255.255.255.255/32", Metric: 30}},
		spec.Routes)
	require.Len(t, spec.ManagedAddresses().Ranges(), 3, "no pod gets a LoadBalancer address")

	s.must(t, "set lan --range 192.0.2.10-192.0.2.99 --multicast=false --keep-on-eth0=")
	out = s.must(t, "set lan --range 192.0.2.10-192.0.2.199")
	require.NotContains(t, out, "range contains")
	out = s.must(t, "set lan --range 192.0.2.10-192.0.2.245")
	require.Contains(t, out, "range contains LoadBalancer addresses: 192.0.2.240 (default/web). ")
	require.Empty(t, s.network(t, "lan").Routes)
	require.Empty(t, s.network(t, "lan").KeepOnEth0)
	s.must(t, "create leased --dhcp --multicast --keep-on-eth0 192.0.2.240")
	require.Len(t, s.network(t, "leased").Routes, 2)
}
