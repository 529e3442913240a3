// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/containernetworking/cni/libcni"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

// root is the root directory of the repository.
const root = "../.."

// repository creates a repository with the given README.md and one empty page for each other pattern.
func repository(t *testing.T, readme string) string {
	t.Helper()
	dir := t.TempDir()
	for file, content := range map[string]string{
		"README.md": readme, "Documentation/a.md": "", "Documentation/b/c.md": "", "Documentation/b/d/e.md": "",
		"examples/README.md": "", "test/lab/README.md": "",
	} {
		path := filepath.Join(dir, file)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(content), 0o644))
	}
	return dir
}

func TestBlocks(t *testing.T) {
	blocks, err := Blocks(repository(t, "# A\n\n```sh node\nls\n\n    ls -l\n```\n\n1. In a list:\n\n"+
		"   ```yaml\n   a: 1\n   ```\n\n~~~~\n```\n~~~~\n\n```text\n```\n"))
	require.NoError(t, err)
	require.Equal(t, []Block{
		{File: "README.md", Line: 3, Lang: "sh", Mark: "node", Text: "ls\n\n    ls -l\n"},
		{File: "README.md", Line: 11, Lang: "yaml", Text: "a: 1\n"},
		{File: "README.md", Line: 15, Text: "```\n"},
		{File: "README.md", Line: 19, Lang: "text"},
	}, blocks)

	_, err = Blocks(repository(t, "# A\n\n    make\n"))
	require.EqualError(t, err, "README.md:3: indented code block: use a fenced block with a language")
	_, err = Blocks(repository(t, "# A\n\n~~~text\n```\n"))
	require.EqualError(t, err, "README.md:3: the block has no closing fence")
	_, err = Blocks(t.TempDir())
	require.ErrorContains(t, err, "no page *.md")
}

// TestMarks checks that each block has a known language and mark.
func TestMarks(t *testing.T) {
	blocks, err := Blocks(root)
	require.NoError(t, err)
	require.NotEmpty(t, blocks)
	for _, b := range blocks {
		known, ok := marks[b.Lang]
		if !ok {
			t.Errorf("%s: the language %q is not one of %v", b, b.Lang, marks)
			continue
		}
		require.Contains(t, known, b.Mark, "%s: unknown mark for the language %s", b, b.Lang)
		if b.Mark == OwnCluster {
			data, err := os.ReadFile(filepath.Join(root, b.File))
			require.NoError(t, err)
			lines := strings.Split(string(data), "\n")
			above := strings.Join(lines[max(0, b.Line-6):b.Line], " ")
			require.Contains(t, above, "your own", "%s: the text above must say where the commands run", b)
		}
	}
}

// negation matches the shell's "!" operator. Under "set -e" a negated command never stops the script, and it also
// succeeds when the command fails for an unrelated reason, so it cannot serve as a check.
var negation = regexp.MustCompile(`(^|[\s;&|('"])!\s`)

func TestNegation(t *testing.T) {
	for script, want := range map[string]bool{
		"! kubectl exec a -- ping b\n":         true,
		"true\n  ! ping b\ntrue\n":             true,
		"true && ! ping b\n":                   true,
		"if ! ping b; then true; fi\n":         true,
		"kubectl exec a -- sh -c '! ping b'\n": true,
		"awk '$4 != \"-\"'\n":                  false,
		"ping b | grep '100% packet loss'\n":   false,
	} {
		require.Equal(t, want, negation.MatchString(script), script)
	}
}

// TestShell checks that users can paste each shell block as it is, and that a failing check fails the block.
func TestShell(t *testing.T) {
	blocks, err := Blocks(root)
	require.NoError(t, err)
	for _, b := range blocks {
		if b.Lang != Shell {
			continue
		}
		out, err := exec.CommandContext(t.Context(), "bash", "-n", "-c", b.Text).CombinedOutput()
		require.NoError(t, err, "%s: %s", b, out)
		require.NotContains(t, b.Text, "<", "%s: use a variable instead of a placeholder or redirected input", b)
		require.NotRegexp(t, negation, b.Text, "%s: match the expected output instead of negating a command", b)
	}
}

// TestNetworks parses the CNI configuration of each NetworkAttachmentDefinition. TestAPIDocs cannot validate these
// objects, because their CRD belongs to Multus.
func TestNetworks(t *testing.T) {
	var objects []string
	for _, example := range []string{"nad-amd-host-device.yaml", "multus-claim.yaml"} {
		data, err := os.ReadFile(filepath.Join(root, "examples", example))
		require.NoError(t, err)
		objects = append(objects, strings.Split(string(data), "\n---\n")...)
	}
	blocks, err := Blocks(root)
	require.NoError(t, err)
	for _, b := range blocks {
		if b.Lang == YAML && strings.Contains(b.Text, "amd-host-device") {
			objects = append(objects, b.Text)
		}
	}
	seen := 0
	for _, object := range objects {
		if !strings.Contains(object, "kind: NetworkAttachmentDefinition") {
			continue
		}
		var nad struct {
			Metadata struct{ Name string }
			Spec     struct{ Config string }
		}
		require.NoError(t, yaml.Unmarshal([]byte(object), &nad), object)
		network, err := libcni.NetworkConfFromBytes([]byte(nad.Spec.Config))
		require.NoError(t, err, object)
		require.Equal(t, nad.Metadata.Name, network.Name, "the object and its CNI network must have the same name")
		require.Equal(t, "amd-host-device", network.Plugins[0].Network.Type,
			"Multus passes the PCI address to the first plugin")
		seen++
	}
	require.Equal(t, 5, seen)
}

// TestHelmCommands checks that each Helm command works for an installation from "make push". The end-to-end tests cannot
// show that, because their nodes import the images that the repository's chart names.
func TestHelmCommands(t *testing.T) {
	blocks, err := Blocks(root)
	require.NoError(t, err)
	helm := regexp.MustCompile(`helm (upgrade|install) .*`)
	seen := 0
	for _, b := range blocks {
		for _, command := range helm.FindAllString(strings.ReplaceAll(b.Text, "\\\n", ""), -1) {
			if !strings.Contains(command, " network-driver ") {
				continue
			}
			seen++
			require.Contains(t, command, ` "$CHART" `, "%s: the repository's chart names images that were not pushed", b)
			require.Contains(t, command, "--reset-then-reuse-values", "%s: keep the user's values", b)
			if strings.Contains(command, "install ") {
				require.Contains(t, command, `${IMAGE_REGISTRY:+--set=image.registry=$IMAGE_REGISTRY}`,
					"%s: name the user's registry, and keep the release's if the variable is unset", b)
			}
		}
	}
	require.NotZero(t, seen)
}
