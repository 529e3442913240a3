// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package multus

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/types"
)

func TestAnnotationSpellings(t *testing.T) {
	want := []Selection{
		{ID: "net1", Network: types.NamespacedName{Namespace: "own", Name: "a"}, Interface: "net1"},
		{ID: "net2", Network: types.NamespacedName{Namespace: "other", Name: "b.c"}, Interface: "fast0"},
	}
	for _, text := range []string{
		"a,other/b.c@fast0",
		" own/a@net1 ,\n other / b.c @ fast0,\n",
		`[{"name": "a"}, {"name": "b.c", "namespace": "other", "interface": "fast0"}]`,
		`[{"Name": "a", "ips": null, "cni-args": { }}, {"name": "other/b.c", "interfaceRequest": "fast0", "ips": []}]`,
	} {
		got, err := ParseNetworks(text, "own")
		require.NoError(t, err, text)
		for i := range got {
			require.Empty(t, got[i].IPs)
			got[i].IPs = nil
		}
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{
		`[{"name": "a", "ips": ["192.0.2.2/24", "2001:db8::2/64"], "default-route": ["192.0.2.1"]}]`,
		`{"name": "a", "ips": "192.0.2.2/24, 2001:db8::2/64", "default-route": "192.0.2.1"}`,
	} {
		got, err := ParseNetworks(text, "own")
		require.NoError(t, err, text)
		require.Equal(t, []string{"192.0.2.2/24", "2001:db8::2/64"}, got[0].IPs)
		require.Equal(t, []netip.Addr{netip.MustParseAddr("192.0.2.1")}, got[0].Gateways)
	}
}

func TestInvalidAnnotations(t *testing.T) {
	for text, want := range map[string]string{
		"a/b/c":                               `"b/c" is not the name of a network`,
		"A_/b":                                "is not the name of a namespace",
		"a@net2,b":                            `element 2: network own/a already has the interface "net2"`,
		`[{"name": "a"}`:                      "not a JSON list",
		`["a"]`:                               "not a JSON list",
		`[null]`:                              `"" is not the name of a network`,
		`[{"name": 1}]`:                       "name: must be a string",
		`[{"name": "x/a", "namespace": "y"}]`: "two namespaces",
		`[{"name": "a", "ips": [1]}]`:         "ips: must be a list of strings",
		`[{"name": "a", "default-route": ["here"]}]`:                               `"here" is not an IP address`,
		`[{"name": "a", "cni-args": {"mtu": 1}}]`:                                  "cni-args: the network driver does not support mtu",
		`[{"name": "a", "default-route": []}, {"name": "b", "default-route": []}]`: "already has the default route",
		strings.Repeat("a,", maxSelections+1):                                      "more than 32 networks",
		strings.Repeat("a", maxAnnotationLen+1):                                    "longer than 32768 bytes",
	} {
		_, err := ParseNetworks(text, "own")
		require.ErrorContains(t, err, want)
	}
}

func FuzzParseNetworks(f *testing.F) {
	f.Add("a, b/c@d")
	f.Add(`[{"name": "a", "interface": "b", "ips": ["192.0.2.2/24"], "default-route": ["192.0.2.1"]}]`)
	f.Fuzz(func(t *testing.T, text string) {
		selections, err := ParseNetworks(text, "own")
		if err != nil {
			return
		}
		// What is accepted means the same in the short form.
		var items []string
		for _, s := range selections {
			if strings.ContainsAny(s.Interface, `,[{"`) {
				return
			}
			items = append(items, s.Network.String()+"@"+s.Interface)
		}
		again, err := ParseNetworks(strings.Join(items, ","), "other")
		require.NoError(t, err)
		require.Len(t, again, len(selections))
		for i, s := range selections {
			require.Equal(t, s.Network, again[i].Network)
			require.Equal(t, s.Interface, again[i].Interface)
		}
	})
}

func TestGatewayKeyHasNoEffect(t *testing.T) {
	got, err := ParseNetworks(`[{"name": "a", "gateway": ["192.0.2.1"]}, {"name": "b", "gateway": [""]}]`, "own")
	require.NoError(t, err)
	for _, s := range got {
		require.False(t, s.DefaultRoute)
		require.Equal(t, []string{"gateway"}, s.UnknownKeys)
	}
}
