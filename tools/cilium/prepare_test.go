// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cilium

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const repository = "../.."

func shell(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{"-euo", "pipefail", "-c", script, "-"}, args...)...)
	cmd.Dir = dir
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	require.NoError(t, err, script)
	return strings.TrimSpace(string(out))
}

func checksums(t *testing.T, dir string) string {
	return shell(t, dir, "find . -type f -exec cksum {} + | sort")
}

// originals returns a directory with the unchanged files of Cilium that [Prepare] reads. It then puts a script in place
// of the go command, which would download all of Cilium's dependencies. The lab runs the real one.
func originals(t *testing.T) string {
	source, err := OpenSource(t.Context(), "", repository)
	require.NoError(t, err)
	dir := t.TempDir()
	install := func(from, to string) {
		shell(t, dir, `install -D -m 644 "$1" "$2"`, filepath.Join(source.Dir, from), to)
	}
	for _, e := range slices.Concat([]edit{{path: "VERSION"}, {path: "go.mod"}, {path: "go.sum"}},
		cellEdits(), clientEdits("."), chartEdits(ChartDir)) {
		install(e.path, e.path)
	}
	// One generator wrote all these clients, so Cilium's own stand for those of other modules.
	for i, e := range vendorEdits() {
		install(clientsetEdits("pkg/k8s/client")[i%2].path, "vendor/"+e.path)
	}
	bin := t.TempDir()
	const script = `#!/bin/sh
[ ! -e "$2-fails" ] || { echo >> go.sum; exit 1; }
[ "$2" = tidy ] || cp -R vendor "$4"`
	require.NoError(t, os.WriteFile(filepath.Join(bin, "go"), []byte(script), 0o755))
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	return dir
}

func copyOf(t *testing.T, original, change string) string {
	checkout := t.TempDir()
	shell(t, checkout, `cp -R "$1"/. .; `+change, original)
	return checkout
}

func TestPrepare(t *testing.T) {
	original := originals(t)
	checkout := copyOf(t, original, "")
	require.NoError(t, Prepare(t.Context(), checkout, repository))
	added := shell(t, checkout, `{ diff -r -x install "$1" . || true; } | grep '^> .'`, original)
	require.Len(t, strings.Split(added, "\n"), 19, added)
	require.Equal(t, 11, strings.Count(added, "DiscoveryInterfaces"))
	require.Contains(t, added, "statedb v0.8.5")
	require.Contains(t, shell(t, checkout, `grep -A5 '"Cilium Agent",' daemon/cmd/cells.go`), "networkdriver.Cell")
	require.Contains(t, shell(t, checkout, `grep -A7 '"Cilium Operator",' operator/cmd/root.go`), "networkdriver.Cell")
	require.FileExists(t, filepath.Join(checkout, ChartDir, "charts/cilium-network-driver/Chart.yaml"))

	first := checksums(t, checkout)
	require.NoError(t, Prepare(t.Context(), checkout, repository))
	require.Equal(t, first, checksums(t, checkout), "the second run changes nothing")

	// Release 0.8.0 added other cells, and left the chart alone.
	earlier := copyOf(t, checkout, `rm -r install; cp -R `+original+`/install .
sed -i -E 's,(integration/cilium)/agent,\1,; s/networkdriver.Cell/networkdriver.AgentCell/' daemon/cmd/cells.go
sed -i -E 's,(integration/cilium)/operator,\1,; s/networkdriver.Cell/networkdriver.OperatorCell/' operator/cmd/root.go`)
	require.NoError(t, Prepare(t.Context(), earlier, repository))
	require.Equal(t, first, checksums(t, earlier))
}

func TestFailureChangesNothing(t *testing.T) {
	original := originals(t)
	for want, damage := range map[string]string{
		`the version is "1.21.0"`:            "echo 1.21.0 > VERSION",
		"the module is not":                  "echo module other > go.mod",
		"go.mod: no such file":               "rm go.mod",
		"clientset.go: no such file":         "rm -r vendor/*/mcs-api",
		`"ControlPlane," occurs 0 times`:     "sed -i s/ControlPlane/Other/ operator/cmd/root.go",
		"Discovery occurs 0 times":           "sed -i s/Discovery/Other/ pkg/k8s/client/cell.go",
		`"hostNetwork: true" occurs 0 times`: "sed -i /hostNetwork/d " + ChartDir + "/templates/cilium-agent/daemonset.yaml",
		"go mod tidy in":                     "touch tidy-fails",
		"go mod vendor in":                   "touch vendor-fails",
	} {
		checkout := copyOf(t, original, damage)
		before := checksums(t, checkout)
		require.ErrorContains(t, Prepare(t.Context(), checkout, repository), want)
		require.Equal(t, before, checksums(t, checkout), want)
	}
}

func TestCopyNeverReplacesTheCheckout(t *testing.T) {
	dir := t.TempDir()
	require.ErrorContains(t, Source{Dir: dir + "/checkout"}.PrepareCopy(t.Context(), dir), "overlaps")
	require.DirExists(t, dir)
}

func TestEnvoyVersionIsThatOfCiliumsMakefile(t *testing.T) {
	source, err := OpenSource(t.Context(), "", repository)
	require.NoError(t, err)
	version, err := envoyVersion(source.Dir)
	require.NoError(t, err)
	require.Equal(t, shell(t, source.Dir, `make -s -f Makefile.defs --eval 'show: ; @echo $(CILIUM_ENVOY_SHA)' show`), version)
}
