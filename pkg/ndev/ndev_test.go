// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"sigs.k8s.io/yaml"

	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
)

var update = flag.Bool("update", false, "write the golden files")

// run runs kubectl ndev against the API.
func (a *fakeAPI) run(args ...string) (stdout, stderr string, err error) {
	streams, _, out, errOut := genericiooptions.NewTestIOStreams()
	print := newPrinting()
	print.now = func() time.Time { return time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC) }
	cmd := command(streams, print)
	cmd.SetArgs(append(args, "--server", a.url, "--kubeconfig", os.DevNull))
	err = cmd.ExecuteContext(a.t.Context())
	return out.String(), errOut.String(), err
}

func requireGolden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(got), 0o644))
		return
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s differs; run with -update if the change is intended (-want +got):\n%s", path, diff)
	}
}

// TestOutput compares what is printed for the fixtures with the golden files.
func TestOutput(t *testing.T) {
	for _, tt := range []struct{ golden, args string }{
		{"devices.txt", ""},
		{"devices-wide.txt", "-o wide"},
		{"devices.json", "-o json"},
		{"devices-unhealthy.txt", "--unhealthy --no-headers"},
		{"pod-app.txt", "pod default/app -o wide"},
		{"pod-app.yaml", "pod app -n default -o yaml"},
		{"pod-second.txt", "pod default/second"},
		{"pod-agent-down.txt", "pod default/away"},
		{"pod-pending.txt", "pod default/pending"},
		{"pod-pending-wide.txt", "pod default/pending -o wide"},
		{"pod-plain.txt", "pod default/plain"},
	} {
		t.Run(tt.golden, func(t *testing.T) {
			out, errOut, err := newFakeAPI(t, "testdata/cluster.yaml").run(strings.Fields(tt.args)...)
			require.NoError(t, err)
			require.Empty(t, errOut)
			requireGolden(t, tt.golden, out)
		})
	}
}

// TestGroup checks that a PodGroup's claim is not diagnosed as waiting for another pod.
func TestGroup(t *testing.T) {
	out, _, err := newFakeAPI(t, "testdata/group.yaml").run("pod", "default/member")
	require.NoError(t, err)
	require.Contains(t, out, "claim net: it is reserved for podgroup workers, and a network device can only be given to one pod\n"+
		"Fix:   remove the claim from the PodGroup's spec.resourceClaims, and reference a ResourceClaimTemplate in "+
		"each pod's spec.resourceClaims instead\n"+
		"See:   Documentation/usage/write-your-own-claims.md#pod-groups\n")
	require.NotContains(t, out, "another pod uses the claim")
}

// TestSelectors checks that each filter flag selects the right devices.
func TestSelectors(t *testing.T) {
	for _, tt := range []struct {
		args string
		want []string
	}{
		{"--node node2", []string{"node2/0000-03-00-1", "node2/0000-03-00-9"}},
		{"--pool fast-net", []string{"node1/dummy0"}},
		{"--network storage", []string{"node1/0000-03-00-1"}},
		{"-n default --node node1", []string{"node1/0000-03-00-1", "node1/0000-03-00-2"}},
		{"-n other -A --pool fast-net", []string{"node1/dummy0"}},
		{"--driver gpu.example.com", []string{"node1/gpu-0"}},
		{"--node node3", nil},
	} {
		t.Run(tt.args, func(t *testing.T) {
			api := newFakeAPI(t, "testdata/cluster.yaml")
			out, errOut, err := api.run(append(strings.Fields(tt.args), "-o", "json")...)
			require.NoError(t, err)
			require.Empty(t, errOut)
			var list inventory.DeviceList
			require.NoError(t, json.Unmarshal([]byte(out), &list))
			var got []string
			for _, d := range list.Items {
				got = append(got, d.Node+"/"+d.Device)
			}
			require.Equal(t, tt.want, got)
		})
	}
}

// TestPages checks that all pages of a list are read.
func TestPages(t *testing.T) {
	api := newFakeAPI(t, "testdata/cluster.yaml")
	_, _, err := api.run()
	require.NoError(t, err)
	require.Equal(t, map[string]int{"ciliumnetworkdrivernodeconfigs": 1, "resourceslices": 2, "resourceclaims": 4}, api.pages)
}

