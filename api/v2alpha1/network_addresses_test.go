// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package v2alpha1_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/cilium/networkdriver/api/v2alpha1"
)

func decodeNetwork(t *testing.T, name, fields string) (map[string]any, v2alpha1.CiliumNetworkDriverNetwork) {
	t.Helper()
	object := decode(t, v2alpha1.NetworkKind, name, "{namespaceSelector: {}, "+fields+"}", "spec")
	var network v2alpha1.CiliumNetworkDriverNetwork
	convert(t, object, &network)
	return object, network
}

// The schema and Validate both show the user's own value corrected.
func TestMessagesCorrectTheValue(t *testing.T) {
	server := newServer(t, v2alpha1.NetworkKind)
	const subnet = "subnets: [{cidr: 10.0.0.0/24}], "
	for fields, corrected := range map[string]string{
		"subnets: [{cidr: 192.168.2.225/24}]":                                         "192.168.2.0/24",
		"subnets: [{cidr: 192.168.2.0/255.255.254.0}]":                                "192.168.2.0/23",
		subnet + "routes: [{to: 10.1.0.0 255.255.0.0}]":                               "10.1.0.0/16",
		"subnets: [{cidr: ' FD00::5/64'}]":                                            "fd00::/64",
		"subnets: [{cidr: 10.0.0.0/24, gateway: 10.0.0.1/24}]":                        "10.0.0.1",
		"subnets: [{cidr: 'fd00::/64', gateway: 'fe80::1%eth0'}]":                     "fe80::1",
		"subnets: [{cidr: 10.0.0.0/24, exclude: [10.0.0.9/29]}]":                      "10.0.0.9 for one address, or 10.0.0.8/29 for all",
		"subnets: [{cidr: 10.0.0.0/24, ranges: [{from: 10.0.0.5/24, to: 10.0.0.9}]}]": "10.0.0.5",
		subnet + "routes: [{to: 10.1.2.3/16}]":                                        "10.1.0.0/16",
		subnet + "routes: [{to: default}]":                                            "0.0.0.0/0 or ::/0",
		subnet + "routes: [{to: 10.1.0.0/16, via: 10.0.0.1/32}]":                      "10.0.0.1",
	} {
		object, network := decodeNetwork(t, "n", fields)
		require.ErrorContains(t, server.admit(t, object).ToAggregate(), "; write "+corrected, fields)
		require.ErrorContains(t, network.Validate(), "; write "+corrected, fields)
	}
}

// Networks in one subnet conflict only if one could allocate an address of the other, and no address is spare in both.
func TestNetworksInOneSubnet(t *testing.T) {
	const ranges = "ranges: [{from: 10.68.0.%d, to: 10.68.0.%d}]"
	network := func(name string, created int64, subnet string) v2alpha1.CiliumNetworkDriverNetwork {
		_, n := decodeNetwork(t, name, "vlan: 400, subnets: [{cidr: 10.68.0.0/24, "+subnet+"}]")
		n.CreationTimestamp = metav1.NewTime(time.Unix(created, 0))
		return n
	}
	older := network("older", 1, fmt.Sprintf(ranges, 10, 19)+", gateway: 10.68.0.1, exclude: [10.68.0.250]")
	for subnet, conflicts := range map[string]bool{
		fmt.Sprintf(ranges, 20, 29):                           false,
		"exclude: [10.68.0.1-10.68.0.19]":                     false,
		fmt.Sprintf(ranges, 19, 29):                           true,
		fmt.Sprintf(ranges, 1, 9):                             true, // has the older network's gateway
		fmt.Sprintf(ranges, 20, 29) + ", gateway: 10.68.0.15": true,
		fmt.Sprintf(ranges, 20, 29) + ", staticRanges: [{from: 10.68.0.15, to: 10.68.0.15}]": true,
	} {
		newer := network("newer", 2, subnet)
		all := []v2alpha1.CiliumNetworkDriverNetwork{older, newer}
		require.Equal(t, conflicts, newer.Conflict(all, nil) != "", subnet)
		require.Equal(t, conflicts, older.HasOverlap(all, nil), subnet)
	}

	newer := network("newer", 2, fmt.Sprintf(ranges, 20, 29)+", gateway: 10.68.0.254")
	all := []v2alpha1.CiliumNetworkDriverNetwork{older, newer}
	require.Equal(t, "[10.68.0.2-10.68.0.9 10.68.0.30-10.68.0.249 10.68.0.251-10.68.0.253]",
		fmt.Sprint(older.SpareAddresses(all, nil).Ranges()))
	require.Empty(t, newer.SpareAddresses(all, nil).Ranges())
	newer.Spec.Vlan++
	require.Equal(t, "[10.68.0.1-10.68.0.19 10.68.0.30-10.68.0.253]", fmt.Sprint(newer.SpareAddresses(all, nil).Ranges()))
}
