// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package cdi

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	oci "github.com/opencontainers/runtime-spec/specs-go"
	"github.com/stretchr/testify/require"
	kubetypes "k8s.io/apimachinery/pkg/types"
	"tags.cncf.io/container-device-interface/pkg/cdi"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/containerfiles/gatehook"
	"github.com/cilium/networkdriver/pkg/networkdriver/types"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// newHooked returns Files with an installed hook, and a gate that can be opened.
func newHooked(t *testing.T) (*Files, Gate) {
	t.Helper()
	dir := t.TempDir()
	hook := filepath.Join(dir, "hook")
	require.NoError(t, os.WriteFile(hook, nil, 0o755))
	return NewFiles(Params{
			Logger: slog.New(slog.DiscardHandler), Dir: filepath.Join(dir, "cdi"), Driver: driver, Hook: hook, GateDir: filepath.Join(dir, "gates"),
		}), Gate{
			Claim: claim, Requests: []string{"lan", "wan"}, Sandbox: "s1", NetNS: testenv.NetNS(t),
			Hardware: []gatehook.BusDevice{{Bus: "pci", Name: "0000:03:00.1"}}, ClaimName: "default/shared",
			Pod: "default/one",
		}
}

// hooksOf returns the hooks of a container that lists the given requests.
func hooksOf(t *testing.T, f *Files, requests ...string) []oci.Hook {
	t.Helper()
	cache, err := cdi.NewCache(cdi.WithAutoRefresh(false), cdi.WithSpecDirs(f.Dir))
	require.NoError(t, err)
	require.Empty(t, cache.GetErrors())
	var ids []string
	for _, r := range requests {
		ids = append(ids, ID(driver, claim, r))
	}
	spec := &oci.Spec{Process: &oci.Process{}}
	_, err = cache.InjectDevices(spec, ids...)
	require.NoError(t, err)
	require.Len(t, MarkersIn(spec.Process.Env), 1)
	if spec.Hooks == nil {
		return nil
	}
	require.Equal(t, &oci.Hooks{CreateRuntime: spec.Hooks.CreateRuntime}, spec.Hooks, "there is no hook at any other stage")
	return spec.Hooks.CreateRuntime
}

// While the gate is open, a container gets the hook exactly once, and the hook's file exists.
func TestHook(t *testing.T) {
	f, g := newHooked(t)
	require.NoError(t, f.OpenGate(g))
	place := f.placePath(claim)
	timeout := gatehook.Timeout
	want := []oci.Hook{{Path: f.Hook, Args: []string{f.Hook, place}, Timeout: &timeout}}
	require.Equal(t, want, hooksOf(t, f, "lan"))
	require.Equal(t, want, hooksOf(t, f, "lan", "wan"))
	content, err := os.ReadFile(f.path(claim))
	require.NoError(t, err)
	require.Contains(t, string(content), `"cdiVersion":"0.5.0"`, "hooks do not need a newer version")

	ns, err := netnamespace.Open(g.NetNS)
	require.NoError(t, err)
	ns.Close()
	data, err := os.ReadFile(place)
	require.NoError(t, err)
	var written gatehook.Place
	require.NoError(t, json.Unmarshal(data, &written))
	require.Equal(t, gatehook.Place{NetNS: ns.ID, Sandbox: "s1", Hardware: g.Hardware, Claim: "default/shared", Pod: "default/one"}, written)

	// A restarted agent does not rewrite either file.
	before := []os.FileInfo{stat(t, place), stat(t, f.path(claim))}
	next := NewFiles(f.Params)
	next.CloseOtherGates([]kubetypes.UID{claim})
	require.NoError(t, next.OpenGate(g))
	for i, path := range []string{place, f.path(claim)} {
		require.True(t, os.SameFile(before[i], stat(t, path)), path)
	}

	next.CloseGate(claim)
	require.NoFileExists(t, f.path(claim))
	require.NoFileExists(t, place)
}

func stat(t *testing.T, path string) os.FileInfo {
	t.Helper()
	info, err := os.Stat(path)
	require.NoError(t, err)
	return info
}

