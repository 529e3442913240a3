// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cdi

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	oci "github.com/opencontainers/runtime-spec/specs-go"
	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"tags.cncf.io/container-device-interface/pkg/cdi"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/pkg/networkdriver/types"
)

const (
	driver = "networkdriver.cilium.io"
	claim  = kubetypes.UID("0b910db7-3b54-4e0c-9f32-6f5cba601fbf")
	other  = kubetypes.UID("c1a1b2c3-3b54-4e0c-9f32-6f5cba601fbf")
)

func newFiles(_ testing.TB, dir string) *Files {
	return NewFiles(Params{Logger: slog.New(slog.DiscardHandler), Dir: dir, Driver: driver})
}

func gateOf(claim kubetypes.UID, sandbox string, requests ...string) Gate {
	return Gate{Claim: claim, Sandbox: sandbox, Requests: requests}
}

// resolve does what a runtime does with the CDI devices of a container.
func resolve(t *testing.T, dir string, ids ...string) ([]Marker, error) {
	t.Helper()
	cache, err := cdi.NewCache(cdi.WithAutoRefresh(false), cdi.WithSpecDirs(dir))
	require.NoError(t, err)
	require.Empty(t, cache.GetErrors())
	spec := &oci.Spec{Process: &oci.Process{Env: []string{"PATH=/bin"}}}
	_, err = cache.InjectDevices(spec, ids...)
	return MarkersIn(spec.Process.Env), err
}

// A claim's gate opens and closes. A container may list one request or all of them.
func TestGate(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cdi")
	f := newFiles(t, dir)
	lan, wan := ID(driver, claim, "lan/fast"), ID(driver, claim, "wan")
	require.Equal(t, driver+"/claim="+string(claim)+"_lan", lan)
	f.CloseGate(claim) // neither the gate nor the directory exists yet

	require.NoError(t, f.OpenGate(gateOf(claim, "sandbox1", "wan", "lan/fast", "lan/slow")))
	for _, ids := range [][]string{{lan}, {wan}, {lan, wan}} {
		markers, err := resolve(t, dir, ids...)
		require.NoError(t, err)
		require.Equal(t, []Marker{{claim, "sandbox1"}}, markers)
	}
	_, err := resolve(t, dir, ID(driver, other, "lan"))
	require.ErrorContains(t, err, "unresolvable")

	// A restarted agent sees for which sandbox the gate was opened.
	require.True(t, newFiles(t, dir).WasOpened(claim, "sandbox1"))
	require.False(t, newFiles(t, dir).WasOpened(claim, "sandbox"))
	require.False(t, newFiles(t, dir).WasOpened(other, "sandbox1"))

	require.NoError(t, f.OpenGate(gateOf(claim, "sandbox2", "lan")))
	markers, err := resolve(t, dir, lan)
	require.NoError(t, err)
	require.Equal(t, []Marker{{claim, "sandbox2"}}, markers)

	require.False(t, f.WasOpened(claim, "sandbox1"))
	f.CloseGate(claim)
	require.False(t, f.WasOpened(claim, "sandbox2"))
	_, err = resolve(t, dir, lan)
	require.ErrorContains(t, err, "unresolvable")
}

// Two claims of one pod get different markers.
func TestMarkersOfOneEnvironment(t *testing.T) {
	dir := t.TempDir()
	f := newFiles(t, dir)
	require.NoError(t, f.OpenGate(gateOf(claim, "s", "net")))
	require.NoError(t, f.OpenGate(gateOf(other, "s", "net")))
	markers, err := resolve(t, dir, ID(driver, claim, "net"), ID(driver, other, "net"))
	require.NoError(t, err)
	require.ElementsMatch(t, []Marker{{claim, "s"}, {other, "s"}}, markers)
	require.Empty(t, MarkersIn([]string{"A=b", markerPrefix + "X", markerPrefix + "X=y", "X" + markerPrefix + "X=y/z"}))
}

