// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package gatehook

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/cilium/networkdriver/pkg/kernel/netnamespace"
	"github.com/cilium/networkdriver/pkg/testutils/testenv"
)

// newContainer starts a process in a new network namespace, and returns its OCI state and its Place.
func newContainer(t *testing.T, sandbox string) (state string, in Place) {
	t.Helper()
	testenv.Privileged(t)
	cmd := exec.CommandContext(t.Context(), "cat")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET, Pdeathsig: unix.SIGKILL}
	input, err := cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		require.NoError(t, input.Close())
		_ = cmd.Wait()
	})
	ns, err := netnamespace.Open(fmt.Sprintf("/proc/%d/ns/net", cmd.Process.Pid))
	require.NoError(t, err)
	ns.Close()
	return stateOf(cmd.Process.Pid, "io.kubernetes.cri.sandbox-id", sandbox), Place{NetNS: ns.ID, Sandbox: sandbox, Claim: "default/shared", Pod: "default/one"}
}

func stateOf(pid int, annotation, sandbox string) string {
	return fmt.Sprintf(`{"ociVersion":"1.2.0","id":"c","status":"creating","pid":%d,"bundle":"/b","annotations":{%q:%q,"a":"b"}}`, pid, annotation, sandbox)
}

// put writes the Place file as the agent does.
func put(t testing.TB, file string, p Place) {
	t.Helper()
	data, err := json.Marshal(p)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file+".new", data, 0o600))
	require.NoError(t, os.Rename(file+".new", file))
}

func newFile(t *testing.T) string { return filepath.Join(t.TempDir(), "0b910db7"+Suffix) }

// decide runs the hook without waiting.
func decide(state, file string) error {
	return run(strings.NewReader(state), file, nil, "/sys", 0, nil)
}

// Only containers of the sandbox that has the devices may start.
func TestSandbox(t *testing.T) {
	one, in := newContainer(t, "s1")
	two, _ := newContainer(t, "s2")
	file := newFile(t)
	put(t, file, in)
	require.NoError(t, decide(one, file))
	require.NoError(t, Run(strings.NewReader(one), file, nil))
	err := decide(two, file)
	for _, part := range []string{"claim default/shared is in use by pod default/one", "ResourceClaimTemplate", "Recreate", "was recreated"} {
		require.ErrorContains(t, err, part)
	}
	require.NotContains(t, err.Error(), "\n")

	// A hostNetwork pod is rejected.
	require.ErrorContains(t, decide(stateOf(os.Getpid(), "", ""), file), "in use by")
	// The same inode number on another filesystem is another namespace.
	elsewhere := in
	elsewhere.NetNS.Dev++
	put(t, file, elsewhere)
	require.ErrorContains(t, decide(one, file), "in use by")
}

// A recreated sandbox is rejected even if the kernel reuses the identity of the previous sandbox's namespace.
func TestNamespaceUsedAgain(t *testing.T) {
	state, in := newContainer(t, "new")
	file := newFile(t)
	in.Sandbox = "former"
	put(t, file, in)
	require.ErrorContains(t, decide(state, file), "in use by")
	for _, annotation := range sandboxAnnotations {
		state := strings.Replace(state, "io.kubernetes.cri.sandbox-id", annotation, 1)
		require.ErrorContains(t, decide(state, file), "in use by", annotation)
		require.NoError(t, decide(strings.Replace(state, `"new"`, `"former"`, 1), file), annotation)
	}
	// If the runtime sets no sandbox annotation, the namespace alone decides.
	require.NoError(t, decide(strings.Replace(state, "io.kubernetes.cri.sandbox-id", "other", 1), file))
}

// The hook waits for an attach in progress, and returns as soon as the attach is done.
func TestLateAttach(t *testing.T) {
	one, in := newContainer(t, "s1")
	_, former := newContainer(t, "s0")
	for name, begin := range map[string]func(string){
		"moved":   func(file string) { put(t, file, former) },
		"missing": func(string) {},
	} {
		file := newFile(t)
		begin(file)
		checks := 0
		require.NoError(t, run(strings.NewReader(one), file, nil, "/sys", time.Hour, func(time.Duration) {
			checks++
			if checks == 3 {
				put(t, file, in)
			}
		}), name)
		require.Equal(t, 3, checks, name)
	}
}