// TestPermissions checks that forbidden reads are reported, and that the command fails only if the result would be
// wrong.
func TestPermissions(t *testing.T) {
	for _, tt := range []struct{ denied, args, reported, fails string }{
		{denied: "ciliumnetworkdrivernodeconfigs", args: "--unhealthy", reported: "the agents' state"},
		{denied: "resourceslices", fails: "list ResourceSlices: "},
		{denied: "resourceclaims", fails: "list ResourceClaims: "},
		{denied: "resourceslices", args: "pod default/app", reported: "the node's published devices"},
		{denied: "ciliumnetworkdrivernetworks", args: "pod default/app", reported: "the networks that the claims name"},
		{denied: "ciliumnetworkdriveraddresses", args: "pod default/app",
			reported: "the addresses of the node's devices"},
		{denied: "events", args: "pod default/app", reported: "events"},
		{denied: "namespaces", args: "pod default/app", reported: "the labels of the pod's namespace"},
		{denied: "ciliumnetworkdrivernodeconfigs", args: "pod default/app", reported: "the driver on the pod's node"},
		{denied: "deviceclasses", args: "pod default/pending", reported: "the device classes"},
		{denied: "resourceslices", args: "pod default/pending", reported: "the published devices"},
		{denied: "resourceclaimtemplates", args: "pod default/pending", reported: "claim template ghost"},
		{denied: "pods", args: "pod default/app", fails: "get pod default/app: "},
		{denied: "resourceclaims", args: "pod default/app", fails: "get claim app-net: "},
	} {
		t.Run(tt.denied+" "+tt.args, func(t *testing.T) {
			api := newFakeAPI(t, "testdata/cluster.yaml")
			api.denied[tt.denied] = true
			out, errOut, err := api.run(strings.Fields(tt.args)...)
			if tt.fails != "" {
				require.ErrorContains(t, err, tt.fails)
				require.ErrorContains(t, err, "need the ClusterRole "+reader.ViewerRole)
				return
			}
			require.NoError(t, err)
			require.Contains(t, out+errOut, "Could not read "+tt.reported)
			require.NotContains(t, out, "Nothing is missing")
		})
	}
}

// TestWrongArguments checks that invalid arguments are refused with a hint at the valid ones.
func TestWrongArguments(t *testing.T) {
	api := newFakeAPI(t, "testdata/cluster.yaml")
	for args, want := range map[string]string{
		"-o xml":                `--output: "xml" is not one of wide, json, `,
		"pod a/b/c":             `invalid pod "a/b/c": use NAME or NAMESPACE/NAME`,
		"pod /b":                `invalid pod "/b": use NAME or NAMESPACE/NAME`,
		"pod deploy/app -n x":   "is no pod: pass one of its pods",
		"pod pod/gone -n x":     "get pod x/gone",
		"pod default/app -n x":  "the pod's namespace differs from --namespace",
		"pod default/app other": "pod needs the name of one pod",
		"pod default/ghost":     "check its name and its namespace",
		"craete lan --dhcp":     "Did you mean this?\n\tcreate",
		"describe storag":       `there is no network "storag"; the networks are: storage`,
		"describe pod app":      `for a pod, use "kubectl ndev pod NAME"`,
		"get storage":           `use "kubectl ndev describe NAME"`,
		"devices":               `unknown command "devices"`,
	} {
		_, _, err := api.run(strings.Fields(args)...)
		require.ErrorContains(t, err, want, args)
	}
}

// TestNoDriver checks that an empty list points the user to NodeConfigs.
func TestNoDriver(t *testing.T) {
	api := newFakeAPI(t, "testdata/cluster.yaml")
	for resource := range api.objects {
		api.only(resource, func(*unstructured.Unstructured) bool { return false })
	}
	out, errOut, err := api.run()
	require.NoError(t, err)
	require.Empty(t, out)
	require.Contains(t, errOut, "kubectl get ndnc")
}

// JSON output escapes terminal control characters without changing the document's meaning.
func TestJSONIsSafe(t *testing.T) {
	texts := []string{"\x1b[31m", "\u009b31m", "a\u202eb", "\U000e0001", "Zürich 網"}
	raw, err := json.MarshalIndent(texts, "", "  ")
	require.NoError(t, err)
	var out bytes.Buffer
	n, err := jsonWriter{&out}.Write(raw)
	require.NoError(t, err)
	require.Equal(t, len(raw), n)
	require.NotRegexp(t, "[\\x{80}-\\x{9f}\\x{202e}\\x{e0001}\\x1b]", out.String())
	require.Contains(t, out.String(), "Zürich 網")
	var got []string
	require.NoError(t, json.Unmarshal(out.Bytes(), &got))
	require.Equal(t, texts, got)
}

// TestKrew checks that the Krew manifest covers the platforms that are built, with the right archive for each.
func TestKrew(t *testing.T) {
	manifest, err := os.ReadFile("../../install/krew/ndev.yaml")
	require.NoError(t, err)
	var plugin struct {
		Spec struct {
			Platforms []struct {
				Selector         struct{ MatchLabels struct{ OS, Arch string } }
				URI, SHA256, Bin string
			}
		}
	}
	require.NoError(t, yaml.Unmarshal(manifest, &plugin))
	makefile, err := os.ReadFile("../../Makefile")
	require.NoError(t, err)
	var platforms []string
	for _, p := range plugin.Spec.Platforms {
		labels := p.Selector.MatchLabels
		platforms = append(platforms, labels.OS+"/"+labels.Arch)
		name := labels.OS + "-" + labels.Arch
		require.Equal(t, "PROJECT_URL/releases/download/VERSION/kubectl-ndev-"+name+".tar.gz", p.URI)
		require.Equal(t, "SHA256-"+name, p.SHA256, "make fills it in")
		require.Equal(t, "kubectl-ndev", p.Bin)
	}
	require.Contains(t, string(makefile), "\nNDEV_PLATFORMS ?= "+strings.Join(platforms, " ")+"\n")
}
