// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNetworks(t *testing.T) {
	var all strings.Builder
	for _, args := range []string{
		"-A", "list", "list -n media --no-headers", "describe lan", "describe storage", "describe clash",
		"describe lan -o yaml",
	} {
		out, errOut, err := newFakeAPI(t, "testdata/networks.yaml").run(strings.Fields(args)...)
		require.NoError(t, err)
		require.NotRegexp(t, ".{121}", out)
		all.WriteString("$ kubectl ndev " + args + "\n" + errOut + out)
	}
	requireGolden(t, "networks.txt", all.String())
}

func TestNetworksShowWhatTheCallerMayRead(t *testing.T) {
	for denied, want := range map[string]string{
		"resourceclaims in all namespaces": "lan macvlan default - DHCP 1 - 2/2",
		"resourceclaims":                   "lan macvlan default - DHCP ? - 2/2",
		"deviceclasses":                    "lan macvlan default - DHCP 2 - 2/2",
		"resourceslices":                   "lan - - - DHCP 2 - ?",
		"ciliumnetworkdrivernodeconfigs":   "lan - - - DHCP 2 - ?",
		"ciliumnetworkdrivernetworks":      "lan ? ? 30 192.168.178.0/24 2 ? ?",
	} {
		api := newFakeAPI(t, "testdata/networks.yaml")
		api.denied[denied] = true
		out, errOut, err := api.run("list")
		require.NoError(t, err, denied)
		require.Contains(t, strings.Join(strings.Fields(out), " "), want, denied)
		isTenant := denied == "ciliumnetworkdrivernetworks"
		require.Equal(t, !isTenant, strings.Contains(errOut, "Could not read"), denied)
	}

	tenant := newFakeAPI(t, "testdata/networks.yaml")
	tenant.denied = map[string]bool{"ciliumnetworkdrivernetworks": true, "resourceclaims in all namespaces": true}
	out, _, err := tenant.run("describe", "lan")
	require.NoError(t, err)
	require.Contains(t, out, "192.168.178.201/24")
	require.Contains(t, out, "A pod in the namespace default joins if its spec has")
	require.NotContains(t, out, "media")
	delete(tenant.objects, "resourceclaims")
	out, _, err = tenant.run("describe", "lan")
	require.NoError(t, err)
	require.Contains(t, out, "resourceClaimTemplateName: lan", "a tenant needs the lines before the first pod")
	require.Regexp(t, `VLAN: +30\nMTU: +1400\nAddresses: +192.168.178.0/24`, out)
	out, _, err = tenant.run("list")
	require.NoError(t, err)
	require.Regexp(t, `lan +\? +\? +30 +192.168.178.0/24`, out)
	_, _, err = tenant.run("describe", "storage")
	require.ErrorContains(t, err, "you need the ClusterRole")
}

func TestDescribeAdvisesNoLimitForRails(t *testing.T) {
	api := newFakeAPI(t, "testdata/networks.yaml")
	spec := api.objects["ciliumnetworkdrivernetworks"][0].Object["spec"].(map[string]any)
	spec["pools"] = nil
	spec["rails"] = []any{map[string]any{"pool": "macvlan-default"}, map[string]any{"pool": "vfs"}}
	out, _, err := api.run("describe", "lan")
	require.NoError(t, err)
	require.Contains(t, out, "resourceClaimTemplateName: lan")
	require.NotContains(t, out, "limits")
}

func TestVersion(t *testing.T) {
	api := newFakeAPI(t, "testdata/networks.yaml")
	want, _, err := api.run("--version")
	require.NoError(t, err)
	got, _, err := api.run("version")
	require.NoError(t, err)
	require.Equal(t, want, got)
}