// The hook gets the IOMMU groups as arguments. It thus checks the groups whose device files the container got, even if
// the claim's files change later.
func TestHookGetsIOMMUGroups(t *testing.T) {
	f, g := newHooked(t)
	g.Exposed = []Exposed{
		{Request: "lan", PodClaim: "nic", Exposure: types.Exposure{Address: "0000:03:00.1", Nodes: []string{"/dev/vfio/15"}, IOMMUGroup: new(int64(15))}},
		{Request: "wan", PodClaim: "nic", Exposure: types.Exposure{Address: "0000:03:00.2", Nodes: []string{"/dev/infiniband/uverbs0"}}},
	}
	o, err := f.contents(g)
	require.NoError(t, err)
	spec := specs.Spec{}
	require.NoError(t, json.Unmarshal(o.hooked, &spec))
	require.Equal(t, []string{f.Hook, f.placePath(claim), "0000:03:00.1=15"}, spec.ContainerEdits.Hooks[0].Args)
}

// A spec that names the hook is written only after the hook's file.
func TestHookFileIsWrittenFirst(t *testing.T) {
	f, g := newHooked(t)
	require.NoError(t, os.WriteFile(f.GateDir, nil, 0o600), "a file blocks the directory")
	require.ErrorContains(t, f.OpenGate(g), f.GateDir)
	require.NoFileExists(t, f.path(claim))
	require.NoError(t, os.Remove(f.GateDir))
	f.Repair()
	require.FileExists(t, f.placePath(claim))
	require.Len(t, hooksOf(t, f, "lan"), 1)

	// Repair restores a deleted hook file.
	require.NoError(t, os.RemoveAll(f.GateDir))
	f.Repair()
	require.FileExists(t, f.placePath(claim))

	// The gate closes even if the hook's file cannot be removed.
	require.NoError(t, os.Remove(f.placePath(claim)))
	require.NoError(t, os.MkdirAll(filepath.Join(f.placePath(claim), "full"), 0o755))
	f.CloseGate(claim)
	require.NoFileExists(t, f.path(claim))
	state, _ := f.State()
	require.ErrorContains(t, state.Problem, "gate hook reads")
}

// The gate closes if the sandbox's network namespace is gone.
func TestGateOfADeadSandbox(t *testing.T) {
	f, g := newHooked(t)
	require.NoError(t, f.OpenGate(g))
	g.NetNS += ".gone"
	require.ErrorIs(t, f.OpenGate(g), netnamespace.ErrNone)
	require.NoFileExists(t, f.path(claim))
	require.NoFileExists(t, f.placePath(claim))
}

// A hook file that a killed agent left without a spec file is removed too.
func TestOrphanedHookFile(t *testing.T) {
	f, g := newHooked(t)
	require.NoError(t, f.OpenGate(g))
	g.Claim = other
	require.NoError(t, f.OpenGate(g))
	require.NoError(t, os.Remove(f.path(other)))
	NewFiles(f.Params).CloseOtherGates([]kubetypes.UID{claim})
	require.FileExists(t, f.placePath(claim))
	require.NoFileExists(t, f.placePath(other))
}

// A missing hook program is reported and left out of the spec, because the runtime would otherwise reject every
// container.
func TestMissingHook(t *testing.T) {
	f, g := newHooked(t)
	require.NoError(t, os.Remove(f.Hook))
	require.NoError(t, f.OpenGate(g))
	require.Empty(t, hooksOf(t, f, "lan"))
	state, changed := f.State()
	require.ErrorContains(t, state.Problem, "the gate hook is not in place")

	require.NoError(t, os.WriteFile(f.Hook, nil, 0o755))
	f.Repair()
	<-changed
	state, changed = f.State()
	require.NoError(t, state.Problem)
	require.Len(t, hooksOf(t, f, "lan"), 1)

	require.NoError(t, os.Chmod(f.Hook, 0o644))
	f.Repair()
	<-changed
	state, changed = f.State()
	require.ErrorContains(t, state.Problem, "is not an executable file")
	require.Empty(t, hooksOf(t, f, "lan"))
	f.Repair()
	_, still := f.State()
	require.Equal(t, changed, still, "the same failure does not change the state")

	// An agent that has no hook configured removes the hook from the spec.
	f.Hook = ""
	require.NoError(t, NewFiles(f.Params).OpenGate(g))
	require.Empty(t, hooksOf(t, f, "lan"))
}

func TestWaitingIsLimitedWhileHooksBlock(t *testing.T) {
	blocks := false
	f := newFiles(t, t.TempDir())
	f.HookBlocks = func() bool { return blocks }
	require.Contains(t, f.WaitingHook(claim).Args, gatehook.EarlyOption)
	blocks = true
	require.Contains(t, f.WaitingHook(claim).Args, gatehook.BriefOption)
	require.Equal(t, gatehook.Timeout, *f.WaitingHook(claim).Timeout)
}