// A container is rejected if one of its pod's devices is gone, has no driver, or is on the host. An interface in any
// other network namespace counts as being in the pod.
func TestLostDevice(t *testing.T) {
	state, in := newContainer(t, "s1")
	file := newFile(t)
	root := t.TempDir()
	in.Hardware = []BusDevice{{"pci", "0000:03:00.1"}, {"pci", "0000:03:00.2"}}
	put(t, file, in)
	decide := func() error { return run(strings.NewReader(state), file, nil, root, 0, nil) }
	require.NoError(t, decide(), "without sysfs nothing is known")

	one := filepath.Join(root, "bus/pci/devices/0000:03:00.1")
	two := filepath.Join(root, "bus/pci/devices/0000:03:00.2")
	require.NoError(t, os.MkdirAll(filepath.Join(one, "net"), 0o755))
	require.ErrorContains(t, decide(), "device 0000:03:00.2 of claim default/shared is lost: the device is not on the pci bus any more")
	require.NoError(t, os.MkdirAll(two, 0o755))
	require.ErrorContains(t, decide(), "device 0000:03:00.2 of claim default/shared is lost: the device has no driver")
	require.NoError(t, os.Symlink("/drivers/vfio-pci", filepath.Join(two, "driver")))
	require.ErrorContains(t, decide(), "is bound to vfio-pci and has no interface")
	require.NoError(t, os.MkdirAll(filepath.Join(two, "net"), 0o755))
	require.NoError(t, decide(), "both are in namespaces that this sysfs does not show")

	link := filepath.Join(one, "net/ens1f0v0")
	require.NoError(t, os.Mkdir(link, 0o755))
	err := decide()
	require.ErrorContains(t, err, "device 0000:03:00.1 of claim default/shared is lost: its interface ens1f0v0 is on the host")
	require.NotContains(t, err.Error(), "\n")
	// The device returns to the pod while the hook waits.
	require.NoError(t, run(strings.NewReader(state), file, nil, root, time.Hour, func(time.Duration) { _ = os.Remove(link) }))
}

// A container is rejected if it got the device file of an IOMMU group that does not belong to the claim's device.
func TestAnotherGroup(t *testing.T) {
	state, in := newContainer(t, "s1")
	file := newFile(t)
	root := t.TempDir()
	put(t, file, in)
	// The hook must not wait, so sleep is nil.
	decide := func(groups ...string) error { return run(strings.NewReader(state), file, groups, root, time.Hour, nil) }
	dir := filepath.Join(root, "bus/pci/devices/0000:03:00.1")
	require.NoError(t, os.MkdirAll(dir, 0o755))
	group := func(number string) {
		_ = os.Remove(filepath.Join(dir, "iommu_group"))
		require.NoError(t, os.Symlink("../../../kernel/iommu_groups/"+number, filepath.Join(dir, "iommu_group")))
	}
	own := Group{"0000:03:00.1", 15}.String()
	require.ErrorContains(t, decide(own), "device 0000:03:00.1 is lost: ", "the device has no IOMMU group")
	group("15")
	require.NoError(t, decide(own))
	require.ErrorContains(t, decide(own, Group{"0000:03:00.2", 16}.String()), "device 0000:03:00.2 is lost: ", "it is gone")
	group("16")
	require.ErrorContains(t, decide(own), "device 0000:03:00.1 is lost: its IOMMU group changed from 15 to 16")
	require.Error(t, decide("0000:03:00.1"), "no number")
}

// The hook rejects the container if any input is missing or malformed.
func TestRefused(t *testing.T) {
	state, in := newContainer(t, "s1")
	dir := t.TempDir()
	content := func(name, content string) string {
		file := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
		return file
	}
	good := filepath.Join(dir, "good")
	put(t, good, in)
	require.NoError(t, decide(state, good))
	link := filepath.Join(dir, "link")
	require.NoError(t, os.Symlink(good, link))
	pipe := filepath.Join(dir, "pipe")
	require.NoError(t, unix.Mkfifo(pipe, 0o600))
	data, err := os.ReadFile(good)
	require.NoError(t, err)
	for name, c := range map[string]struct{ state, file, want string }{
		"no file":         {state, filepath.Join(dir, "0b910db7.json"), "the claim with uid 0b910db7 are in no pod"},
		"empty":           {state, content("empty", ""), "is not known"},
		"empty object":    {state, content("object", "{}"), "in use by"},
		"garbage":         {state, content("garbage", "x"), "is not known"},
		"too long":        {state, content("long", strings.Repeat(" ", maxPlace)+string(data)), "is not known"},
		"a link":          {state, link, "symbolic link"},
		"a pipe":          {state, pipe, "regular file"},
		"no state":        {"", good, "state of the container"},
		"broken state":    {state[:20], good, "state of the container"},
		"no process":      {`{"pid":0}`, good, "not a process"},
		"own process":     {`{"pid":-1}`, good, "not a process"},
		"another type":    {`{"pid":"self"}`, good, "state of the container"},
		"ended process":   {`{"pid":4194304}`, good, "network namespace of the container"},
		"endless state":   {`{"annotations":{"a":"` + strings.Repeat("x", maxState) + `"},"pid":1}`, good, "longer than"},
		"annotation type": {strings.Replace(state, `"b"`, `1`, 1), good, "state of the container"},
	} {
		require.ErrorContains(t, decide(c.state, c.file), c.want, name)
	}
}

