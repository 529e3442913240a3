// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package convert

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/api/crdvalidation"
	"github.com/cilium/networkdriver/api/v2alpha1"
)

// Each case has a value at the limit and one beyond it.
func TestLiveLimitsAreThoseOfTheCRD(t *testing.T) {
	const v6, vrf = `subnets: [{cidr: "fd00::/64"}], `, `subnets: [{cidr: 10.0.0.0/8}], interface: {vrf: {name: red%s}}`
	items := func(n int, format string) [2]string {
		var all []string
		for i := range n + 1 {
			all = append(all, fmt.Sprintf(format, i+1))
		}
		return [2]string{strings.Join(all[:n], ","), strings.Join(all, ",")}
	}
	for format, values := range map[string][2]string{
		`vlan: %s`:                          {"4094", "4095"},
		`vlan: 1, vlanPriority: %s`:         {"7", "8"},
		`vlanPriority: %s`:                  {"0", "1"},
		`vlanProtocol: %s`:                  {"802.1Q", "802.1ad"},
		`vlan: 1, vlanProtocol: %s`:         {"802.1ad", "other"},
		`mtu: %s`:                           {"68", "67"},
		`vlan: 1, mtu: %s`:                  {"65535", "65536"},
		v6 + `mtu: %s`:                      {"1280", "1279"},
		`partitionKey: %s`:                  {"65535", "32768"},
		`vf: {maxTxRate: 5, minTxRate: %s}`: {"5", "6"},
		vrf:                                 {", table: 252", ", table: 253"},
		"vlan: 1, " + vrf:                   {", table: 1048575", ", table: 1048576"},
		fmt.Sprintf(vrf, "") + "%s":         {"", ", policyRouting: {}"},
		`subnets: [%s]`:                     items(256, `{cidr: "fd00:%d::/64"}`),
		v6 + `routes: [%s]`:                 items(32, `{to: "fd01:%d::/64"}`),
		`subnets: [{cidr: 10.0.0.0/8, exclude: [%s]}]`:                              items(64, `10.0.0.%d`),
		`subnets: [{cidr: 10.0.0.0/8, ranges: [%s]}]`:                               items(16, `{from: 10.0.%d.1, to: 10.0.%[1]d.9}`),
		v6 + `interface: {sysctlIPv6: {disable_ipv6: "%s"}}`:                        {"0", "1"},
		`policyRouting: {derive: {nexthopNetAddrOffset: 1, routeDstPrefixLen: %s}}`: {"32", "33"},
	} {
		for i, value := range values {
			n := &v2alpha1.CiliumNetworkDriverNetwork{}
			fields := fmt.Sprintf(format, value)
			require.NoError(t, yaml.UnmarshalStrict([]byte("{namespaceSelector: {}, "+fields+"}"), &n.Spec), fields)
			require.Equal(t, i == 1, crdvalidation.Network(n) != nil, "the CRD: %s", fields)
			require.Equal(t, i == 1, validateLive(n) != nil, fields)
		}
	}
}