// A container gets only the devices of the requests that it lists.
func TestExposed(t *testing.T) {
	dir := t.TempDir()
	f := newFiles(t, dir)
	gate := gateOf(claim, "s", "lan/fast", "wan", "net")
	gate.Exposed = []Exposed{ // device files that exist on every machine
		{"lan/fast", "my-nets", types.Exposure{Address: "0000:01:10.0", Nodes: []string{"/dev/null", "/dev/zero"}}},
		{"lan/fast", "my-nets", types.Exposure{Address: "0000:01:10.2", Nodes: []string{"/dev/null", "/dev/full"}}},
		{"wan", "example.com/mlnx_rdma-dp.v2", types.Exposure{Address: "0000:02:10.0", Nodes: []string{"/dev/null", "/dev/random"}}},
	}
	require.NoError(t, f.OpenGate(gate))
	cache, err := cdi.NewCache(cdi.WithAutoRefresh(false), cdi.WithSpecDirs(dir))
	require.NoError(t, err)
	require.Empty(t, cache.GetErrors())
	for _, tt := range []struct {
		request          string
		env, deviceFiles []string
	}{
		{"lan", []string{"PCIDEVICE_MY_NETS_LAN=0000:01:10.0,0000:01:10.2"}, []string{"/dev/full", "/dev/null", "/dev/zero"}},
		{"wan", []string{"PCIDEVICE_EXAMPLE_COM_MLNX_RDMA_DP_V2=0000:02:10.0"}, []string{"/dev/null", "/dev/random"}},
		{"net", nil, nil},
	} {
		spec := &oci.Spec{Process: &oci.Process{User: oci.User{UID: 1000, GID: 1000}}}
		_, err = cache.InjectDevices(spec, ID(driver, claim, tt.request))
		require.NoError(t, err)
		require.ElementsMatch(t, tt.env, spec.Process.Env[1:], "beside the marker")
		var deviceFiles []string
		if spec.Linux == nil {
			spec.Linux = &oci.Linux{}
		}
		for _, d := range spec.Linux.Devices {
			deviceFiles = append(deviceFiles, d.Path)
			require.Equal(t, uint32(1000), *d.UID, "the container's user can open it")
		}
		require.Equal(t, tt.deviceFiles, deviceFiles)
		if tt.deviceFiles == nil {
			continue
		}
		require.Len(t, spec.Linux.Resources.Devices, len(deviceFiles))
		require.Equal(t, "rw", spec.Linux.Resources.Devices[0].Access)
	}
	require.True(t, f.WasOpened(claim, "s"))
}

// The spec declares the lowest CDI version that supports its content, because older runtimes reject newer versions.
func TestVersion(t *testing.T) {
	dir := t.TempDir()
	f := newFiles(t, dir)
	for uid, want := range map[kubetypes.UID]string{claim: "0.5.0", other: "0.3.0"} {
		require.NoError(t, f.OpenGate(gateOf(uid, "s", "net")))
		content, err := os.ReadFile(f.path(uid))
		require.NoError(t, err)
		require.Contains(t, string(content), `"cdiVersion":"`+want+`"`)
		require.NotContains(t, f.path(uid), "_metadata_")
	}
}

// A driver name that starts with a digit still gives a valid CDI kind.
func TestVendor(t *testing.T) {
	dir := t.TempDir()
	f := NewFiles(Params{Logger: slog.New(slog.DiscardHandler), Dir: dir, Driver: "10g.example.com"})
	require.NoError(t, f.OpenGate(gateOf(claim, "s", "net")))
	_, err := resolve(t, dir, ID("10g.example.com", claim, "net"))
	require.NoError(t, err)
}

