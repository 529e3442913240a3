// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/ndev/status"
)

const (
	dnsHolder  = `holder: {name: dns-a, uid: a, node: node1, address: 10.0.0.5}, `
	dnsStandby = `standby: {name: dns-b, uid: b, node: node2, address: 10.0.0.6}, `
	longAgo    = `unreadySince: "2020-01-01T00:00:00Z", `
)

func newClusterWithService(t *testing.T, statusFields string) *fakeAPI {
	api := newHealthyCluster(t, "{}")
	api.add(v2alpha1.AddressResource, fmt.Sprintf(`{apiVersion: cilium.io/v2alpha1, kind: CiliumNetworkDriverAddress,
  metadata: {name: dns}, spec: {network: data, address: 10.0.0.53, namespace: shop, service: dns},
  status: {%s addresses: [10.0.0.53]}}`, statusFields))
	return api
}

func TestCommandsShowTheHolderOfAServiceAddress(t *testing.T) {
	api := newClusterWithService(t, dnsHolder+dnsStandby)
	out, _, err := api.run("status")
	require.NoError(t, err)
	require.Contains(t, out, "Address:   10.0.0.53 of Service shop/dns: pod dns-a on node1\n\nAll is well.")
	out, _, err = api.run("describe", "data")
	require.NoError(t, err)
	require.Regexp(t, `shop/dns +10.0.0.53 +dns-a +node1 +dns-b +node2\n`, out)

	elsewhere, _ := api.status("-n", "other")
	require.Empty(t, elsewhere.Services)
}

func TestStatusSaysWhyAServiceAddressStays(t *testing.T) {
	now := fmt.Sprintf(`unreadySince: %q, `, time.Now().UTC().Format(time.RFC3339))
	for fields, want := range map[string]struct {
		severity   status.Severity
		cause, fix string
	}{
		dnsHolder + dnsStandby + longAgo + "leaveReason: PodTerminating, handshake: Accepted,": {
			status.Error, "although the holder is terminating, because its agent has not given it up", "agent of node node1",
		},
		dnsHolder + dnsStandby + now + "leaveReason: PodTerminating, handshake: Accepted,": {
			status.Pending, "its agent has not given it up", "agent of node node1",
		},
		dnsHolder + dnsStandby + longAgo + "leaveReason: PodUnready,": {status.Error, "has not accepted it", "agent of node node2"},
		dnsHolder + longAgo + "leaveReason: PodUnready,":              {status.Mistake, "no other pod is ready", "make a pod"},
		longAgo:              {status.Mistake, "none is ready", "make a pod"},
		dnsStandby + longAgo: {status.Error, "pod dns-b on node2 has not taken", "agent of node node2"},
		dnsStandby + longAgo + "obstacle: another host has it,": {status.Mistake, "another host has it", "events"},
		dnsHolder + dnsStandby + "handshake: Refused,":          {status.Warning, "cannot reach pod dns-a", "switch ports"},
		dnsHolder + dnsStandby + "handshake: CutOff,":           {status.Warning, "neither its gateway", "switch ports"},
		dnsHolder + "formerNodes: [node3],":                     {status.Warning, "may still answer", "agent of node node3"},
	} {
		s, _ := newClusterWithService(t, fields).status()
		require.Len(t, s.Problems, 1, fields)
		require.Equal(t, want.severity, s.Problems[0].Severity, fields)
		require.Contains(t, s.Problems[0].Cause, want.cause)
		require.Contains(t, s.Problems[0].Fix, want.fix)
	}
}