// The hook times out if the runtime never sends the state.
func TestRuntimeThatWritesNoState(t *testing.T) {
	t.Parallel() // the test waits for the real timeout
	r, w := io.Pipe()
	defer w.Close()
	require.ErrorContains(t, Run(r, newFile(t), nil), "did not send")
}

// BenchmarkProgram measures how much the hook delays a container's start, compared with a program that does nothing.
func BenchmarkProgram(b *testing.B) {
	dir := b.TempDir()
	program, file := filepath.Join(dir, "hook"), filepath.Join(dir, "uid"+Suffix)
	build := exec.CommandContext(b.Context(), "go", "build", "-ldflags=-s -w", "-o", program, "../../../../../cmd/networkdriver-hook")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	out, err := build.CombinedOutput()
	require.NoError(b, err, "%s", out)
	ns, err := netnamespace.Open("/proc/self/ns/net")
	require.NoError(b, err)
	ns.Close()
	// A bus that is not in sysfs needs one lookup instead of three.
	put(b, file,
		Place{NetNS: ns.ID, Sandbox: "s1", Hardware: []BusDevice{{"none", "0000:03:00.1"}, {"none", "0000:03:00.2"}}})
	took := func(name string, args ...string) time.Duration {
		cmd := exec.CommandContext(b.Context(), name, args...)
		cmd.Stdin = strings.NewReader(stateOf(os.Getpid(), sandboxAnnotations[0], "s1"))
		start := time.Now()
		require.NoError(b, cmd.Run())
		return time.Since(start)
	}
	var hook, nothing time.Duration
	for b.Loop() {
		hook += took(program, file)
		nothing += took("true")
	}
	b.ReportMetric(float64(hook.Microseconds())/float64(b.N), "µs/hook")
	b.ReportMetric(float64(nothing.Microseconds())/float64(b.N), "µs/true")
}

func TestBondNeedsOneMember(t *testing.T) {
	state, in := newContainer(t, "s1")
	file := newFile(t)
	root := t.TempDir()
	in.Bonds = [][]BusDevice{{{"pci", "0000:03:00.1"}, {"pci", "0000:04:00.1"}}}
	put(t, file, in)
	second := filepath.Join(root, "bus/pci/devices/0000:04:00.1/net")
	require.NoError(t, os.MkdirAll(second, 0o755))
	require.NoError(t, run(strings.NewReader(state), file, nil, root, 0, nil))
	require.NoError(t, os.Remove(second))
	require.ErrorContains(t, run(strings.NewReader(state), file, nil, root, 0, nil), "is lost")
}

func TestContainerCreatedDuringAttach(t *testing.T) {
	state, in := newContainer(t, "s1")
	in.DeviceFiles = "same"
	for got, want := range map[string]error{"": nil, "same": nil, "other": errOtherDeviceFiles} {
		synctest.Test(t, func(t *testing.T) {
			const attach = 30 * time.Second
			file := newFile(t)
			start := time.Now()
			time.AfterFunc(attach, func() { put(t, file, in) })
			require.ErrorIs(t, Run(strings.NewReader(state), file, []string{EarlyOption + got}), want)
			require.WithinRange(t, time.Now(), start.Add(attach), start.Add(attach+time.Second))
		})
	}
}

func TestBriefWait(t *testing.T) {
	state, in := newContainer(t, "s1")
	for attach, starts := range map[time.Duration]bool{5 * time.Second: true, 30 * time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			file := newFile(t)
			start := time.Now()
			defer time.AfterFunc(attach, func() { put(t, file, in) }).Stop()
			err := Run(strings.NewReader(state), file, []string{BriefOption})
			require.Equal(t, starts, err == nil, err)
			require.LessOrEqual(t, time.Since(start), waitTimeout+pollInterval)
		})
	}
}