// A file that is already correct is not rewritten.
func TestUnchanged(t *testing.T) {
	f := newFiles(t, t.TempDir())
	require.NoError(t, f.OpenGate(gateOf(claim, "s", "net")))
	before, err := os.Stat(f.path(claim))
	require.NoError(t, err)
	require.NoError(t, newFiles(t, f.Dir).OpenGate(gateOf(claim, "s", "net")))
	after, err := os.Stat(f.path(claim))
	require.NoError(t, err)
	require.True(t, os.SameFile(before, after))
}

// CloseOtherGates removes only the files that a previous run of the agent left.
func TestCloseOtherGates(t *testing.T) {
	f := newFiles(t, filepath.Join(t.TempDir(), "cdi"))
	f.CloseOtherGates(nil)
	require.NoError(t, f.OpenGate(gateOf(claim, "s", "net")))
	require.NoError(t, f.OpenGate(gateOf(other, "s", "net")))
	foreign := filepath.Join(f.Dir, driver+"_metadata_"+string(other)+".json")
	require.NoError(t, os.WriteFile(foreign, nil, 0o644))
	named := filepath.Join(f.Dir, driver+"-claim_metadata_"+string(other)+"_net.json")
	require.NoError(t, os.WriteFile(named, nil, 0o644), "of a driver whose name ends in -claim")

	newFiles(t, f.Dir).CloseOtherGates([]kubetypes.UID{claim})
	require.FileExists(t, f.path(claim))
	require.NoFileExists(t, f.path(other))
	require.FileExists(t, foreign)
	require.FileExists(t, named)
}

// Repair recovers from an unwritable directory and restores deleted files.
func TestRepair(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cdi")
	require.NoError(t, os.WriteFile(dir, nil, 0o644), "a file blocks the directory")
	f := newFiles(t, dir)
	_, changed := f.State()
	require.ErrorContains(t, f.OpenGate(gateOf(claim, "s", "net")), dir)
	<-changed
	state, changed := f.State()
	require.ErrorContains(t, state.Problem, dir)
	f.Repair()
	again, stillOpen := f.State()
	require.Equal(t, state, again, "the same failure does not change the state")
	require.Equal(t, changed, stillOpen)

	require.NoError(t, os.Remove(dir))
	f.Repair()
	<-changed
	state, _ = f.State()
	require.NoError(t, state.Problem)
	require.FileExists(t, f.path(claim))

	require.NoError(t, os.RemoveAll(dir))
	f.Repair()
	require.FileExists(t, f.path(claim))

	// A failed removal is reported and retried.
	require.NoError(t, os.Remove(f.path(claim)))
	require.NoError(t, os.MkdirAll(filepath.Join(f.path(claim), "full"), 0o755))
	f.CloseGate(claim)
	state, _ = f.State()
	require.ErrorContains(t, state.Problem, "remove CDI spec file")
	require.NoError(t, os.Remove(filepath.Join(f.path(claim), "full")))
	f.Repair()
	state, _ = f.State()
	require.NoError(t, state.Problem)
	require.NoFileExists(t, f.path(claim))
}

// The state shows when the runtime stops resolving CDI devices, and when it resolves them again.
func TestReadMarkers(t *testing.T) {
	f := newFiles(t, t.TempDir())
	require.NoError(t, f.OpenGate(gateOf(claim, "s", "net")))
	marker := Marker{claim, "s"}
	foreign := "gpu.example.com/claim=x"
	require.Empty(t, f.ReadMarkers([]string{"A=b"}, nil))
	require.Empty(t, f.ReadMarkers([]string{"A=b"}, []string{foreign}))
	state, changed := f.State()
	require.Equal(t, State{}, state)

	require.Equal(t, []Marker{marker}, f.ReadMarkers([]string{"A=b", marker.variable()}, nil))
	<-changed
	state, changed = f.State()
	require.Equal(t, State{Resolved: true}, state)

	require.Empty(t, f.ReadMarkers([]string{"A=b"}, []string{foreign, ID(driver, claim, "net")}))
	<-changed
	state, changed = f.State()
	require.False(t, state.Resolved)
	require.ErrorContains(t, state.Problem, "enable CDI")
	f.ReadMarkers([]string{"A=b"}, nil)
	require.NotEmpty(t, f.ReadMarkers([]string{marker.variable()}, []string{ID(driver, claim, "net")}))
	<-changed
	state, _ = f.State()
	require.Equal(t, State{Resolved: true}, state)
}

