// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/cilium/networkdriver/test/docs"
)

const (
	quickStart   = "Documentation/quickstart.md"
	troubleshoot = "Documentation/troubleshooting/pod-does-not-start.md"
)

// blocksOf returns the texts of a page's blocks in one language.
func blocksOf(t *testing.T, page, lang string) (texts []string) {
	t.Helper()
	blocks, err := docs.Blocks("../..")
	require.NoError(t, err)
	for _, b := range blocks {
		if b.File == page && b.Lang == lang {
			texts = append(texts, b.Text)
		}
	}
	return texts
}

// commandOf returns the arguments, after it has checked that the page has the plugin run with them.
func commandOf(t *testing.T, page, args string) string {
	t.Helper()
	require.Contains(t, strings.Join(blocksOf(t, page, docs.Shell), ""), "kubectl ndev "+args+"\n", page)
	return args
}

// requireShown checks that one block of the page is exactly this output.
func requireShown(t *testing.T, page, output string) {
	t.Helper()
	require.Contains(t, blocksOf(t, page, "text"), output, "%s must show this output:\n%s", page, output)
}

func (s *site) testQuickStart(t *testing.T) {
	requireShown(t, quickStart, s.must(t, commandOf(t, quickStart, "create lan --dhcp")))
}

func TestQuickStartShowsTheOutput(t *testing.T) {
	for _, args := range []string{"describe lan", "--network storage"} {
		t.Run(args, func(t *testing.T) {
			out, errOut, err := newFakeAPI(t, "testdata/quickstart.yaml").run(strings.Fields(commandOf(t, quickStart, args))...)
			require.NoError(t, err)
			require.Empty(t, errOut)
			requireShown(t, quickStart, out)
		})
	}
}

func TestTroubleshootShowsTheDiagnosis(t *testing.T) {
	example, err := os.ReadFile("../../examples/pods-storage.yaml")
	require.NoError(t, err)
	misspelled := t.TempDir() + "/pods.yaml"
	require.NoError(t, os.WriteFile(misspelled, []byte(strings.ReplaceAll(string(example), "storage", "storge")), 0o600))
	api := newFakeAPI(t, "testdata/quickstart.yaml")
	api.objects["pods"] = newFakeAPI(t, misspelled).objects["pods"]
	for _, pod := range api.objects["pods"] {
		pod.SetNamespace("default")
		require.NoError(t, unstructured.SetNestedField(pod.Object, "Pending", "status", "phase"))
	}
	out, errOut, err := api.run(strings.Fields(commandOf(t, troubleshoot, "pod client"))...)
	require.NoError(t, err)
	require.Empty(t, errOut)
	requireShown(t, troubleshoot, out)
}

func TestDryRunPrintsTheNetworkOfTheManual(t *testing.T) {
	printed, _ := warningsOf(t, "create lan --dhcp")
	taught := blocksOf(t, "Documentation/configuration/networks.md", "yaml")[0]
	require.YAMLEq(t, taught, printed)
	require.LessOrEqual(t, strings.Count(taught, "\n"), 10)
}
