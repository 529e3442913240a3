// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/ndev/diff"
)

func networkFile(name, spec string) string {
	return fmt.Sprintf(
		"apiVersion: cilium.io/v2alpha1\nkind: CiliumNetworkDriverNetwork\nmetadata: {name: %s}\nspec: %s\n",
		name, spec)
}

func TestDiffReadsItsInput(t *testing.T) {
	const pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\n"
	withKind := func(kind string) string {
		return strings.Replace(networkFile("a", "{}"), v2alpha1.NetworkKind, kind, 1)
	}
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "below"), 0o700))
	for name, text := range map[string]string{
		"a.yaml":      "\ufeff" + pod + "---\n---\n" + networkFile("a", "{}"),
		"below/b.yml": networkFile("b", "{}"), "README.md": "# A",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	in, err := diff.ReadInput([]string{dir, "-"}, true, strings.NewReader(networkFile("c", "{}")))
	require.NoError(t, err)
	require.Len(t, in.Networks, 3)
	require.Equal(t, map[string]int{"Pod": 1}, in.Skipped)
	for text, want := range map[string]string{
		pod:                     "the input has no CiliumNetworkDriverNetwork",
		networkFile(`""`, "{}"): "without a name",
		networkFile("a", "{}") + "---\n" + networkFile("a", "{}"): "and again in",
		strings.ToLower(networkFile("a", "{}")):                   "needs apiVersion: cilium.io/v2alpha1 and kind",
		networkFile("a", "{}") + networkFile("b", "{}"):           `line 5: the key "apiVersion" is repeated; remove one, or separate`,
		networkFile("a", "{vlan: 1, vlan: 2}"):                    `the key "vlan" is repeated`,
		`{"kind": "a", "spec": {"vlan": 1, "vlan": 2}}`:           `the key "spec.vlan" is repeated`,
		networkFile("a", "{}") + "\u2028---\u2028" + pod:          "has 2 objects, but kubectl reads only 1",
		withKind("CiliumNetworkDriverNetwrok"):                    "and kind: CiliumNetworkDriverNetwork",
		withKind("CilumNetworkDriverNetwork"):                     "and kind: CiliumNetworkDriverNetwork",
		withKind("Network"):                                       "and kind: CiliumNetworkDriverNetwork",
		withKind("CiliumNetworkDriverClusterConfigs"):             "and kind: CiliumNetworkDriverClusterConfig",
		withKind("CiliumNetworkPolicy"):                           "the input has no",
		networkFile("a", "{"):                                     "standard input",
	} {
		_, err := diff.ReadInput([]string{"-"}, false, strings.NewReader(text))
		require.ErrorContains(t, err, want, text)
	}
}

func TestDiffTakesValuesAsKubectl(t *testing.T) {
	text := networkFile("a", "{vlan: 010, allowSpoofing: yes}") + "---\n" + networkFile("b", "{}")
	for _, lineBreak := range []string{"\n", "\r\n", "\r"} {
		in, err := diff.ReadInput([]string{"-"}, false, strings.NewReader(strings.ReplaceAll(text, "\n", lineBreak)))
		require.NoError(t, err)
		require.Len(t, in.Networks, 2)
		require.Equal(t, map[string]any{"vlan": int64(8), "allowSpoofing": true}, in.Networks[0].Object["spec"])
	}
}

func (s *site) testDiff(t *testing.T) {
	spec := func(fields string) string {
		return "{namespaceSelector: {}, deviceClass: {}, device: {macvlan: {ifName: eth0}}, " + fields + "}"
	}
	const subnet = "subnets: [{cidr: 10.1.0.0/24}]"
	const ofTeam = "namespaceSelector: {matchLabels: {team: blue}}"
	lan := networkFile("lan", spec("vlan: 7, "+subnet))
	s.apply(t, lan, networkFile("other", spec("vlan: 0, "+subnet)))
	eventually(t, func(c *assert.CollectT) { require.Equal(c, 2, strings.Count(s.must(t, "list"), " 2/2")) })
	objects := s.snapshot(t)
	for _, test := range []struct {
		file string
		exit int
		want string
	}{
		{lan, 0, "Network lan: Unchanged"},
		{networkFile("lan", spec("vlan: 7, mtu: 1400, "+subnet)), 2, "Network lan: Safe (changes mtu)"},
		{networkFile("new", spec("vlan: 8, "+subnet)), 2, "Network new: Safe (new)"},
		{strings.Replace(lan, "eth0", "eth1", 1), 2, "Network lan: Safe (changes device)"},
		{strings.Replace(lan, "eth0", "eth9", 1), 4, "would stop serving: the node has no interface eth9"},
		{strings.Replace(networkFile("new", spec("vlan: 8")), "eth0", "eth2", 1), 2,
			"Warning for node2: the node would not serve the network: the node has no interface eth2"},
		{strings.Replace(networkFile("new", spec("vlan: 8")), "macvlan", "ipvlan", 1), 4, "excludes ipvlan"},
		{networkFile("new", spec("routes: [{to: 0.0.0.0/0}], vlan: 8, "+subnet)), 3, "whose eth0 has such a route"},
		{networkFile("new", spec("vlan: 8, interface: {features: {nonsense: true}}")), 3, "if the NIC lacks nonsense"},
		{strings.Replace(lan, "namespaceSelector: {}", ofTeam, 1), 3, "matches no namespace"},
		{strings.Replace(lan, "namespaceSelector: {}", ofTeam, 1) +
			"---\n{apiVersion: v1, kind: Namespace, metadata: {name: blue, labels: {team: blue}}}", 2, "Network lan: Safe"},
		{networkFile("lan", spec("vlan: 7, mtu: 9000, "+subnet)), 4,
			"Harmful for node1, node2: the node would stop serving: eth0 has the MTU 1500"},
		{strings.Replace(lan, "{macvlan", `{nodeSelector: {matchLabels: {rack: "1"}}, macvlan`, 1), 4,
			"Harmful for node2: the node would stop serving"},
		{networkFile("lan", spec(subnet)), 4, "network other has addresses"}, // The file removes the VLAN.
		{networkFile("a", spec("vlan: 8, "+subnet)) + "---\n" + networkFile("b", spec("vlan: 8, "+subnet)), 4,
			"network b has addresses"},
		{networkFile("lan", spec("vlan: 9999")), 4, "the API server refuses"},
		{networkFile("lan", spec("vlna: 7")), 4,
			`no field "spec.vlna"; correct its name or its indentation (the closest field there is vlan)`},
		{networkFile("new", spec("subnets: [{cdir: 10.2.0.0/24}]")), 4, `no field "spec.subnets[0].cdir"`},
	} {
		file := filepath.Join(t.TempDir(), "networks.yaml")
		require.NoError(t, os.WriteFile(file, []byte(test.file), 0o600))
		out, err := runNdev(t.Context(), s.kubeconfig, "diff -f "+file)
		assert.Equal(t, test.exit, ExitStatus(err), "%s\n%s%v", test.file, out, err)
		assert.Contains(t, out, test.want)
	}
	require.Equal(t, objects, s.snapshot(t))
}