// MarkersIn parses any environment, which the pod controls. A claim's spec gives containers the marker that the gate
// was opened with, whatever the names are.
func FuzzMarkers(f *testing.F) {
	f.Add(string(claim), "sandbox", "net", markerPrefix+"X=a/b")
	f.Add("a/b", "", "net/fast", markerPrefix)
	f.Add(string(other), "s=1", "", markerPrefix+"=/")
	f.Add(`"`, "\n", "{}", "=")
	files := newFiles(f, f.TempDir())
	f.Fuzz(func(t *testing.T, claim, sandbox, request, variable string) {
		for _, m := range MarkersIn([]string{variable}) {
			require.True(t, strings.HasPrefix(variable, markerPrefix))
			require.True(t, strings.HasSuffix(variable, "="+string(m.Claim)+"/"+m.Sandbox))
			require.NotContains(t, m.Claim, "/")
		}
		if strings.ContainsFunc(sandbox, func(r rune) bool { return r <= ' ' || r >= 0x7f }) {
			return // sandbox IDs contain only letters and digits
		}
		content, err := files.spec(gateOf(kubetypes.UID(claim), sandbox, request), specs.ContainerEdits{}, Marker{kubetypes.UID(claim), sandbox}.variable())
		if err != nil {
			return // CDI rejects the name
		}
		spec, err := cdi.ParseSpec(content)
		require.NoError(t, err)
		require.Len(t, spec.Devices, 1)
		require.Equal(t, ID(driver, kubetypes.UID(claim), request), spec.Kind+"="+spec.Devices[0].Name)
		require.Equal(t, []Marker{{kubetypes.UID(claim), sandbox}}, MarkersIn(spec.Devices[0].ContainerEdits.Env))
	})
}

// BenchmarkRuntime measures the cost of changing one of 256 spec files: for the runtime, which rescans the whole
// directory, and for the agent.
func BenchmarkRuntime(b *testing.B) {
	dir := b.TempDir()
	f := newFiles(b, dir)
	for i := range 256 {
		require.NoError(b, f.OpenGate(gateOf(kubetypes.UID(fmt.Sprintf("%08x-3b54-4e0c-9f32-6f5cba601fbf", i)), strings.Repeat("s", 64), "net")))
	}
	b.Run("rescan", func(b *testing.B) {
		cache, err := cdi.NewCache(cdi.WithAutoRefresh(false), cdi.WithSpecDirs(dir))
		require.NoError(b, err)
		for b.Loop() {
			require.NoError(b, cache.Refresh())
		}
	})
	b.Run("open and close", func(b *testing.B) {
		for b.Loop() {
			require.NoError(b, f.OpenGate(gateOf(claim, "s", "net")))
			f.CloseGate(claim)
		}
	})
}

// A pod can put any marker into its own environment. That must not change the node's CDI status.
func TestForgedMarkerDoesNotChangeState(t *testing.T) {
	f := newFiles(t, t.TempDir())
	require.NoError(t, f.OpenGate(gateOf(claim, "s", "net")))
	f.ReadMarkers(nil, []string{ID(driver, claim, "net")})
	before, _ := f.State()
	require.ErrorContains(t, before.Problem, "enable CDI")
	for _, forged := range []Marker{{"a", "b"}, {claim, "another-sandbox"}} {
		markers := f.ReadMarkers([]string{forged.variable()}, nil)
		require.Equal(t, []Marker{forged}, markers, "the caller still has to reject the container")
		after, _ := f.State()
		require.Equal(t, before, after)
	}
}
