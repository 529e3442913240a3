// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/cilium/networkdriver/pkg/multus/manifest"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
	"github.com/cilium/networkdriver/test/lab"
)

const (
	convertSample = "../multus/convert/testdata/cluster.yaml"
	// manifestsEnv names a directory with further files and directories for [TestAPIConvert].
	manifestsEnv = "NETWORKDRIVER_MANIFESTS"
)

func runConvert(t *testing.T, stdin string, args ...string) (stdout, stderr string, err error) {
	streams, in, out, errOut := genericiooptions.NewTestIOStreams()
	in.WriteString(stdin)
	cmd := Command(streams)
	cmd.SetArgs(append([]string{"convert"}, args...))
	err = cmd.ExecuteContext(t.Context())
	return out.String(), errOut.String(), err
}

func TestConvertPrintsWhatItCan(t *testing.T) {
	const input = `
apiVersion: k8s.cni.cncf.io/v1
kind: NetworkAttachmentDefinitionList
items:
- {metadata: {name: good}, spec: {config: '{"type": "macvlan", "\u001b[2J": 1}'}}
- {metadata: {name: bad}, spec: {config: '{"type": "ovs"}'}}`
	out, report, err := runConvert(t, input, "-f", "-", "-n", "red", "--default-master", "eth1",
		"--driver", "nics.example.com", "-o", "jsonpath={.items[*].metadata.name} {..namespace} {..driverName}")
	require.ErrorContains(t, err, "the output is incomplete")
	require.Equal(t, "converted macvlan-eth1.networkdriver.cilium.io red-good good red nics.example.com", out)
	require.Contains(t, report, "NetworkAttachmentDefinition bad: not converted")
	require.Contains(t, report, `spec.config."\x1b[2J": ignored`, "the terminal gets no control characters")
}

func TestConvertFailsIfAPluginIsLost(t *testing.T) {
	const input = `{apiVersion: k8s.cni.cncf.io/v1, kind: NetworkAttachmentDefinition, metadata: {name: a},
  spec: {config: '{"plugins": [{"type": "macvlan", "master": "eth1"}, {"type": "router"}]}'}}`
	out, _, err := runConvert(t, input, "-f", "-")
	require.ErrorContains(t, err, "1 of the networks have lost routes or a plugin")
	require.Contains(t, out, "kind: ResourceClaimTemplate")
}

// TestAPIConvert checks that a cluster gives the same objects as files do, and that a real API server accepts them.
func TestAPIConvert(t *testing.T) {
	bin := testenv.KubeBin(t)
	server, err := lab.StartControlPlane(t.Context(), lab.ControlPlaneOptions{Dir: t.TempDir(), Bin: []string{bin}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Stop()) })
	kubectl := func(stdin, args string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "kubectl"),
			append(strings.Fields(args), "--kubeconfig", server.Kubeconfig())...)
		cmd.Stdin = strings.NewReader(stdin)
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s\n%s", out, stdin)
	}
	_, _, err = runConvert(t, "", "--kubeconfig", server.Kubeconfig())
	require.ErrorContains(t, err, "the cluster has no objects of Multus")

	kubectl("", "create -f ../../api/crds -f testdata/multus-crds.yaml")
	kubectl("", "wait --for=condition=Established --timeout=1m crd --all")
	kubectl("", "create namespace red")
	kubectl("", "create namespace sriov")
	kubectl("", "apply -f "+convertSample)
	fromFile, _, err := runConvert(t, "", "-f", convertSample)
	require.NoError(t, err)
	fromCluster, _, err := runConvert(t, "", "--kubeconfig", server.Kubeconfig(), "--exclude-allocated")
	require.NoError(t, err)
	require.Equal(t, fromFile, fromCluster)
	kubectl(fromFile, "create --dry-run=server -f -")

	if dir := os.Getenv(manifestsEnv); dir != "" {
		objects, err := manifest.Read([]string{dir}, nil)
		require.NoError(t, err)
		files := map[string]bool{}
		for _, o := range objects {
			files[o.File] = true
		}
		var all []string
		for _, file := range slices.Sorted(maps.Keys(files)) {
			out, _, err := runConvert(t, "", "-f", file)
			all = append(all, regexp.MustCompile(`(?m)^  namespace: .*\n`).ReplaceAllString(out, ""))
			t.Logf("%s: %d objects, error: %v", file, strings.Count(out, "\nkind: "), err)
		}
		kubectl(strings.Join(all, "\n---\n"), "create --dry-run=server -f -")
	}
}
