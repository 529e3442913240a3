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

	"github.com/cilium/networkdriver/pkg/ndev/diff"
)

func networkFile(name, spec string) string {
	return fmt.Sprintf(
		"apiVersion: cilium.io/v2alpha1\nkind: CiliumNetworkDriverNetwork\nmetadata: {name: %s}\nspec: %s\n",
		name, spec)
}

func TestDiffReadsItsInput(t *testing.T) {
	const pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\n"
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
		networkFile("a", "{"):                                     "standard input",
	} {
		_, err := diff.ReadInput([]string{"-"}, false, strings.NewReader(text))
		require.ErrorContains(t, err, want, text)
	}
}

func (s *site) testDiff(t *testing.T) {
	spec := func(fields string) string {
		return "{namespaceSelector: {}, deviceClass: {}, device: {macvlan: {ifName: eth0}}, " + fields + "}"
	}
	const subnet = "subnets: [{cidr: 10.1.0.0/24}]"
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
		{strings.Replace(lan, "eth0", "eth1", 1), 3, "Unknown for node1, node2: only the node can tell"},
		{networkFile("lan", spec("vlan: 7, mtu: 9000, "+subnet)), 4,
			"Harmful for node1, node2: the node would stop serving: eth0 has the MTU 1500"},
		{strings.Replace(lan, "{macvlan", `{nodeSelector: {matchLabels: {rack: "1"}}, macvlan`, 1), 4,
			"Harmful for node2: the node would stop serving"},
		{networkFile("lan", spec(subnet)), 4, "network other has addresses"}, // The file removes the VLAN.
		{networkFile("a", spec("vlan: 8, "+subnet)) + "---\n" + networkFile("b", spec("vlan: 8, "+subnet)), 4,
			"network b has addresses"},
		{networkFile("lan", spec("vlan: 9999")), 4, "the API server refuses"},
		{networkFile("lan", spec("vlam: 7")), 4, "vlam"},
		{networkFile("new", spec("vlam: 7")), 4, "vlam"},
	} {
		file := filepath.Join(t.TempDir(), "networks.yaml")
		require.NoError(t, os.WriteFile(file, []byte(test.file), 0o600))
		out, err := runNdev(t.Context(), s.kubeconfig, "diff -f "+file)
		assert.Equal(t, test.exit, ExitStatus(err), "%s\n%s%v", test.file, out, err)
		assert.Contains(t, out, test.want)
	}
	require.Equal(t, objects, s.snapshot(t))
}
